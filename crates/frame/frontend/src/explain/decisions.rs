//! The decision log: subject, action, cause and evidence of a leader's decisions, for `conclave why`.
//!
//! A record is a row of the protocol's [decision table](state::TableId::decision_table), so it commits with its decision or not at
//! all. No decision may depend on a record: old records are evicted.
//!
//! ```text
//! u64 unix time in milliseconds, u64 term, then subject, action, cause and evidence, each behind its u16 length; all little-endian
//! ```
//!
//! A reader skips further bytes, so a later version can add fields.

use std::fmt;

use node::{Context, Expiry};
use serde::{Deserialize, Serialize};
use state::{DecisionQueue, State, TableId, Transaction};

/// The most records and events in one explanation.
pub const EXPLAINED_RECORDS: usize = 40;

/// The subject of a decision about all data of a protocol.
pub(crate) const ALL_DATA: &str = "all data";
/// The action of `conclave snapshot load`. A client can give a resource the name [`ALL_DATA`], but it chooses no action.
pub(crate) const REPLACED_BY_BACKUP: &str = "replaced by a backup";

const SUBJECT_BYTES: usize = 320;
const ACTION_BYTES: usize = 160;
const CAUSE_BYTES: usize = 256;
const EVIDENCE_BYTES: usize = 512;

/// The decisions of one protocol.
#[derive(Clone, Copy, Debug)]
pub struct DecisionLog(TableId);

/// One decision. Its texts start in lower case and have no final full stop.
#[derive(Clone, Copy, Debug)]
pub struct Decision<'a> {
    /// The subject as users type it after `PROTOCOL/`, always in the same spelling: `lease/694d`. It is cut at 320 bytes.
    pub subject: &'a str,
    /// The action, worded to follow the subject: `expired`. It is cut at 160 bytes.
    pub action: &'a str,
    /// The cause: `no keep-alive within the TTL`. It is cut at 256 bytes.
    pub cause: &'a str,
    /// The measured facts: `TTL 5 s, 3 keys deleted`. They are cut at 512 bytes, with the leader's facts about an expiry.
    pub evidence: &'a str,
    /// Whether a client asked for it in normal operation, or it deletes no data. A routine record evicts only routine records.
    pub is_routine: bool,
}

/// A decision that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisionRecord {
    /// The leader's time, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// The leader's term.
    pub term: u64,
    /// See [`Decision::subject`].
    pub subject: String,
    /// See [`Decision::action`].
    pub action: String,
    /// See [`Decision::cause`].
    pub cause: String,
    /// See [`Decision::evidence`].
    pub evidence: String,
    /// See [`Decision::is_routine`].
    pub is_routine: bool,
}

impl DecisionLog {
    /// The log of the protocol whose first table this is.
    #[must_use]
    pub const fn of(table: TableId) -> DecisionLog {
        DecisionLog(table)
    }

    /// Appends a record, and evicts the oldest one beyond `limits.decision_records`.
    ///
    /// Record a decision once, and only if it changes something. Its cost must not depend on the number of changed rows.
    pub fn record(self, context: &Context, transaction: &mut Transaction<'_>, decision: Decision<'_>) {
        let of_leader = context.expiry.map(|expiry| with_expiry(decision.evidence, expiry));
        let texts = [
            cut(decision.subject, SUBJECT_BYTES),
            cut(decision.action, ACTION_BYTES),
            cut(decision.cause, CAUSE_BYTES),
            cut(of_leader.as_deref().unwrap_or(decision.evidence), EVIDENCE_BYTES),
        ];
        let mut record = Vec::with_capacity(16 + texts.iter().map(|text| 2 + text.len()).sum::<usize>());
        record.extend(transaction.time_milliseconds().to_le_bytes());
        record.extend(context.term.to_le_bytes());
        for text in texts {
            record.extend(u16::try_from(text.len()).expect("the text was cut").to_le_bytes());
            record.extend(text.as_bytes());
        }
        let queue = if decision.is_routine { DecisionQueue::Routine } else { DecisionQueue::Notable };
        transaction.append_decision(self.0, queue, &record);
    }

