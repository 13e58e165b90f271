//! Text of scripts and traces: arrows, `index@term`, one event a line.

use std::fmt::{Display, Write as _};

use crate::interface::effects::{Effects, TimerReset, Write};
use crate::interface::status::RaftStatus;
use crate::types::basic::{Body, Entry, Index, Payload};
use crate::types::message::{Envelope, Message};
use crate::types::node_id::NodeId;

fn body<P: Display>(body: &Body<P>) -> String {
    match body {
        Body::Noop => "noop".into(),
        Body::Command(payload) => payload.to_string(),
        Body::Membership(membership) => membership.to_string(),
    }
}

/// `3@1 noop, 4@1 x`, given the index of the first entry.
fn entries<P: Display>(first: Index, entries: &[Entry<P>]) -> String {
    let show = |(index, entry): (u64, &Entry<P>)| format!("{index}@{} {}", entry.term, body(&entry.body));
    (first.0..).zip(entries).map(show).collect::<Vec<_>>().join(", ")
}

fn message<P: Display>(message: &Message<P>) -> String {
    match message {
        Message::PreVote { last } => format!("PreVote: would you vote for me? my log ends at {last}"),
        Message::PreVoteResponse { refusal: None, .. } => "PreVoteResponse: I would vote for you".into(),
        Message::PreVoteResponse { refusal: Some(reason), .. } => {
            format!("PreVoteResponse: I would not vote for you: {reason}")
        }
        Message::RequestVote { last, transfer } => {
            format!(
                "RequestVote: vote for me{}; my log ends at {last}",
                if *transfer { ", I was asked to take over" } else { "" }
            )
        }
        Message::RequestVoteResponse { refusal: None, .. } => "RequestVoteResponse: you have my vote".into(),
        Message::RequestVoteResponse { refusal: Some(reason), .. } => {
            format!("RequestVoteResponse: you do not have my vote: {reason}")
        }
        Message::AppendEntries { previous, entries: none, commit } if none.is_empty() => {
            format!("AppendEntries: do you have {previous}? committed to {commit}")
        }
        Message::AppendEntries { previous, entries: some, commit } => {
            format!(
                "AppendEntries: append after {previous}: {}; committed to {commit}",
                entries(previous.index.next(), some)
            )
        }
        Message::AppendAccepted { matched } => format!("AppendAccepted: my disk equals yours to {matched}"),
        Message::AppendRejected { previous, hint } => {
            format!("AppendRejected: I do not have {previous}; we may agree to {hint}")
        }
        Message::Heartbeat { commit, round } => {
            format!("Heartbeat: I lead; committed to {commit}; round {round}")
        }
        Message::HeartbeatResponse { round } => format!("HeartbeatResponse: I follow; round {round}"),
        Message::Commit { commit } => format!("Commit: committed to {commit}"),
        Message::StaleTerm => "StaleTerm: your term is over".into(),
        Message::TimeoutNow => "TimeoutNow: campaign now".into(),
    }
}

/// `n1 → n2 in term 3: Heartbeat: I lead; …`
#[must_use]
pub fn envelope<P: Payload + Display>(arrow: &str, envelope: &Envelope<P>) -> String {
    let Envelope { from, to, term, message: said } = envelope;
    format!("{from} {arrow} {to} in term {term}: {}\n", message(said))
}

fn write<P: Display>(write: &Write<P>) -> String {
    let mut parts = Vec::new();
    parts.extend(write.ballot.map(|ballot| ballot.to_string()));
    parts.extend(write.cut.map(|cut| format!("cut from {cut}")));
    parts.extend(write.base.as_ref().map(|base| format!("start after {} with {}", base.last, base.membership)));
    if !write.append.is_empty() {
        parts.push(entries(write.previous.index.next(), &write.append));
    }
    format!("writes #{}: {}", write.ticket.0, parts.join("; "))
}

/// The effects of one drain, except for messages, which are shown when they arrive.
///
/// # Panics
/// Never: writing to a string cannot fail.
#[must_use]
pub fn effects<P: Payload + Display>(id: NodeId, effects: &Effects<P>) -> String {
    let mut lines: Vec<String> = effects.events.iter().map(ToString::to_string).collect();
    lines.extend(match effects.timer {
        Some(TimerReset::Quick | TimerReset::Split) => Some("will campaign shortly".into()),
        Some(TimerReset::Election) | None => None,
    });
    lines.extend(effects.write.as_ref().map(write));
    lines.extend(effects.installed.map(|last| format!("replaces its state by the snapshot at {last}")));
    for committed in &effects.apply {
        let tag = committed.tag.map(|tag| format!(", as asked by {}", tag.0)).unwrap_or_default();
        lines.push(format!("applies {}@{} {}{tag}", committed.index, committed.term, body(&committed.body)));
    }
    lines.extend(effects.proposed.iter().map(|(tag, index, term)| format!("puts {} at {index}@{term}", tag.0)));
    lines.extend(effects.reads.iter().map(|(tag, index)| format!("serves read {} once {index} is applied", tag.0)));
    lines.extend(effects.refused.iter().map(|(tag, refusal)| format!("refuses {}: {refusal}", tag.0)));
    lines.extend(effects.handed_over.iter().map(|(tag, to)| format!("has handed over to {to}, as asked by {}", tag.0)));
    let mut shown = String::new();
    for line in lines {
        writeln!(shown, "    {id} {line}").expect("writing to a string cannot fail");
    }
    shown
}

/// `n1 leader, term 2 vote n1, under n1; log 0@0 to 5@2, durable 5, …`, and one line for each peer.
///
/// # Panics
/// Never: writing to a string cannot fail.
#[must_use]
pub fn status(status: &RaftStatus) -> String {
    let RaftStatus { id, role, ballot, base, last, durable, commit, applied, .. } = status;
    let leader = status.leader.map_or_else(|| "nobody".into(), |leader| leader.to_string());
    let mut shown = format!("{id} {role}, {ballot}, under {leader}; log {base} to {last}, ");
    writeln!(shown, "durable {durable}, committed {commit}, applied {applied}; {}", status.membership)
        .expect("writing to a string cannot fail");
    for (peer, progress) in status.leading.iter().flat_map(|leading| &leading.peers) {
        let heard = if progress.heard { "" } else { ", silent" };
        writeln!(shown, "    {peer} matches {}, {}{heard}", progress.matched, progress.flow)
            .expect("writing to a string cannot fail");
    }
    shown
}
