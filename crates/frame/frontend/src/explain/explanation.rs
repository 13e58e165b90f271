//! Explanations: the answer of a protocol to `conclave why PROTOCOL/SUBJECT`, and the forms of its subjects.

use serde::{Deserialize, Serialize};

use crate::explain::decisions::{DecisionRecord, EXPLAINED_RECORDS};

/// The state of a subject and its causes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The answer in sentences, the most important first.
    pub answer: Vec<String>,
    /// The events that led to it, the newest last.
    pub events: Vec<ProtocolEvent>,
    /// The recorded decisions among the events, the newest last.
    pub decisions: Vec<DecisionRecord>,
}

/// One event in the history of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolEvent {
    /// The time, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// The event, without a final full stop.
    pub text: String,
}

/// One form of the subjects that a protocol explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubjectForm {
    /// The text after `PROTOCOL/`, with variable parts in upper case: `lease/ID`.
    pub form: &'static str,
    /// Its meaning: `a lease, by its hexadecimal ID`.
    pub meaning: &'static str,
}

/// The reason why a subject has no explanation. The frame adds the valid forms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnknownSubject {
    /// The subject has none of the protocol's forms.
    Invalid,
    /// Neither the state nor the decision log has it. The text names it after the word "unknown": `lease 694d`.
    NotFound(String),
}

impl Explanation {
    /// `summary` is one sentence about the present. The action, cause and evidence of the last decision follow it, and each decision
    /// becomes an event.
    #[must_use]
    pub fn new(summary: String, decisions: Vec<DecisionRecord>) -> Explanation {
        let mut answer = vec![summary];
        if let Some(DecisionRecord { term, subject, action, cause, evidence, .. }) = decisions.last() {
            answer.push(format!("Last decision: {subject} {action} (term {term})."));
            answer.push(format!("Cause: {cause}."));
            if !evidence.is_empty() {
                answer.push(format!("Evidence: {evidence}."));
            }
        }
        Explanation { answer, events: decisions.iter().map(ProtocolEvent::from).collect(), decisions }
    }

    /// Merges further events by their time, and keeps the newest [`EXPLAINED_RECORDS`].
    #[must_use]
    pub fn with_events(mut self, events: Vec<ProtocolEvent>) -> Explanation {
        self.events.extend(events);
        // The sort is stable, so a decision stays before its effects of the same millisecond.
        self.events.sort_by_key(|event| event.unix_milliseconds);
        self.events.drain(..self.events.len().saturating_sub(EXPLAINED_RECORDS));
        self
    }
}

impl From<&DecisionRecord> for ProtocolEvent {
    fn from(record: &DecisionRecord) -> ProtocolEvent {
        ProtocolEvent { unix_milliseconds: record.unix_milliseconds, text: record.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_has_the_last_decision_and_the_events_are_the_newest_in_order() {
        let decision = |unix_milliseconds, action: &str| DecisionRecord {
            unix_milliseconds,
            term: 2,
            subject: "broker/1".to_owned(),
            action: action.to_owned(),
            cause: "silence".to_owned(),
            evidence: "9 s".to_owned(),
            is_routine: false,
        };
        let effects = (1..=50).map(|unix_milliseconds| ProtocolEvent { unix_milliseconds, text: "effect".to_owned() });
        let explanation =
            Explanation::new("It is fenced.".to_owned(), vec![decision(1, "drained"), decision(50, "fenced")])
                .with_events(effects.collect());
        let answer = ["It is fenced.", "Last decision: broker/1 fenced (term 2).", "Cause: silence.", "Evidence: 9 s."];
        assert_eq!(explanation.answer, answer);
        let last: Vec<&str> = explanation.events[38..].iter().map(|event| event.text.as_str()).collect();
        assert_eq!(last, ["broker/1 fenced. Cause: silence. Evidence: 9 s", "effect"]);
    }
}