    /// The newest [`EXPLAINED_RECORDS`] records of a subject, the oldest first. It scans the log, so `prepare` must not call it.
    #[must_use]
    pub fn about(self, state: &State, subject: &str) -> Vec<DecisionRecord> {
        let subject = cut(subject, SUBJECT_BYTES);
        self.newest(state, EXPLAINED_RECORDS, |decision| decision.subject == subject)
    }

    /// The record of the last `conclave snapshot load`.
    pub(crate) fn last_load(self, state: &State) -> Option<DecisionRecord> {
        self.newest(state, 1, |decision| decision.subject == ALL_DATA && decision.action == REPLACED_BY_BACKUP).pop()
    }

    /// All decisions, the newest first, each behind the leader's time in milliseconds since 1970 and its term.
    pub fn all(self, state: &State) -> impl Iterator<Item = (u64, u64, Decision<'_>)> {
        state.decisions(self.0).filter_map(|(queue, record)| decode(queue, record))
    }

    /// The newest `limit` records that `wanted` accepts, the oldest first. It scans the log, so `prepare` must not call it.
    pub fn newest(
        self,
        state: &State,
        limit: usize,
        mut wanted: impl FnMut(&Decision<'_>) -> bool,
    ) -> Vec<DecisionRecord> {
        let found = self.all(state).filter(|(.., decision)| wanted(decision)).take(limit);
        let record = |(unix_milliseconds, term, decision): (u64, u64, Decision<'_>)| DecisionRecord {
            unix_milliseconds,
            term,
            subject: decision.subject.to_owned(),
            action: decision.action.to_owned(),
            cause: decision.cause.to_owned(),
            evidence: decision.evidence.to_owned(),
            is_routine: decision.is_routine,
        };
        let mut records: Vec<DecisionRecord> = found.map(record).collect();
        records.reverse();
        records
    }
}

/// A protocol's evidence, and behind it the facts that tell a silent client from a change of leader.
fn with_expiry(evidence: &str, expiry: Expiry) -> String {
    let seconds = expiry.led_milliseconds / 1000;
    let tenths = expiry.led_milliseconds % 1000 / 100;
    let renewals = if expiry.is_renewed { "at least one renewal" } else { "no renewal" };
    let separator = if evidence.is_empty() { "" } else { "; " };
    let facts = format!("{separator}the leader was elected {seconds}.{tenths} s earlier and received {renewals}");
    format!("{}{facts}", cut(evidence, EVIDENCE_BYTES - facts.len()))
}

/// The time, the term and the decision of a record. `None`: it is malformed.
fn decode(queue: DecisionQueue, record: &[u8]) -> Option<(u64, u64, Decision<'_>)> {
    let (time, rest) = record.split_first_chunk()?;
    let (term, mut rest) = rest.split_first_chunk()?;
    let mut text = || {
        let (length, after) = rest.split_first_chunk()?;
        let (text, after) = after.split_at_checked(u16::from_le_bytes(*length).into())?;
        rest = after;
        str::from_utf8(text).ok()
    };
    let is_routine = queue == DecisionQueue::Routine;
    let decision = Decision { subject: text()?, action: text()?, cause: text()?, evidence: text()?, is_routine };
    Some((u64::from_le_bytes(*time), u64::from_le_bytes(*term), decision))
}

/// The longest prefix of whole characters within `bytes`.
fn cut(text: &str, bytes: usize) -> &str {
    let end = (0..=bytes.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// One line without a final full stop: `lease/694d expired. Cause: …. Evidence: …`.
impl fmt::Display for DecisionRecord {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}. Cause: {}", self.subject, self.action, self.cause)?;
        if self.evidence.is_empty() { Ok(()) } else { write!(formatter, ". Evidence: {}", self.evidence) }
    }
}

#[cfg(test)]
mod tests {
    use node::NodeId;
    use state::{DEFAULT_DECISION_RECORDS, History, TableSpec};

