//! What the leader decides. Knows no connection, clock or file.

pub(crate) mod loading;
mod names;
mod replicas;
mod takeover;
#[cfg(test)]
mod takeover_tests;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId};
use prost::Message as _;
use state::{LeaseId, MAX_ROW_BYTES, TableSpec, Transaction};

use crate::answer::{Answer, code};
use crate::command::{Command, Kind};
use crate::tables::SPECS;
pub(crate) use names::is_repetition;

/// The protocol's number. The log holds it, so it never changes, and no other protocol gets it.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(9);

/// The decisions.
pub(crate) struct RocketMq;

impl Protocol for RocketMq {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    /// The reply is an [`Answer`].
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let answer = match Command::decode(request).map(|command| command.kind) {
            // All of a request may become one row.
            _ if request.len() > MAX_ROW_BYTES / 2 => {
                let (bytes, limit) = (request.len(), MAX_ROW_BYTES / 2);
                Answer::refused(code::SYSTEM_ERROR, format!("the request has {bytes} bytes, the limit is {limit}"))
            }
            Ok(Some(kind)) => decide(context, transaction, kind),
            _ => Answer::refused(code::SYSTEM_ERROR, "the leader does not know this request: it runs another version"),
        };
        answer.encode_to_vec().into()
    }

    /// Brokers must come back and get masters when the quota is used up. Their rows are small, and routes end with them.
    fn is_essential(&self, request: &[u8]) -> bool {
        let kind = Command::decode(request).ok().and_then(|command| command.kind);
        !matches!(kind, None | Some(Kind::ApplyId(_) | Kind::Adopt(_) | Kind::RegisterTopic(_) | Kind::Configure(_)))
    }

    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        // A set that loses its master by this gets another one from the member that watches over replicas. It has heard their
        // offsets, which are in no log.
        names::expire(transaction, lease);
        transaction.revoke(lease);
    }
}

fn decide(context: &Context, transaction: &mut Transaction<'_>, kind: Kind) -> Answer {
    match kind {
        Kind::Register(register) => names::register(context, transaction, register),
        Kind::Unregister(unregister) => names::unregister(transaction, &unregister),
        Kind::RegisterTopic(topic) => names::register_topic(transaction, &topic),
        Kind::DeleteTopic(topic) => names::delete_topic(transaction, &topic),
        Kind::Permit(permit) => names::permit(transaction, &permit),
        Kind::Configure(setting) => names::configure(transaction, &setting),
        Kind::Suspect(suspect) => names::suspect(transaction, &suspect.address, Some(suspect.timeout_milliseconds)),
        Kind::Trust(trust) => names::suspect(transaction, &trust.address, None),
        Kind::Lost(lost) => {
            names::lose(transaction, &lost.address);
            replicas::lose(transaction, &lost);
            Answer::default()
        }
        Kind::ApplyId(apply) => replicas::apply_id(transaction, apply),
        Kind::Join(join) => replicas::join(context, transaction, join),
        Kind::Elect(elect) => replicas::elect(transaction, &elect),
        Kind::AlterInSync(alter) => replicas::alter_in_sync(transaction, alter),
        Kind::Clean(clean) => replicas::clean(transaction, &clean),
        Kind::Revive(revive) => replicas::revive(context, transaction, &revive),
        Kind::Import(import) => takeover::import(transaction, &import),
        Kind::Adopt(adopt) => takeover::adopt(context, transaction, adopt),
        Kind::Report(report) => takeover::report(context, transaction, &report),
    }
}

/// A free lease ID.
fn unused_lease(transaction: &Transaction<'_>, random: u64) -> LeaseId {
    let mut candidate = LeaseId(random.cast_signed());
    while candidate == LeaseId::NONE || transaction.state().lease(candidate).is_some() {
        candidate = LeaseId(candidate.0.wrapping_add(1));
    }
    candidate
}
