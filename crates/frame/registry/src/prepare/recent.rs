//! Marks of changed instances, from which Eureka's delta is read.
//!
//! The marks of one minute share a lease. A change that finds no room marks its scope as incomplete for as long.

use std::ops::Bound;

use prost::Message as _;
use state::LeaseId;

use super::Decider;
use crate::eureka::rows::{FOREIGN, LOST, MINUTE, RECENT_BYTES, RECENT_ROWS, Recent, recent_key, scope_length};
use crate::tables::{Publication, RECENT, decode, end_of};

const MINUTE_MILLISECONDS: u64 = 60_000;

/// The last mark of a minute stays for 3 minutes, as in Eureka.
pub(crate) const RECENT_MILLISECONDS: u64 = 4 * MINUTE_MILLISECONDS;

impl Decider<'_, '_> {
    /// Marks an address that another protocol than Eureka has published. `last` is set if the address is no longer listed.
    pub(super) fn mark_address(&mut self, address_key: &[u8], last: Option<Publication>, is_first: bool) {
        let key = recent_key(FOREIGN, address_key);
        let is_new = is_first && self.state().get(RECENT, &key).is_none();
        self.mark(&key, last, is_new);
    }

    pub(super) fn mark(&mut self, key: &[u8], last: Option<Publication>, is_new: bool) {
        if !self.marks_changes() {
            return;
        }
        let recent = Recent { last, is_new, revision: self.raise_revision() };
        let lease = self.lease_of_minute();
        let scope = &key[..scope_length(key)];
        let state = self.state();
        let has_room = state.table_bytes(RECENT) < RECENT_BYTES
            && (state.get(RECENT, key).is_some()
                || state.count(RECENT, Bound::Included(scope), Bound::Excluded(&end_of(scope))) < RECENT_ROWS);
        if has_room {
            self.put_if_changed(RECENT, key, &recent.encode_to_vec(), lease);
        } else {
            self.put_if_changed(RECENT, &[scope, &[LOST]].concat(), &[], lease);
        }
    }

    fn lease_of_minute(&mut self) -> LeaseId {
        let state = self.state();
        let now = self.transaction.time_milliseconds();
        let running = state.get(RECENT, MINUTE).filter(|row| {
            let is_alive = state.lease(row.lease()).is_some_and(|lease| lease.ttl_milliseconds > 0);
            is_alive && decode::<u64>(row).abs_diff(now) < MINUTE_MILLISECONDS
        });
        if let Some(row) = running {
            return row.lease();
        }
        let lease = self.grant_new(RECENT_MILLISECONDS);
        self.transaction.put(RECENT, MINUTE, &now.encode_to_vec(), lease);
        lease
    }
}