    use super::*;

    const TABLE: TableId = TableId(0x70);
    const LOG: DecisionLog = DecisionLog::of(TABLE);
    const EXPIRED: Decision<'static> =
        Decision { subject: "lease/1", action: "expired", cause: "silence", evidence: "TTL 5 s", is_routine: false };

    fn recorded<'a>(decisions: impl IntoIterator<Item = Decision<'a>>) -> State {
        recorded_with(None, decisions)
    }

    fn recorded_with<'a>(expiry: Option<Expiry>, decisions: impl IntoIterator<Item = Decision<'a>>) -> State {
        let mut state = State::new(&[TableSpec { id: TABLE, name: "rows", history: History::Kept }]);
        let mut transaction = state.begin(0x0102);
        for decision in decisions {
            LOG.record(&Context { random: 0, origin: NodeId(1), term: 3, expiry }, &mut transaction, decision);
        }
        transaction.finish();
        state
    }

    #[test]
    fn the_format_of_a_record_stays() {
        let state = recorded([EXPIRED]);
        let (queue, record) = state.decisions(TABLE).next().unwrap();
        assert_eq!(
            record,
            b"\x02\x01\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x07\0lease/1\x07\0expired\x07\0silence\x07\0TTL 5 s"
        );
        assert!((0..record.len()).all(|length| decode(queue, &record[..length]).is_none()));
        assert!(decode(queue, &[record, b"a later field"].concat()).is_some());
        let read = &LOG.about(&state, "lease/1")[0];
        assert_eq!((read.unix_milliseconds, read.term), (0x0102, 3));
        assert_eq!(read.to_string(), "lease/1 expired. Cause: silence. Evidence: TTL 5 s");
    }

    #[test]
    fn long_texts_are_cut_between_characters_and_their_subject_is_found() {
        let long = "€".repeat(30_000);
        let state = recorded([Decision { subject: &long, action: &long, cause: &long, evidence: &long, ..EXPIRED }]);
        let read = &LOG.about(&state, &long)[0];
        let lengths = [&read.subject, &read.action, &read.cause, &read.evidence].map(String::len);
        assert_eq!(lengths, [318, 159, 255, 510]);
    }

    #[test]
    fn a_resource_with_the_subject_of_a_load_is_no_load() {
        let named = Decision { subject: ALL_DATA, ..EXPIRED };
        assert_eq!(LOG.last_load(&recorded([named])), None);
        let state = recorded([Decision { action: REPLACED_BY_BACKUP, ..named }, named]);
        assert_eq!(LOG.last_load(&state).unwrap().action, REPLACED_BY_BACKUP);
    }

    #[test]
    fn an_expiry_outlives_100_000_routine_decisions() {
        let revoked = Decision { subject: "lease/2", action: "revoked", is_routine: true, ..EXPIRED };
        let state = recorded([EXPIRED].into_iter().chain(std::iter::repeat_n(revoked, 100_000)));
        assert_eq!(state.decisions(TABLE).count(), DEFAULT_DECISION_RECORDS + 1);
        assert_eq!((LOG.about(&state, "lease/1").len(), LOG.about(&state, "lease/2").len()), (1, EXPLAINED_RECORDS));
    }

    #[test]
    fn the_evidence_of_an_expiry_ends_with_the_facts_of_the_leader() {
        let read = |is_renewed: bool, evidence: &str| {
            let expiry = Expiry { led_milliseconds: 5132, is_renewed };
            let state = recorded_with(Some(expiry), [Decision { evidence, ..EXPIRED }]);
            LOG.about(&state, "lease/1").remove(0).evidence
        };
        assert_eq!(read(false, "TTL 5 s"), "TTL 5 s; the leader was elected 5.1 s earlier and received no renewal");
        assert_eq!(read(true, ""), "the leader was elected 5.1 s earlier and received at least one renewal");
        let long = read(false, &"k".repeat(1000));
        assert!(long.len() == EVIDENCE_BYTES && long.ends_with("received no renewal"), "{long}");
    }
}
