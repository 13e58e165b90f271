//! The report of `/slow`: the slowest requests of the last hour, and their stages.
//!
//! The member with the client knows the time that a request spent at the leader. The leader's entry divides that time further.

use std::time::UNIX_EPOCH;

use frontend::view::Resource;
use node::{EntryTrace, Handle, SlowOutcome, SlowRequest};
use serde::{Deserialize, Serialize};

use super::microseconds;
use crate::Admin;

/// The answer of `/slow`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowReport {
    /// The member that answers.
    pub member: String,
    /// Its ID.
    pub id: u64,
    /// `limits.slow_request`
    pub threshold_microseconds: u64,
    /// The slowest requests of its clients, the slowest first.
    pub requests: Vec<SlowLine>,
    /// The slowest entries that it committed as leader, the slowest first.
    pub entries: Vec<EntryLine>,
}

/// The result of a slow request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The protocol answered, perhaps with a refusal of its own.
    #[default]
    Answered,
    /// The member failed it with this error.
    Failed(String),
    /// The client cancelled it or closed the connection. Its stages are unknown.
    Cancelled,
}

/// One slow request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowLine {
    /// The time of its end.
    pub unix_milliseconds: u64,
    /// Its whole time.
    pub took_microseconds: u64,
    /// The protocol's name.
    pub protocol: String,
    /// The client's host and port.
    pub address: String,
    /// The first user of its connection.
    pub user: Option<String>,
    /// The protocol's name for it.
    pub operation: String,
    /// Its key or path, escaped as [`Resource::name`].
    pub subject: String,
    /// Its result.
    pub outcome: Outcome,
    /// [`Stage::Waiting`]
    pub waiting_microseconds: u64,
    /// [`Stage::Leader`]
    pub leader_microseconds: u64,
    /// [`Stage::Applying`]
    pub applying_microseconds: u64,
    /// [`Stage::Reading`]
    pub reading_microseconds: u64,
    /// [`Stage::Sending`]
    pub sending_microseconds: u64,
    /// The index of its entry, and its number among the forwarded requests of its member.
    pub entry: Option<(u64, u64)>,
}

/// One slow entry. Its times count from its first request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryLine {
    /// Its index in the log.
    pub index: u64,
    /// [`Stage::Queue`]
    pub queue_microseconds: u64,
    /// [`Stage::Deciding`]
    pub deciding_microseconds: u64,
    /// [`Stage::Log`]
    pub log_microseconds: u64,
    /// [`Stage::Majority`]
    pub majority_microseconds: u64,
    /// The IDs of the members whose requests it answers, each with the lowest and the highest number of these.
    pub requests: Vec<(u64, u64, u64)>,
}

/// A part of a request's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// In the queues of the member with the client, or without a leader.
    Waiting,
    /// From forwarding to the leader's response, if no entry divides that time.
    Leader,
    /// On the way to the leader and back.
    Forwarding,
    /// In the leader's queue.
    Queue,
    /// In the leader's decision.
    Deciding,
    /// Until the leader's disk had the entry.
    Log,
    /// From then until a majority had it.
    Majority,
    /// Until the member with the client had applied it.
    Applying,
    /// Reading the state, and making the answer.
    Reading,
    /// Until the connection took the answer.
    Sending,
}

impl SlowReport {
    pub(super) fn of(admin: &Admin, member: &Handle) -> SlowReport {
        SlowReport {
            member: admin.member.clone(),
            id: member.status().id.0,
            threshold_microseconds: microseconds(member.limits().slow_request),
            requests: member.slow_requests().into_iter().map(|request| SlowLine::of(admin, request)).collect(),
            entries: member.slow_entries().iter().map(EntryLine::of).collect(),
        }
    }

    /// The entry of this member as leader that answered a request of the member with the ID `origin`.
    #[must_use]
    pub fn entry_of(&self, origin: u64, request: &SlowLine) -> Option<&EntryLine> {
        let (index, number) = request.entry?;
        // A request that changed nothing names an older entry, which did not answer it.
        let has_request =
            |&(member, first, last): &(u64, u64, u64)| member == origin && (first..=last).contains(&number);
        self.entries.iter().find(|entry| entry.index == index && entry.requests.iter().any(has_request))
    }
}

