//! The cache of whole answers, for one revision of the registry. Renders nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Query;
use super::document::Document;
use crate::wire::Format;

/// The memory of a cached answer beside its parts and its names.
const ENTRY_BYTES: usize = 512;

pub(super) type Key = (Query, Format);

/// `None`: there is no such application or instance.
pub(super) type Found = Option<Arc<Document>>;

#[derive(Default)]
pub(super) struct Answers {
    revision: u64,
    answers: BTreeMap<Key, Found>,
    /// The memory of the full lists and the deltas. There are at most four.
    pub(super) list_bytes: usize,
    /// The memory of all other answers.
    lookup_bytes: usize,
}

impl Answers {
    /// The answer as of `revision` or a later one.
    pub(super) fn get(&self, key: &Key, revision: u64) -> Option<Found> {
        if self.revision >= revision { self.answers.get(key).cloned() } else { None }
    }

    /// Forgets all answers unless they are of this revision.
    pub(super) fn advance(&mut self, revision: u64) {
        if self.revision != revision {
            *self = Answers { revision, ..Answers::default() };
        }
    }

    /// Adds an answer that is missing. At `lookup_limit` bytes, it forgets the other look-ups.
    pub(super) fn insert(&mut self, key: Key, found: Found, lookup_limit: usize) {
        let bytes = ENTRY_BYTES + key.0.name_bytes() + found.as_ref().map_or(0, |document| document.packed_bytes);
        if key.0.is_whole_list() {
            self.list_bytes += bytes;
        } else if bytes > lookup_limit {
            return;
        } else if self.lookup_bytes + bytes > lookup_limit {
            self.answers.retain(|(query, _), _| query.is_whole_list());
            self.lookup_bytes = bytes;
        } else {
            self.lookup_bytes += bytes;
        }
        self.answers.insert(key, found);
    }

    pub(super) fn forget_lists(&mut self) {
        self.answers.retain(|(query, _), _| !query.is_whole_list());
        self.list_bytes = 0;
    }

    pub(super) fn bytes(&self) -> usize {
        self.list_bytes + self.lookup_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_stay_within_their_limit_and_no_answer_outlives_its_revision() {
        let mut answers = Answers::default();
        let list = (Query::Applications, Format::Xml);
        answers.advance(7);
        answers.insert(list.clone(), None, 0);
        let counts = [("A", 2), ("B", 2), ("C", 2), ("D", 0)].map(|(name, room)| {
            answers.insert((Query::Application(name.to_owned()), Format::Xml), None, room * (ENTRY_BYTES + 1));
            answers.answers.len()
        });
        assert_eq!(counts, [2, 3, 2, 2]);
        assert_eq!([6, 7, 8].map(|revision| answers.get(&list, revision).is_some()), [true, true, false]);
        answers.advance(8);
        assert!(answers.get(&list, 7).is_none());
        assert_eq!(answers.bytes(), 0);
    }
}
