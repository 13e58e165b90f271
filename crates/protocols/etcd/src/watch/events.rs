//! Turns changes of rows into events of the API, and cuts responses that are too large for one message.

use bytes::Bytes;
use node::Notice;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, int64};
use state::{Change, ChangeKind, Changes, HistoryError, Row, State};

use crate::tables::{KEYS, key_only, key_value, signed};
use crate::wire::etcdserverpb::WatchResponse;
use crate::wire::etcdserverpb::watch_create_request::FilterType;
use crate::wire::mvccpb::event::EventType;
use crate::wire::mvccpb::{Event, KeyValue};

/// The changes from a revision on. Those of etcd's other tables may be among them.
pub(super) fn history(state: &State, from: u64) -> Result<Changes<'_>, HistoryError> {
    state.changes_of(KEYS, from)
}

/// The oldest revision that the history of the keys has.
pub(super) fn compacted(state: &State) -> u64 {
    state.compacted_of(KEYS)
}

/// What a watch wants to see of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EventFilter {
    pub(super) puts: bool,
    pub(super) deletes: bool,
    pub(super) previous: bool,
}

impl EventFilter {
    /// Reads the filters of a request; those that nobody knows filter nothing.
    pub(super) fn new(filters: &[i32], previous: bool) -> EventFilter {
        let has = |filter: FilterType| filters.contains(&i32::from(filter));
        EventFilter { puts: !has(FilterType::Noput), deletes: !has(FilterType::Nodelete), previous }
    }

    pub(super) fn keeps(self, change: &Change) -> bool {
        match change.kind {
            ChangeKind::Put => self.puts,
            ChangeKind::Delete => self.deletes,
        }
    }

    /// The event of a change as it is sent, unless it is filtered away: encoded by the first watch that wants it in this
    /// form, of whichever stream, and shared by all. `first` finds the first change of the same key in the same revision: it
    /// concerns every watch that this one concerns, so all make the same event.
    pub(super) fn event(self, notice: &Notice, first: impl FnOnce() -> Option<Change>) -> Option<&Bytes> {
        let form = usize::from(self.previous);
        self.keeps(notice)
            .then(|| notice.borrowed_form(form, |change| encode(change, self.previous.then_some(first)).into()))
    }
}

/// The event of a change, with the previous value if there is `first`.
pub(super) fn event(change: &Change, first: Option<impl FnOnce() -> Option<Change>>) -> Event {
    let kind = match change.kind {
        ChangeKind::Put => EventType::Put,
        ChangeKind::Delete => EventType::Delete,
    };
    let key = change.key.to_bytes();
    let kv = match &change.after {
        Some(row) => key_value(key, row),
        None => KeyValue { key, mod_revision: signed(change.revision), ..KeyValue::default() },
    };
    let prev_kv = first.and_then(|first| previous(change, first)).map(|row| key_value(change.key.to_bytes(), &row));
    Event { r#type: i32::from(kind), kv: Some(kv), prev_kv }
}

/// The key as it was when the revision began. A key that came into being in this very revision has no past to show,
/// not even if it was deleted in the same transaction before.
fn previous(change: &Change, first: impl FnOnce() -> Option<Change>) -> Option<Row> {
    if change.after.as_ref().is_some_and(|row| row.created() == change.revision) {
        return None;
    }
    let before = change.before.as_ref()?;
    if before.modified() < change.revision {
        Some(before.clone())
    } else {
        // The transaction wrote the key before: what it found there is what its first change of it replaced.
        first()?.before
    }
}

/// Encodes [`event`]. A put is encoded straight from its rows, which saves an allocation for each key and value.
fn encode(change: &Change, first: Option<impl FnOnce() -> Option<Change>>) -> Vec<u8> {
    let Some(after) = &change.after else { return event(change, first).encode_to_vec() };
    let before = first.and_then(|first| previous(change, first));

    // These are the fields `kv` and `prev_kv`. The type of a put is the default, which is not encoded.
    let fields = [(2, Some(after)), (3, before.as_ref())].map(|(field, row)| {
        let row = row?;
        let numbers = key_only(Bytes::new(), row);
        let length = field_bytes(change.key.len()) + numbers.encoded_len() + field_bytes(row.value().len());
        Some((field, numbers, row.value(), length))
    });

    let mut output = Vec::with_capacity(fields.iter().flatten().map(|(.., length)| field_bytes(*length)).sum());
    for (field, mut numbers, value, length) in fields.into_iter().flatten() {
        // The fields of a `KeyValue` are the key, three numbers, the value and the lease.
        let lease = std::mem::take(&mut numbers.lease);
        begin_field(field, length, &mut output);
        begin_field(1, change.key.len(), &mut output);
        output.extend_from_slice(&change.key);
        numbers.encode_raw(&mut output);
        begin_field(5, value.len(), &mut output);
        output.extend_from_slice(value);
        if lease != 0 {
            int64::encode(6, &lease, &mut output);
        }
    }
    output
}

/// The encoded size of a field with `length` bytes and a number below 16. An empty field is left out.
fn field_bytes(length: usize) -> usize {
    if length == 0 { 0 } else { 1 + prost::length_delimiter_len(length) + length }
}

fn begin_field(field: u32, length: usize, output: &mut Vec<u8>) {
    if length > 0 {
        encode_key(field, WireType::LengthDelimited, output);
        encode_varint(length as u64, output);
    }
}

/// Cuts a response into fragments of at most `max_bytes` each, as far as single events allow. All but the last are
/// marked, so that the client can join them.
pub(super) fn fragments(response: WatchResponse, max_bytes: usize) -> Vec<WatchResponse> {
    if response.events.len() < 2 || response.encoded_len() < max_bytes {
        return vec![response];
    }
    let frame = WatchResponse { events: Vec::new(), fragment: true, ..response.clone() };
    let frame_bytes = frame.encoded_len();
    let mut fragments = vec![frame.clone()];
    let mut bytes = frame_bytes;
    for event in response.events {
        // The tag of the field and the length before each event.
        let event_bytes = event.len() + 1 + prost::length_delimiter_len(event.len());
        let current = fragments.last_mut().expect("there is a first fragment from the start");
        if current.events.is_empty() || bytes + event_bytes < max_bytes {
            current.events.push(event);
            bytes += event_bytes;
        } else {
            bytes = frame_bytes + event_bytes;
            fragments.push(WatchResponse { events: vec![event], ..frame.clone() });
        }
    }
    fragments.last_mut().expect("there is a first fragment from the start").fragment = false;
    fragments
}

#[cfg(test)]
mod tests {
    use state::LeaseId;

    use super::*;
    use crate::tables::{PROTOCOL, TABLES};

    #[test]
    fn an_event_from_rows_has_the_bytes_of_the_generated_encoder() {
        let mut state = State::new(TABLES);
        for (length, lease) in [(1, 0), (0, 7), (127, 0), (128, i64::MAX), (20_000, 0)] {
            let mut transaction = state.begin(0);
            let value = vec![7; length];
            if lease != 0 {
                transaction.grant(LeaseId(lease), 1000, PROTOCOL.0);
            }
            transaction.put(KEYS, b"key", &value, LeaseId(lease));
            transaction.finish();
        }
        for change in history(&state, 2).unwrap() {
            for first in [None, Some(|| None::<Change>)] {
                let encoded = encode(&change, first);
                assert_eq!(encoded, event(&change, first).encode_to_vec());
                assert_eq!(encoded.capacity(), encoded.len());
            }
        }
    }
}