impl SlowLine {
    fn of(admin: &Admin, request: SlowRequest) -> SlowLine {
        SlowLine {
            unix_milliseconds: request.ended.duration_since(UNIX_EPOCH).map_or(0, microseconds) / 1000,
            took_microseconds: microseconds(request.took),
            protocol: admin.protocol_name(request.protocol).to_owned(),
            address: request.address.to_string(),
            user: request.user,
            operation: request.operation.name(),
            subject: Resource::new(request.operation.subject()).name,
            outcome: match request.outcome {
                SlowOutcome::Answered => Outcome::Answered,
                SlowOutcome::Failed(failure) => Outcome::Failed(failure.to_string()),
                SlowOutcome::Cancelled => Outcome::Cancelled,
            },
            waiting_microseconds: microseconds(request.stages.waiting),
            leader_microseconds: microseconds(request.stages.leader),
            applying_microseconds: microseconds(request.stages.applying),
            reading_microseconds: microseconds(request.stages.reading),
            sending_microseconds: microseconds(request.stages.sending),
            entry: request.entry,
        }
    }

    /// Its stages that took any time, in their order, each with its microseconds. `entry` is from [`SlowReport::entry_of`].
    #[must_use]
    pub fn stages(&self, entry: Option<&EntryLine>) -> Vec<(Stage, u64)> {
        let mut at_leader = Vec::new();
        let mut rest = self.leader_microseconds;
        if let Some(entry) = entry {
            // From the end: all requests of an entry share its commit, but a later one has waited less than the first.
            for (stage, time) in [
                (Stage::Majority, entry.majority_microseconds),
                (Stage::Log, entry.log_microseconds),
                (Stage::Deciding, entry.deciding_microseconds),
                (Stage::Queue, entry.queue_microseconds),
            ] {
                at_leader.push((stage, time.min(rest)));
                rest = rest.saturating_sub(time);
            }
        }
        at_leader.push((if entry.is_some() { Stage::Forwarding } else { Stage::Leader }, rest));
        let before = [(Stage::Waiting, self.waiting_microseconds)];
        let after = [
            (Stage::Applying, self.applying_microseconds),
            (Stage::Reading, self.reading_microseconds),
            (Stage::Sending, self.sending_microseconds),
        ];
        before.into_iter().chain(at_leader.into_iter().rev()).chain(after).filter(|(_, time)| *time > 0).collect()
    }
}

impl EntryLine {
    fn of(trace: &EntryTrace) -> EntryLine {
        let between = |start: u64, end: u64| end.saturating_sub(start) / 1000;
        // If the followers were faster, the leader's disk has delayed nothing.
        let written = trace.written.unwrap_or(trace.proposed);
        EntryLine {
            index: trace.index,
            queue_microseconds: between(trace.arrived, trace.began),
            deciding_microseconds: between(trace.began, trace.proposed),
            log_microseconds: between(trace.proposed, written),
            majority_microseconds: between(written, trace.committed),
            requests: trace.requests.iter().map(|(member, first, last)| (member.0, *first, *last)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use node::NodeId;

    use super::Stage::{Applying, Deciding, Forwarding, Leader, Log, Majority, Queue, Waiting};
    use super::*;

    fn leader() -> SlowReport {
        let [arrived, began, proposed, written, committed] = [0, 300, 310, 810, 830].map(|time| time * 1000);
        let requests = vec![(NodeId(2), 40, 45)];
        let trace = EntryTrace { index: 7, arrived, began, proposed, written: Some(written), committed, requests };
        SlowReport { entries: vec![EntryLine::of(&trace)], ..SlowReport::default() }
    }

    fn stages(origin: u64, number: u64, leader_microseconds: u64) -> Vec<(Stage, u64)> {
        let request = SlowLine {
            waiting_microseconds: 1,
            leader_microseconds,
            applying_microseconds: 2,
            entry: Some((7, number)),
            ..SlowLine::default()
        };
        request.stages(leader().entry_of(origin, &request))
    }

    #[test]
    fn the_entry_divides_the_time_at_the_leader() {
        let end = [(Deciding, 10), (Log, 500), (Majority, 20), (Applying, 2)];
        assert_eq!(stages(2, 40, 900), [&[(Waiting, 1), (Forwarding, 70), (Queue, 300)][..], &end].concat());
        assert_eq!(stages(2, 45, 600), [&[(Waiting, 1), (Queue, 70)][..], &end].concat(), "it came later");
    }

    #[test]
    fn an_entry_that_did_not_answer_a_request_does_not_explain_it() {
        for (origin, number) in [(2, 46), (3, 40)] {
            assert_eq!(stages(origin, number, 900), [(Waiting, 1), (Leader, 900), (Applying, 2)]);
        }
    }
}
