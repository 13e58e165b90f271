//! Verdict on the cluster in one sentence, and the state of the member that shows it.

use admin::Report;
use admin::preview::Quorum;
use maud::{Markup, html};

use super::Input;
use super::to_do::Task;
use crate::charts::moment;
use crate::html::{Tone, notice, text, verdict, visible};
use crate::words::{Language, overview as words};

pub(super) fn markup(input: &Input<'_>, tasks: &[Task]) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let Some(current) = snapshot.current() else {
        let sentence = words::reading_log(language, visible(&snapshot.own));
        let detail = html! {
            (text(own_starting(input)))
            @if snapshot.members.len() > 1 { " " (language.of(words::NOBODY_ANSWERS)) }
        };
        return verdict(Tone::Unknown, &sentence, detail);
    };
    let (tone, sentence) = sentence(language, current, tasks);
    html! {
        (verdict(tone, &sentence, text(detail(input, current))))
        @if let Some(state) = own_state(input, current) {
            (notice(Tone::Warning, html! { p id="own-state" { (text(state)) } }))
        }
    }
}

fn sentence(language: Language, current: &Report, tasks: &[Task]) -> (Tone, String) {
    let (voters, connected) = voters(current);
    let has_tasks = if tasks.iter().all(|task| task.is_of_users) { Tone::Well } else { Tone::Warning };
    // As on the page Members, a voter that is far behind or has a full disk replaces no other one.
    let names = current.members.iter().filter(|member| member.voter).map(|voter| voter.name.as_str());
    let has_stall = names.clone().any(|name| current.is_stalled(name));
    let (tone, text) = match Quorum::of(names, current).margin().unwrap_or(0) {
        _ if current.can_read && !current.can_commit && !has_stall => (Tone::Failure, words::DISKS_FULL),
        _ if !current.can_commit && (current.leader.is_some() || connected <= voters / 2) => {
            (Tone::Failure, words::NO_QUORUM)
        }
        _ if !current.can_commit => (Tone::Failure, words::NO_LEADER),
        _ if tasks.iter().any(|task| task.fails_requests) => (Tone::Failure, words::SERVING_CRITICAL),
        0 if voters == 1 => (has_tasks, words::SERVING_ALONE),
        0 => (Tone::Warning, words::SERVING_NO_MARGIN),
        1 => (has_tasks, words::SERVING_ONE),
        tolerated => return (has_tasks, words::serving_many(language, tolerated)),
    };
    (tone, language.of(text).to_owned())
}

/// The number of voters, and of those with which this member is connected.
fn voters(report: &Report) -> (usize, usize) {
    let voters = || report.members.iter().filter(|member| member.voter);
    (voters().count(), voters().filter(|voter| voter.connected).count())
}

fn detail(input: &Input<'_>, current: &Report) -> String {
    let Input { language, snapshot, .. } = *input;
    let leader = if current.can_read { current.leader.as_ref() } else { None };
    let Some(leader) = leader else {
        let (voters, connected) = voters(current);
        let contact = words::in_contact(language, &current.name, connected, voters, voters / 2 + 1);
        return [contact, words::as_of(language, current.revision, current.term)].join(language.pick(" ", ""));
    };
    match snapshot.timeline.leaderships.iter().rfind(|leadership| leadership.term == current.term) {
        Some(leadership) => words::leads_since(language, leader, moment(leadership.start, snapshot.now), current.term),
        None => words::leads(language, leader, current.term),
    }
}

/// A sentence if the cluster serves clients, and this member does not.
fn own_state(input: &Input<'_>, current: &Report) -> Option<String> {
    match &input.snapshot.member(&input.snapshot.own)?.report {
        None => Some(own_starting(input)),
        Some(own) => {
            (current.can_read && !own.can_read).then(|| words::own_cut_off(input.language, &own.name, own.revision))
        }
    }
}

fn own_starting(input: &Input<'_>) -> String {
    words::own_starting(input.language, &input.snapshot.own, moment(input.started, input.snapshot.now))
}
