//! Pending events of one watch, before they are encoded. They refer to the stored rows, so waiting costs little memory.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use node::Notice;
use prost::encoding::{WireType, encode_key, encode_varint, int64};
use state::{Change, State};

use super::events::{EventFilter, event, history};
use crate::range::key_range::KeyRange;
use crate::tables::KEYS;
use crate::wire::mvccpb::Event;

/// The numbers of an encoded event, with room to spare.
const EVENT_BYTES: usize = 64;

/// Fields of `WatchResponse`.
const WATCH_ID_FIELD: u32 = 2;
const EVENTS_FIELD: u32 = 11;

/// Changes, each with the token of a watch. Those of one watch stand together, in their order.
pub(super) type ChangeBatch = Arc<Vec<(u64, Arc<Notice>)>>;

/// One response of a watch.
pub(crate) struct PendingEvents {
    pub(super) token: u64,
    pub(super) id: i64,
    /// The revision in its header.
    pub(super) revision: u64,
    pub(super) event_filter: EventFilter,
    /// Previous values are shown above this revision.
    pub(super) compacted: u64,
    /// The client can join fragments.
    pub(super) fragment: bool,
    pub(super) source: Source,
}

/// Where the changes of a response are.
pub(super) enum Source {
    ChangeBatch(ChangeBatch, Range<usize>),
    /// All of `revision` in a range of keys: too many to be gathered.
    History {
        state: Arc<State>,
        revision: u64,
        range: KeyRange,
    },
}

/// About the bytes of the event of a change, and of its notice.
pub(super) fn event_bytes(change: &Change, previous: bool) -> usize {
    let before = if previous { change.before.as_ref() } else { None };
    let shown = [change.after.as_ref(), before];
    EVENT_BYTES
        + change.key.len()
        + shown.into_iter().flatten().map(|row| change.key.len() + row.value().len()).sum::<usize>()
}

impl PendingEvents {
    /// About the bytes of its events. `usize::MAX` if only encoding tells.
    pub(super) fn bytes(&self) -> usize {
        let Source::ChangeBatch(notices, own) = &self.source else { return usize::MAX };
        let bytes = |(_, change): &(u64, Arc<Notice>)| {
            // Its previous value is that of another change.
            let is_second = change.before.as_ref().is_some_and(|row| row.modified() == change.revision);
            if is_second && self.event_filter.previous {
                usize::MAX
            } else {
                event_bytes(change, self.event_filter.previous)
            }
        };
        notices[own.clone()].iter().map(bytes).fold(0, usize::saturating_add)
    }

    /// What a key was before the oldest revision that is kept is forgotten, whether or not it could still be found.
    fn lens_at(&self, revision: u64) -> EventFilter {
        EventFilter { previous: self.event_filter.previous && revision > self.compacted, ..self.event_filter }
    }

    /// Its events, in the encodings that all watches share. Empty for [`Source::History`].
    pub(super) fn shared_events(&self) -> impl Iterator<Item = &Bytes> {
        let own = match &self.source {
            Source::ChangeBatch(notices, own) => &notices[own.clone()],
            Source::History { .. } => &[],
        };
        own.iter().filter_map(move |(_, notice)| self.lens_at(notice.revision).event(notice, || first_of(own, notice)))
    }

    /// Encodes what follows the header in its response. Gives the number of its events.
    pub(super) fn encode_behind_header(&self, output: &mut Vec<u8>) -> usize {
        if self.id != 0 {
            int64::encode(WATCH_ID_FIELD, &self.id, output);
        }
        let mut count = 0;
        for event in self.shared_events() {
            encode_key(EVENTS_FIELD, WireType::LengthDelimited, output);
            encode_varint(event.len() as u64, output);
            output.extend_from_slice(event);
            count += 1;
        }
        count
    }

    /// Its events one after the other, and `None` for each change that it looks at in vain.
    pub(super) fn events(&self) -> Box<dyn Iterator<Item = Option<Event>> + Send + '_> {
        match &self.source {
            Source::ChangeBatch(notices, own) => {
                let own = &notices[own.clone()];
                Box::new(own.iter().map(|(_, notice)| self.event(notice, || first_of(own, notice))))
            }
            Source::History { state, revision, range } => {
                let changes = || {
                    let changes = history(state, *revision).into_iter().flatten();
                    changes.take_while(|change| change.revision == *revision)
                };
                Box::new(changes().map(move |change| {
                    let first = || changes().find(|other| other.table == KEYS && other.key == change.key);
                    if change.table == KEYS && range.contains(&change.key) { self.event(&change, first) } else { None }
                }))
            }
        }
    }

    fn event(&self, change: &Change, first: impl FnOnce() -> Option<Change>) -> Option<Event> {
        let event_filter = self.lens_at(change.revision);
        event_filter.keeps(change).then(|| event(change, event_filter.previous.then_some(first)))
    }
}

/// The first change of the same key in the same revision.
fn first_of(notices: &[(u64, Arc<Notice>)], change: &Change) -> Option<Change> {
    let mut changes = notices.iter().map(|(_, notice)| &***notice);
    changes.find(|other| other.revision == change.revision && other.key == change.key).cloned()
}
