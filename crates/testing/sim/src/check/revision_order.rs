//! Linearizability check by revisions, in O(n log n) time.
//!
//! Each reply names the revision that it created or read, and the log names the cause of each revision. The check
//! replays that order on the model. The history is linearizable if the model gives the same replies, and the order
//! agrees with real time and with each stream.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{History, Operation, OperationKind, Outcome, Step};
use super::model::Model;
use crate::registers::{Action, Answer, RequestId};

/// The revision of a new state.
pub const FIRST_REVISION: u64 = 1;

/// A violation of a rule by a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The rule that does not hold.
    pub rule: Rule,
    /// The affected requests and revisions, as text.
    pub detail: String,
}

/// A rule that every correct history satisfies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Revisions follow each other without a gap.
    Dense,
    /// Each applied request was sent by a client, and is applied once.
    OnlyRequestsAreApplied,
    /// An acknowledged write is in the log, at the revision of its reply.
    AcknowledgedIsApplied,
    /// A request that failed as not applied is not in the log.
    RefusedIsNotApplied,
    /// Each reply matches the model at its revision.
    AnswersFollowTheOrder,
    /// An operation that begins after another has ended comes later in the order.
    OrderFollowsTime,
    /// Requests of one stream are decided in the order in which they were sent, or not at all.
    StreamsAreFifo,
}

/// Checks a whole history.
///
/// # Errors
/// The first rule that does not hold.
pub fn check(history: &History) -> Result<(), Anomaly> {
    steps_are_dense_and_asked_for(history)?;
    acknowledged_is_applied(history)?;
    answers_follow_the_order(history)?;
    order_follows_time(history)?;
    streams_are_fifo(history)
}

fn anomaly(rule: Rule, detail: impl Into<String>) -> Anomaly {
    Anomaly { rule, detail: detail.into() }
}

fn steps_are_dense_and_asked_for(history: &History) -> Result<(), Anomaly> {
    let mut done = BTreeSet::new();
    let due = FIRST_REVISION + 1..;
    for ((&revision, step), due) in history.steps.iter().zip(due) {
        if revision != due {
            return Err(anomaly(Rule::Dense, format!("revision {due} is missing, the next is {revision}")));
        }
        let Step::Request(id) = step else { continue };
        if !done.insert(id) {
            return Err(anomaly(
                Rule::OnlyRequestsAreApplied,
                format!("request {id} was applied again at revision {revision}"),
            ));
        }
        match history.operations.get(id).map(|operation| (&operation.done, operation.outcome)) {
            Some((OperationKind::Request(_), Outcome::NotApplied | Outcome::Refused)) => {
                let detail = format!("request {id} is applied at revision {revision}, but was reported as not applied");
                return Err(anomaly(Rule::RefusedIsNotApplied, detail));
            }
            Some((OperationKind::Request(action), _)) if action.writes() => {}
            _ => {
                let detail = format!("revision {revision} was made by request {id}, which asks for no change");
                return Err(anomaly(Rule::OnlyRequestsAreApplied, detail));
            }
        }
    }
    Ok(())
}

fn acknowledged_is_applied(history: &History) -> Result<(), Anomaly> {
    for (&id, operation) in &history.operations {
        let Outcome::Replied { revision, answer: Answer::Done } = operation.outcome else { continue };
        if history.steps.get(&revision) != Some(&Step::Request(id)) {
            let found = history.steps.get(&revision);
            let detail = format!("request {id} was acknowledged at revision {revision}, where the log has {found:?}");
            return Err(anomaly(Rule::AcknowledgedIsApplied, detail));
        }
    }
    Ok(())
}

fn answers_follow_the_order(history: &History) -> Result<(), Anomaly> {
    let mut observers: BTreeMap<u64, Vec<(RequestId, &Operation, Answer)>> = BTreeMap::new();
    for (&id, operation) in &history.operations {
        if let Outcome::Replied { revision, answer } = operation.outcome
            && answer != Answer::Done
        {
            observers.entry(revision).or_default().push((id, operation, answer));
        }
    }
    let mut model = Model::default();
    let mut newest = FIRST_REVISION;
    observed(&model, FIRST_REVISION, observers.remove(&FIRST_REVISION))?;
    for (&revision, step) in &history.steps {
        newest = revision;
        match *step {
            Step::Expired(lease) => {
                if !model.expire(lease) {
                    let detail = format!("lease {lease} expired at revision {revision}, but does not exist");
                    return Err(anomaly(Rule::AnswersFollowTheOrder, detail));
                }
            }
            Step::Request(id) => {
                let OperationKind::Request(action) = &history.operations[&id].done else {
                    unreachable!("checked before")
                };
                let answer = model.act(action);
                if answer != Answer::Done {
                    let detail = format!("request {id} ({action:?}) was applied at {revision}, expected {answer:?}");
                    return Err(anomaly(Rule::AnswersFollowTheOrder, detail));
                }
            }
        }
        observed(&model, revision, observers.remove(&revision))?;
    }
    match observers.into_iter().next() {
        None => Ok(()),
        Some((revision, observers)) => {
            let id = observers[0].0;
            let detail = format!("request {id} saw revision {revision}, the log ends at {newest}");
            Err(anomaly(Rule::AnswersFollowTheOrder, detail))
        }
    }
}

