//! Effects of `conclave member recover-majority` on a cluster without a quorum. It is for stopped members, so it has no button.

use std::fmt::Write as _;

use admin::{MembersReport, shell_word};
use maud::{Markup, html};

use crate::cluster::Snapshot;
use crate::html::{command, count, section, text};
use crate::words::{Language, members as words};

pub(super) fn markup(language: Language, members: &MembersReport, snapshot: &Snapshot) -> Markup {
    // A status does not tell the end of a log, so the command makes the final comparison.
    let Some(newest) = snapshot.reports().max_by_key(|report| (report.commit, report.name == snapshot.own)) else {
        return Markup::default();
    };
    let mut line = format!("conclave member recover-majority --config {}", file_word(&newest.name));
    for other in snapshot.reports().filter(|report| report.name != newest.name) {
        let _ = write!(line, " --survivor {}", shell_word(&format!("/copies/{}", other.name)));
    }
    let names = members.members.iter().map(|member| member.name.as_str());
    let others: Vec<&str> = names.filter(|name| *name != newest.name).collect();
    let content = html! {
        p { (language.of(words::START_FIRST)) }
        p { (text(words::recovery(language, &newest.name, count(newest.revision)))) }
        (command(language, &line))
        p { (text(words::recovery_loss(language, others.join(language.pick(", ", "、"))))) }
        p.quiet { (language.of(words::RECOVERY_STEPS)) }
    };
    section("recovery", language.of(words::RECOVERY), content)
}

/// The usual name of a member's configuration file, for a shell.
pub(super) fn file_word(member: &str) -> String {
    let folder = if member.starts_with('-') { "./" } else { "" };
    shell_word(&format!("{folder}{member}.toml"))
}
