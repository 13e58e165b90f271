//! Decisions of the leader about configurations, namespaces, accounts and locks. Uses no connection, clock or file.

pub(crate) mod accounts;
mod configs;
pub(crate) mod history;
pub(crate) mod loading;
pub(crate) mod locks;
pub(crate) mod moving;
mod namespaces;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use node::{Context, LeaseRenewal, Protocol, ProtocolId};
use prost::Message as _;
use state::{LeaseId, TableSpec, Transaction};

use crate::command::{Command, Kind, Outcome, Verdict};
use crate::tables::{HISTORY_SPECS, PROTOCOL, SPECS};

/// The decisions.
pub(crate) struct Nacos;

impl Protocol for Nacos {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    fn old_version_tables(&self) -> &'static [TableSpec] {
        &HISTORY_SPECS
    }

    fn drop_old_versions(&self, transaction: &mut Transaction<'_>, kept_bytes: u64, floor_bytes: u64) {
        history::give_way(transaction, kept_bytes, floor_bytes);
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Logged
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let Ok(Command { kind: Some(kind) }) = Command::decode(request) else { return Bytes::new() };
        let outcome: Outcome = match kind {
            // The member does not know the bridge.
            Kind::Publish(_) | Kind::Remove(_) if moving::is_bridged(transaction.state()) => Verdict::Unknown.into(),
            Kind::Account(command) if moving::changes_copy(transaction.state(), &command) => {
                let refusal = "the old servers own this account: change it there until the bridge has ended".to_owned();
                return accounts::AccountReply { is_done: false, refusal, limit: None }.encode_to_vec().into();
            }
            Kind::Move(request) => moving::decide(context, transaction, *request),
            Kind::Publish(publish) => configs::publish(context, transaction, publish),
            Kind::Remove(remove) => configs::remove(context, transaction, &remove).into(),
            Kind::CreateNamespace(put) => namespaces::create(context, transaction, &put).into(),
            Kind::UpdateNamespace(put) => namespaces::update(transaction, &put).into(),
            Kind::RemoveNamespace(id) => namespaces::remove(transaction, &id).into(),
            Kind::Account(command) => return accounts::prepare(transaction, command),
            Kind::Lock(command) => return locks::prepare(context, transaction, command),
        };
        outcome.encode_to_vec().into()
    }

    /// Only locks have leases of this protocol. Those of instances belong to the registry.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        locks::expire(context, transaction, lease);
    }
}
