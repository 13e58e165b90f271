//! Decisions of all protocols from this member's own state, as far as the user may see them. It needs no leader.

use std::sync::Arc;

use admin::Admin;
use frontend::migration::live::load::generation;
use frontend::view::Browser;
use frontend::view::browser::{BrowseErrorKind, Caller};
use frontend::{Component, Decision, DecisionLog, Explanation};
use node::{Handle, ProtocolId, View};

use super::filter::Filter;
use super::{Event, FIRST_LOG, Found};
use crate::words::timeline as words;
use crate::{Context, Need};

/// The decision log of a protocol, or of one that several share.
pub(super) struct Log {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    protocol: ProtocolId,
    decisions: DecisionLog,
    /// The protocols that write it.
    writers: Vec<Component>,
}

pub(super) fn logs(admin: &Admin) -> Vec<Log> {
    let front_ends = Vec::from_iter(admin.front_ends());
    let log = |dataset: frontend::Dataset| {
        let writers = front_ends.iter().filter(|front_end| {
            front_end.name == dataset.name || front_end.shared.is_some_and(|shared| shared.name == dataset.name)
        });
        Some(Log {
            name: dataset.name,
            title: dataset.title,
            protocol: dataset.protocol.id(),
            decisions: DecisionLog::of(dataset.protocol.tables().first()?.id),
            writers: writers.map(|front_end| Component::from(*front_end)).collect(),
        })
    };
    frontend::datasets(&front_ends).into_iter().filter_map(log).collect()
}

impl Log {
    fn is_written_by(&self, protocol: &str) -> bool {
        self.writers.iter().any(|writer| writer.name == protocol)
    }
}

/// The right of a user to decisions.
pub(super) enum Access {
    /// The role reader, which gets every decision from `conclave why` too.
    All,
    /// Each protocol to which the user has logged in chooses the subjects.
    Logins(Vec<(Component, Arc<dyn Browser>, Caller)>),
}

impl Access {
    pub(super) fn of(context: &Context) -> Access {
        if context.allows(Need::Reader) {
            return Access::All;
        }
        let login = |front_end: &'static frontend::FrontEnd| {
            let caller = context.caller(front_end.name).ok()?;
            Some((Component::from(front_end), context.admin().browser(front_end.name).ok()??, caller))
        };
        Access::Logins(context.admin().front_ends().filter_map(login).collect())
    }

    pub(super) fn is_none(&self) -> bool {
        matches!(self, Access::Logins(logins) if logins.is_empty())
    }
}

/// Reads each chosen log once, so it runs on a blocking thread.
pub(super) fn gather(found: &mut Found, admin: &Admin, member: &Handle, access: &Access, filter: &Filter) {
    let view = member.view();
    let logs = logs(admin);

    let mut tests = Vec::new();
    match access {
        Access::All => explain(found, admin, &view, &logs, filter),
        Access::Logins(logins) => {
            for (component, browser, caller) in logins {
                match browser.readable_subjects(caller) {
                    Ok(test) => tests.push((component.name, test)),
                    // The protocol has no such test.
                    Err(error) if error.kind == BrowseErrorKind::Invalid => {}
                    Err(error) => found.gaps.push(words::refused(found.language, component.title, &error.message)),
                }
            }
        }
    }

    for (number, log) in logs.iter().enumerate() {
        let tests: Vec<_> = tests.iter().filter(|(protocol, _)| log.is_written_by(protocol)).collect();
        let is_wanted = filter.has(log.name) || log.writers.iter().any(|writer| filter.has(writer.name));
        let sees_all = matches!(access, Access::All);
        if !is_wanted || (!sees_all && tests.is_empty()) {
            continue;
        }

        let is_chosen = |decision: &Decision<'_>| {
            (filter.has_routine() || !decision.is_routine)
                && (sees_all || tests.iter().any(|(_, test)| test(decision.subject)))
                && filter.search.matches(&[decision.subject, decision.action, decision.cause, decision.evidence])
        };

        // The number of records and the oldest time, of the notable and of the routine ones.
        let mut queues = [(0, 0); 2];
        let all = log.decisions.all(&view).map(|(time, _, decision)| {
            let queue = &mut queues[usize::from(decision.is_routine)];
            *queue = (queue.0 + 1, time);
            (time, decision)
        });
        found.events.offer(FIRST_LOG + number, all, is_chosen, |decision| Event::Decision {
            source: (log.name, log.title),
            texts: [decision.subject, decision.action, decision.cause, decision.evidence].map(str::to_owned),
        });

        let shown = &queues[..=usize::from(filter.has_routine())];
        let full = shown.iter().filter(|(count, _)| *count >= member.limits().decision_records);
        found.evicted.extend(full.map(|(_, oldest)| *oldest).max().map(|oldest| (log.title, oldest)));
    }
}

/// Adds the answer of `conclave why`, if the search is a subject of the chosen source.
fn explain(found: &mut Found, admin: &Admin, view: &View, logs: &[Log], filter: &Filter) {
    if filter.text.is_empty() {
        return;
    }
    let Some(source) = filter.source.as_deref() else { return };
    // During a load, the tables do not fit together.
    if logs.iter().any(|log| generation(view, log.protocol).is_none()) {
        return;
    }
    let shares = |one: &Component| one.base().shared.is_some_and(|shared| shared.name == source);
    let mut asked = admin.components().filter(|one| one.name == source || shares(one));
    let answer = |component: Component| Some((component, (component.explain)(view, &filter.text).ok()?));
    let Some((component, Explanation { answer, events, .. })) = asked.find_map(answer) else { return };
    found.answer = answer;
    // A service has no decision log.
    if component.front_end().is_none() {
        let events = events.into_iter().rev().map(|event| (event.unix_milliseconds, event.text));
        found.events.offer(FIRST_LOG + logs.len(), events, |_| true, |text| Event::OfService(component.title, text));
    }
}
