//! Turns changes of rows into events of the API, and cuts responses that are too large for one message. Knows no
//! watch and no stream.

use bytes::Bytes;
use node::Notice;
use prost::Message;
use state::{Change, ChangeKind, HistoryError, State};

use crate::tables::{KEYS, key_value, signed};
use crate::wire::etcdserverpb::WatchResponse;
use crate::wire::etcdserverpb::watch_create_request::FilterType;
use crate::wire::mvccpb::event::EventType;
use crate::wire::mvccpb::{Event, KeyValue};

/// The changes from a revision on. Those of etcd's other tables may be among them.
pub(super) fn history(state: &State, from: u64) -> Result<impl Iterator<Item = Change> + Send, HistoryError> {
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
        self.keeps(notice).then(|| {
            notice.borrowed_form(form, |change| event(change, self.previous.then_some(first)).encode_to_vec().into())
        })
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
    let prev_kv = first.and_then(|first| previous(change, first));
    Event { r#type: i32::from(kind), kv: Some(kv), prev_kv }
}

/// The key as it was when the revision began. A key that came into being in this very revision has no past to show,
/// not even if it was deleted in the same transaction before.
fn previous(change: &Change, first: impl FnOnce() -> Option<Change>) -> Option<KeyValue> {
    if change.after.as_ref().is_some_and(|row| row.created() == change.revision) {
        return None;
    }
    let before = change.before.as_ref()?;
    let row = if before.modified() < change.revision {
        before.clone()
    } else {
        // The transaction wrote the key before: what it found there is what its first change of it replaced.
        first()?.before?
    };
    Some(key_value(change.key.to_bytes(), &row))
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
