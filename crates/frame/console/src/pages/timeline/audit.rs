//! Administrative lines of the audit logs of all members, and the gaps in them.

use admin::AuditReport;
use frontend::security::audit::AdminLine;

use super::filter::{AUDIT, Filter};
use super::{Event, FIRST_AUDIT, Found};
use crate::html;
use crate::pages::load::answers::{Failure, MemberAnswer, Report};
use crate::words::{clients, timeline as words};

impl Report for AuditReport {
    fn member(&self) -> &str {
        &self.member
    }
}

pub(super) fn gather(found: &mut Found, answers: &[MemberAnswer<AuditReport>], filter: &Filter) {
    let language = found.language;
    let moment = |time| format!("{} {}", html::date(time), html::clock(time));
    for (number, MemberAnswer { member, report, failure }) in answers.iter().enumerate() {
        let missing = |reason| words::audit_missing(language, member, reason);
        found.gaps.extend(failure.as_ref().map(|failure| match failure {
            Failure::NotYet => missing(clients::not_yet(language, member)),
            Failure::Forbidden => missing(clients::forbidden(language, member)),
            Failure::Silent(reason) => missing(clients::silent(language, member, reason)),
        }));

        let Some((report, _)) = report else { continue };
        let Some(recent) = &report.recent else {
            found.gaps.push(words::audit_off(language, member));
            continue;
        };

        if report.started_unix_milliseconds > found.start {
            found.limits.push(words::audit_since(language, member, moment(report.started_unix_milliseconds)));
        }
        let evicted = recent.evicted_until.iter().filter(|(_, until)| **until >= found.start);
        let evicted = evicted.map(|(protocol, until)| words::audit_evicted(language, member, protocol, moment(*until)));
        found.limits.extend(evicted);

        let mut lines: Vec<_> = recent.lines.iter().map(|line| (line.unix_milliseconds, line)).collect();
        lines.sort_by_key(|(time, _)| *time);
        let keep = |line: &AdminLine| Event::Audit(member.clone(), line.clone());
        found.events.offer(FIRST_AUDIT + number, lines.into_iter().rev(), |line| is_chosen(line, member, filter), keep);
    }
}

fn is_chosen(line: &AdminLine, member: &str, filter: &Filter) -> bool {
    // A change through the console has its protocol as the first subject.
    let base = if line.protocol == "console" { line.subjects.first() } else { None };
    let texts = [&line.protocol, &line.user, &line.address, &line.operation, &line.outcome];
    let texts: Vec<&str> = texts.into_iter().chain(&line.subjects).map(String::as_str).chain([member]).collect();
    // The admin address names only the route of a backup.
    let is_backup = line.operation == super::BACKUP_OPERATION;
    (filter.has(AUDIT) || filter.has(&line.protocol) || base.is_some_and(|base| filter.has(base)))
        && filter.search.matches(&[&texts.join(" "), if is_backup { "backup 备份" } else { "" }])
}
