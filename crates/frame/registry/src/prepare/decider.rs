//! The state of one decision. Request handlers write rows and the outcome. Only this file changes the bookkeeping that
//! they share: the grace lease, the number of records, and Eureka's revision.

use frontend::Decision;
use node::Context;
use prost::Message;
use state::{LeaseId, State, TableId, Transaction};

use crate::command::Limits;
use crate::eureka::rows::{REVISION, any_revision};
use crate::reply::{Outcome, Refusal};
use crate::tables::{self, DECISIONS, OVERRIDES, Override, PROTOCOL, RECENT};

/// The time for which an empty service stays, and by default the override of a removed instance.
pub(crate) const GRACE_MILLISECONDS: u64 = 60_000;

/// The time for which overrides stay after a hold. The instances may still live behind their failed path.
pub(super) const HELD_GRACE_MILLISECONDS: u64 = 3_600_000;

/// The bounds of the format. The limits of front ends are far lower, but repeated changes can add up in one row.
pub(crate) const KEY_BYTES: usize = 4 << 10;
const VALUE_BYTES: usize = 256 << 10;

/// One decision writes at most this many records.
pub(super) const RECORDS_PER_DECISION: usize = 256;

/// One decision. After a refusal the caller rolls its writes back.
pub(super) struct Decider<'a, 'state> {
    context: &'a Context,
    pub(super) transaction: &'a mut Transaction<'state>,
    limits: Limits,
    /// The lease of all grace periods that begin with this decision.
    grace: Option<LeaseId>,
    /// Whether it ends the lease of a client that was held.
    pub(super) ends_held: bool,
    records: usize,
    /// Whether it writes the table `recent`.
    marks_changes: bool,
    /// The number to which it has raised Eureka's revision.
    revision: Option<u64>,
    pub(super) outcome: Outcome,
}

/// The texts of a record, except its subject.
#[derive(Clone, Copy)]
pub(super) struct Reason<'a> {
    pub(super) action: &'a str,
    pub(super) cause: &'a str,
    pub(super) evidence: &'a str,
    pub(super) is_routine: bool,
}

impl<'a> Reason<'a> {
    /// A change that a client asked for in normal operation.
    pub(super) fn asked(action: &'a str, client: &'a str) -> Reason<'a> {
        Reason { action, cause: "a client asked for it", evidence: client, is_routine: true }
    }
}

impl<'a, 'state> Decider<'a, 'state> {
    pub(super) fn new(
        context: &'a Context,
        transaction: &'a mut Transaction<'state>,
        limits: Limits,
        marks_changes: bool,
    ) -> Decider<'a, 'state> {
        let outcome = Outcome::default();
        Decider {
            context,
            transaction,
            limits,
            grace: None,
            ends_held: false,
            records: 0,
            marks_changes,
            revision: None,
            outcome,
        }
    }

    pub(super) fn state(&self) -> &State {
        self.transaction.state()
    }

    /// Puts a row that a client supplied, and says whether it changed. An equal row wakes no subscriber.
    pub(super) fn put(
        &mut self,
        table: TableId,
        key: &[u8],
        row: &impl Message,
        lease: LeaseId,
    ) -> Result<bool, Refusal> {
        let value = row.encode_to_vec();
        check_size(key, &value)?;
        Ok(self.put_if_changed(table, key, &value, lease))
    }

    pub(super) fn put_if_changed(&mut self, table: TableId, key: &[u8], value: &[u8], lease: LeaseId) -> bool {
        let is_changed = self.state().get(table, key).is_none_or(|old| old.value() != value || old.lease() != lease);
        if is_changed {
            self.transaction.put(table, key, value, lease);
        }
        is_changed
    }

    pub(super) fn grant_new(&mut self, ttl_milliseconds: u64) -> LeaseId {
        let lease = self.state().unused_lease(self.context.random);
        self.transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
        lease
    }

    /// The lease for a row that is needed or not. A grace period that has begun goes on.
    pub(super) fn lease_for(&mut self, table: TableId, key: &[u8], is_needed: bool) -> LeaseId {
        if is_needed {
            return LeaseId::NONE;
        }
        let running = self.state().get(table, key).map(state::Row::lease).filter(|lease| *lease != LeaseId::NONE);
        if running.is_none() && table == OVERRIDES {
            let stored = || tables::get::<Override>(self.state(), OVERRIDES, key)?.grace_milliseconds;
            let stated = self.limits.override_milliseconds.or_else(stored).unwrap_or(GRACE_MILLISECONDS);
            let grace = if self.ends_held { stated.max(HELD_GRACE_MILLISECONDS) } else { stated };
            if grace != GRACE_MILLISECONDS {
                return self.grant_new(grace);
            }
        }
        running.or(self.grace).unwrap_or_else(|| {
            let lease = self.grant_new(GRACE_MILLISECONDS);
            *self.grace.insert(lease)
        })
    }

    /// Begins or ends the grace period of a row, if the row exists.
    pub(super) fn set_needed(&mut self, table: TableId, key: &[u8], is_needed: bool) {
        let row = self.state().get(table, key).filter(|row| (row.lease() == LeaseId::NONE) != is_needed);
        if let Some(value) = row.map(state::Row::value_bytes) {
            let lease = self.lease_for(table, key, is_needed);
            self.transaction.put(table, key, &value, lease);
        }
    }

    pub(super) fn record(&mut self, subject: &str, reason: Reason<'_>) {
        self.records += 1;
        if self.records <= RECORDS_PER_DECISION {
            let Reason { action, cause, evidence, is_routine } = reason;
            DECISIONS.record(self.context, self.transaction, Decision { subject, action, cause, evidence, is_routine });
        }
    }

    /// Raises the number by which front ends notice a change, once for each decision, and returns it.
    pub(super) fn raise_revision(&mut self) -> u64 {
        self.revision.unwrap_or_else(|| {
            let new = any_revision(self.state()).saturating_add(1);
            self.transaction.put(RECENT, REVISION, &new.encode_to_vec(), LeaseId::NONE);
            *self.revision.insert(new)
        })
    }

    pub(super) fn random(&self) -> u64 {
        self.context.random
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.limits
    }

    pub(super) fn marks_changes(&self) -> bool {
        self.marks_changes
    }

    pub(super) fn records(&self) -> usize {
        self.records
    }
}

pub(super) fn check_size(key: &[u8], value: &[u8]) -> Result<(), Refusal> {
    for (part, bytes, limit) in [("names", key.len(), KEY_BYTES), ("values", value.len(), VALUE_BYTES)] {
        if bytes > limit {
            return Err(Refusal::Invalid(format!("the {part} have {bytes} bytes, the limit is {limit}")));
        }
    }
    Ok(())
}
