//! Decisions of the leader. They use no connection, clock or file.
//!
//! Invariants, after each decision:
//!
//! - The service of each instance exists and has the instance's kind. Eureka's instances fit both kinds.
//! - A service has a lease exactly while it is empty and not configured.
//! - An override has a lease exactly while its address has no instance.
//! - Each change that Eureka's clients can see has a mark in `recent`, or its scope is marked as incomplete.

mod decider;
mod eureka;
mod expiry;
mod holds;
mod instances;
mod recent;
mod services;
mod successors;

use std::sync::Arc;

use bytes::Bytes;
use frontend::SharedProtocol;
use frontend::migration::live::load::LoadRules;
use node::{Context, Protocol, ProtocolId};
use prost::Message;
use state::{LeaseId, State, TableId, TableSpec, Transaction};

use crate::command::{Action, Command, Limits};
use crate::eureka::rows::{LOADED, REVISION};
use crate::reply::{self, Outcome, Refusal};
use crate::tables::{INSTANCES, PROTOCOL, RECENT, SPECS, TABLES};
use decider::{Decider, HELD_GRACE_MILLISECONDS, RECORDS_PER_DECISION, Reason, check_size};
pub(crate) use decider::{GRACE_MILLISECONDS, KEY_BYTES};
pub(crate) use recent::RECENT_MILLISECONDS;

/// The registry, for `FrontEnd::shared`.
pub static SHARED: SharedProtocol = SharedProtocol {
    name: "registry",
    title: "service registry",
    protocol: || Arc::new(Registry),
    load_rules: &RegistryLoadRules,
};

struct RegistryLoadRules;

impl LoadRules for RegistryLoadRules {
    fn holds_data(&self, state: &State, _tables: &[TableSpec]) -> bool {
        TABLES.iter().any(|table| !state.is_empty(*table))
    }

    /// A load marks none of its changes, and the hash of Eureka's delta shows only those that change a count.
    fn adapt(&self, backup: &mut State) {
        if !backup.is_empty(INSTANCES) && backup.specs().iter().any(|table| table.id == RECENT) {
            let lease = backup.unused_lease(backup.revision());
            let mut transaction = backup.begin(backup.time_milliseconds());
            transaction.grant(lease, RECENT_MILLISECONDS, PROTOCOL.0);
            transaction.put(RECENT, LOADED, &[], lease);
            transaction.finish();
        }
    }

    fn merges(&self, table: TableId, key: &[u8]) -> bool {
        table == RECENT && key == REVISION
    }

    /// Some clients of Eureka skip a delta whose version they have seen.
    fn merge(&self, table: TableId, key: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        let number = |value: &[u8]| u64::decode(value).unwrap_or_default();
        let raised = || number(present).max(loaded.map_or(0, number)).saturating_add(1).encode_to_vec();
        (table == RECENT && key == REVISION).then(raised)
    }

    fn consequences(&self) -> &'static str {
        "Clients of service discovery are disconnected and register again. The backup's ephemeral instances stay until they expire."
    }
}

pub(crate) struct Registry;

impl Protocol for Registry {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let Ok(Command { limits, action: Some(action) }) = Command::decode(request) else {
            let reason = "the leader does not know this request: finish the upgrade of all members";
            return reply::encode(Err(Refusal::Unavailable(reason.to_owned())));
        };
        reply::encode(decide(context, transaction, limits, action, true))
    }

    /// A full quota keeps no dead instance listed, and no living one unhealthy.
    fn is_essential(&self, request: &[u8]) -> bool {
        match Command::decode(request).ok().and_then(|command| command.action) {
            Some(Action::Publish(publish)) => publish.instances.is_empty(),
            Some(Action::RegisterById(register)) => register.only_replaces,
            Some(
                Action::EndSession(_)
                | Action::Confirm(_)
                | Action::Deregister(_)
                | Action::Revive(_)
                | Action::SetHealth(_)
                | Action::Cancel(_)
                | Action::Renew(_)
                | Action::SetPresence(_)
                | Action::EndHold(_)
                | Action::SetStatus(_),
            ) => true,
            _ => false,
        }
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        // Leases also end during an upgrade, while some members lack the table. A request has written to it only if all have it.
        let marks_changes = !transaction.state().is_empty(RECENT);
        Decider::new(context, transaction, Limits::default(), marks_changes).expire(lease);
    }
}

/// Decides a request. A refusal writes nothing.
pub(crate) fn decide(
    context: &Context,
    transaction: &mut Transaction<'_>,
    limits: Limits,
    action: Action,
    marks_changes: bool,
) -> Result<Outcome, Refusal> {
    let before = transaction.savepoint();
    let result = Decider::new(context, transaction, limits, marks_changes).decide(action);
    if result.is_err() {
        transaction.rollback(&before);
    }
    result
}

impl Decider<'_, '_> {
    fn decide(mut self, action: Action) -> Result<Outcome, Refusal> {
        match action {
            Action::Publish(publish) => self.publish(publish)?,
            Action::Confirm(confirm) => self.confirm(&confirm),
            Action::EndSession(end) => self.end_session(&end),
            Action::Register(register) => self.register(register)?,
            Action::Deregister(deregister) => self.deregister(&deregister),
            Action::Revive(revive) => self.revive(&revive)?,
            Action::SetHealth(health) => self.set_health(&health)?,
            Action::SetOverride(change) => self.set_override(&change)?,
            Action::CreateService(create) => self.create_service(create)?,
            Action::UpdateService(update) => self.update_service(update)?,
            Action::SetCluster(change) => self.set_cluster(change)?,
            Action::DeleteService(delete) => self.delete_service(&delete)?,
            Action::RegisterById(register) => self.register_own(*register)?,
            Action::Renew(renew) => self.renew_target(&renew)?,
            Action::SetPresence(change) => self.set_presence(change),
            Action::EndHold(end) => self.end_hold(end),
            Action::Cancel(cancel) => self.cancel(&cancel)?,
            Action::SetStatus(change) => self.set_status(&change)?,
            Action::MergeMetadata(change) => self.merge_metadata(change)?,
        }
        Ok(self.outcome)
    }
}

/// Whether a count has grown beyond a limit. The limit 0 is none.
fn exceeds(before: usize, after: usize, limit: u64) -> bool {
    limit > 0 && after > before && after as u64 > limit
}

fn check_weight(weight: f64) -> Result<(), Refusal> {
    if weight.is_finite() && weight >= 0.0 {
        Ok(())
    } else {
        Err(Refusal::Invalid(format!("invalid weight {weight}: use a number of 0 or more")))
    }
}
