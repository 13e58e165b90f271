//! Invariants of the state, asserted by a full scan: for tests and the simulator, after any step.

use crate::feed::Feed;
use crate::state::State;
use crate::table::{key_copy_bytes, weight};
use crate::tables::Size;

impl State {
    /// Asserts the invariants of the whole state. Takes time in proportion to its size.
    ///
    /// # Panics
    /// If one of them does not hold.
    pub fn check(&self) {
        let compacted = self.compacted();
        assert!(compacted <= self.revision(), "compacted {compacted} ahead of revision {}", self.revision());
        assert_eq!(self.hash(), self.recompute_hash(), "the running hash is not that of the rows and leases");
        self.check_rows();
        self.feeds().iter().for_each(|feed| self.check_feed(feed));
    }

    /// Asserts that the byte counts and the lease index match the rows.
    fn check_rows(&self) {
        let mut attached = 0;
        for (spec, table) in self.specs().iter().zip(self.tables().iter()) {
            let mut bytes = 0;
            let mut copies = 0;
            let mut rows = table.rows.iter();
            while let Some((key, row)) = rows.next() {
                bytes += weight(key, row);
                copies += key_copy_bytes(key, row);
                let created = row.created();
                let modified = row.modified();
                assert!(
                    created <= modified && modified <= self.revision(),
                    "a row of {} is of revisions {created} and {modified}, the state of {}",
                    spec.name,
                    self.revision()
                );
                if self.lease_store().names(row.lease(), spec.id, key) {
                    attached += 1;
                }
            }

            assert_eq!(
                (table.bytes, table.key_copy_bytes),
                (bytes, copies),
                "the bytes of {} are miscounted",
                spec.name
            );
        }

        let counted = || self.tables().iter().filter(|table| !table.id.is_decision_table());
        let rows = counted().map(|table| table.rows.len()).sum();
        let bytes = counted().map(|table| table.bytes).sum();
        let key_copy_bytes = counted().map(|table| table.key_copy_bytes).sum();
        assert_eq!(
            self.tables().size(),
            Size { rows, bytes, key_copy_bytes },
            "the total size of the tables is miscounted"
        );

        assert_eq!(
            self.lease_store().attached_len(),
            attached,
            "the lease index and the rows that name a lease differ"
        );
    }

    /// Asserts that the change feed is sorted, has no future revision, and agrees with the revisions of its rows.
    fn check_feed(&self, feed: &Feed) {
        assert!(feed.compacted() >= self.shared_compaction_point(), "a protocol is behind the shared compaction point");
        assert_eq!(feed.revisions(), feed.count_above(feed.compacted()), "the revisions of a feed are miscounted");
        let mut last = 0;
        for change in feed.changes(0) {
            assert_eq!(change.table.group(), feed.table().group(), "a change is in the feed of another protocol");
            assert!(
                last <= change.revision && change.revision <= self.revision(),
                "revision {} of the feed follows {last}, the state is at {}",
                change.revision,
                self.revision()
            );
            last = change.revision;
            if let Some(after) = &change.after {
                assert_eq!(after.modified(), change.revision, "a change left a row of another revision");
            }
            if let Some(before) = &change.before {
                assert!(before.modified() <= change.revision, "a change replaced a row of a later revision");
            }
        }
    }
}