/// Compares the replies that read `revision` with the model.
fn observed(
    model: &Model,
    revision: u64,
    observers: Option<Vec<(RequestId, &Operation, Answer)>>,
) -> Result<(), Anomaly> {
    for (id, operation, answer) in observers.into_iter().flatten() {
        let expected = match &operation.done {
            OperationKind::Read(register) => Answer::Holds(model.holds(*register)),
            OperationKind::Request(Action::Get { register }) => Answer::Holds(model.holds(*register)),
            OperationKind::Request(action) => model.clone().act(action),
        };
        if answer != expected {
            let done = &operation.done;
            let detail = format!("{id} ({done:?}) was answered {answer:?} at {revision}, expected {expected:?}");
            return Err(anomaly(Rule::AnswersFollowTheOrder, detail));
        }
    }
    Ok(())
}

/// For each operation with a known position in the order: its revision, and whether it created that revision.
fn positions(history: &History) -> BTreeMap<RequestId, (u64, bool)> {
    let mut positions = BTreeMap::new();
    for (&id, operation) in &history.operations {
        if let Outcome::Replied { revision, answer } = operation.outcome {
            positions.insert(id, (revision, answer == Answer::Done));
        }
    }
    for (&revision, step) in &history.steps {
        if let Step::Request(id) = *step {
            positions.insert(id, (revision, true));
        }
    }
    positions
}

fn order_follows_time(history: &History) -> Result<(), Anomaly> {
    let positions = positions(history);
    let placed = || positions.iter().map(|(id, place)| (*id, &history.operations[id], *place));
    let mut ended_at: Vec<(u64, u64, RequestId)> =
        placed().map(|(id, operation, (revision, _))| (operation.ended_at(), revision, id)).collect();
    ended_at.sort_unstable();
    let mut sent_at: Vec<(u64, RequestId, (u64, bool))> =
        placed().map(|(id, operation, place)| (operation.sent_at, id, place)).collect();
    sent_at.sort_unstable();
    let mut ended_at = ended_at.into_iter().peekable();
    let mut newest: Option<(u64, RequestId)> = None;
    for (at, id, (revision, made)) in sent_at {
        while let Some((_, earlier, other)) = ended_at.next_if(|(ended_at, ..)| *ended_at < at) {
            newest = newest.max(Some((earlier, other)));
        }
        let Some((earlier, other)) = newest else { continue };
        if revision < earlier || (made && revision == earlier) {
            let verb = if made { "made" } else { "saw" };
            let detail = format!("{id} {verb} revision {revision}, but {other} was at {earlier} before {id} was sent");
            return Err(anomaly(Rule::OrderFollowsTime, detail));
        }
    }
    Ok(())
}

fn streams_are_fifo(history: &History) -> Result<(), Anomaly> {
    let positions = positions(history);
    // For each stream: its newest revision, and its first request that was lost.
    let mut streams: BTreeMap<u64, (u64, Option<RequestId>)> = BTreeMap::new();
    for (&id, operation) in &history.operations {
        let OperationKind::Request(action) = &operation.done else { continue };
        let (newest, lost) = streams.entry(operation.stream).or_default();
        match positions.get(&id) {
            Some(&(revision, made)) => {
                if let Some(lost) = lost {
                    let detail = format!("request {id} was decided, but {lost} of the same stream was lost");
                    return Err(anomaly(Rule::StreamsAreFifo, detail));
                }
                if revision < *newest || (made && revision == *newest) {
                    let detail = format!("request {id} has revision {revision}, but its predecessor has {newest}");
                    return Err(anomaly(Rule::StreamsAreFifo, detail));
                }
                *newest = revision;
            }
            None if operation.outcome == Outcome::Refused || history.may_have_been_refused(operation) => {}
            // Only an unconditional put is known to be lost. Any other request may have been decided without a change,
            // which leaves no trace in the log.
            None if matches!(action, Action::Put { lease: 0, .. }) => {
                lost.get_or_insert(id);
            }
            None => {}
        }
    }
    Ok(())
}
