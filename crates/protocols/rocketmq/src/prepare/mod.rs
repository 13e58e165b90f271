//! Decisions of the leader, as functions of state and command. They use no connection, clock or file.

#[cfg(test)]
mod bounds_tests;
#[cfg(test)]
mod browsed_tests;
mod controller;
mod decisions;
#[cfg(test)]
mod explained_tests;
#[cfg(test)]
pub(crate) mod harness;
mod limits;
pub(crate) mod load_rules;
mod name_server;
mod takeover;
#[cfg(test)]
mod takeover_tests;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId, Step};
use prost::Message as _;
use state::{LeaseId, TableSpec, Transaction, Work};

use crate::command::{self, Command, HEARTBEAT_TAGS, Kind, QUOTA_TAGS};
use crate::error::code;
use crate::tables::{self, BROKERS, SPECS};
use crate::wire::Response;
pub(crate) use controller::REPLICAS_MAX;
use decisions::RemovalCause;
pub(crate) use limits::{Limits, TooMany};
pub(crate) use name_server::{defines_topics, is_new};

/// The largest request. The rows that it writes can be larger, and stay far below [`state::MAX_ROW_BYTES`].
const REQUEST_BYTES_MAX: usize = 8 << 20;

/// The protocol's number. The log holds it, so it never changes, and no other protocol gets it.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(9);

/// The field of a refusal that left out new topics and took the rest. Further parts of the registration may follow.
pub(crate) const IS_PARTLY_TAKEN: &str = "isPartlyTaken";

/// The largest sign of life that goes before other requests.
const URGENT_BYTES_MAX: usize = 16 << 10;
/// Bytes of a request that are decoded in the time of reading a row.
const DECODED_BYTES_PER_COST: usize = 256;

/// The decisions.
#[derive(Default)]
pub(crate) struct RocketMq {
    pub(crate) limits: Limits,
}

/// Where a request goes on in its next step. It stays in the leader's memory, so it is no format.
#[derive(Clone, PartialEq, prost::Message)]
struct Cursor {
    /// The items that earlier steps have dealt with. It is above 0 after the first step.
    #[prost(uint64, tag = "1")]
    done: u64,
    /// The name of the next topic or set.
    #[prost(string, tag = "2")]
    next: String,
    /// An earlier step left out a new topic.
    #[prost(bool, tag = "3")]
    has_refused: bool,
}

impl Cursor {
    /// How many items of a list to skip.
    fn skipped(&self) -> usize {
        usize::try_from(self.done).unwrap_or(usize::MAX)
    }
}

/// How far a step came.
enum Outcome {
    Done(Response),
    More(Cursor),
}

impl Protocol for RocketMq {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    /// The reply is an [`Response`].
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let mut cursor = Bytes::new();
        loop {
            match self.step(context, transaction, request, &cursor) {
                Step::Done(reply) => return reply,
                Step::More(next) => cursor = next,
            }
        }
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        let refused = |remark: String| Outcome::Done(Response::refused(code::SYSTEM_ERROR, remark));
        Work::add((request.len() / DECODED_BYTES_PER_COST) as u64);
        let outcome = match Command::decode(request).map(|command| command.kind) {
            // All of a request may become one row.
            _ if request.len() > REQUEST_BYTES_MAX => {
                refused(format!("the request has {} bytes, the limit is {REQUEST_BYTES_MAX}", request.len()))
            }
            Ok(Some(kind)) => decide_and_record(self.limits, context, transaction, kind, tables::decode(cursor)),
            _ => refused("the leader does not know this request: it runs another version".to_owned()),
        };
        match outcome {
            Outcome::Done(answer) => Step::Done(answer.encode_to_vec().into()),
            Outcome::More(cursor) => Step::More(cursor.encode_to_vec().into()),
        }
    }

    fn is_urgent(&self, request: &[u8]) -> bool {
        request.len() <= URGENT_BYTES_MAX && command::tag(request).is_some_and(|tag| HEARTBEAT_TAGS.contains(&tag))
    }

    /// Brokers must come back and get masters when the quota is used up. [`Limits`] bounds their rows, and routes end with them.
    fn is_essential(&self, request: &[u8]) -> bool {
        command::tag(request).is_some_and(|tag| !QUOTA_TAGS.contains(&tag))
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        // A set that loses its master by this gets another one from the member that watches over replicas. It has heard their
        // offsets, which are in no log.
        let brokers = tables::attached(transaction.state(), lease, BROKERS);
        decisions::record_removals(context, transaction, &brokers, RemovalCause::Expired);
        decisions::record_silent_replica(context, transaction, lease);
        transaction.revoke(lease);
        name_server::remove(self.limits, transaction, &brokers);
    }
}

/// Decides a command, and records a change of its set's master.
fn decide_and_record(
    limits: Limits,
    context: &Context,
    transaction: &mut Transaction<'_>,
    kind: Kind,
    cursor: Cursor,
) -> Outcome {
    let Some(set) = kind.replica_set() else { return decide(limits, context, transaction, kind, cursor) };
    let observed = match &kind {
        Kind::ElectMaster(elect) => (elect.evidence.as_str(), &elect.candidates[..]),
        Kind::ReplicaUp(replica_up) => ("", &replica_up.candidates[..]),
        _ => ("", &[][..]),
    };
    decisions::watch_master(context, transaction, set, observed, |transaction| {
        decide(limits, context, transaction, kind.clone(), cursor)
    })
}

fn decide(limits: Limits, context: &Context, transaction: &mut Transaction<'_>, kind: Kind, cursor: Cursor) -> Outcome {
    let replica = match &kind {
        Kind::ApplyId(apply) => Some((&apply.set, apply.id)),
        Kind::AdoptReplica(adopt) => Some((&adopt.join.set, adopt.join.id)),
        Kind::ReportPosition(report) => Some((&report.heard.set, report.heard.id)),
        _ => None,
    };
    if let Some(Err(refusal)) = replica.map(|(set, id)| limits.admit_replica(transaction.state(), set, id)) {
        return Outcome::Done(refusal);
    }

    Outcome::Done(match kind {
        Kind::Register(register) => return name_server::register(limits, context, transaction, register, cursor),
        Kind::RegisterTopic(topic) => return name_server::register_topic(limits, transaction, &topic, cursor),
        Kind::DeleteTopic(topic) => return name_server::delete_topic(transaction, &topic, cursor),
        Kind::SetWritePermission(permit) => return name_server::permit(transaction, &permit, cursor),
        Kind::Unregister(unregister) => name_server::unregister(limits, context, transaction, &unregister),
        Kind::UpdateKvConfig(setting) => name_server::configure(transaction, &setting),
        Kind::Suspect(suspect) => {
            name_server::suspect(transaction, &suspect.address, Some(suspect.timeout_milliseconds))
        }
        Kind::Refute(refute) => name_server::suspect(transaction, &refute.address, None),
        Kind::BrokerDown(down) => {
            controller::broker_down(context, transaction, &down);
            name_server::broker_down(limits, context, transaction, &down);
            Response::default()
        }
        Kind::ApplyId(apply) => controller::apply_id(transaction, apply),
        Kind::RegisterReplica(join) => controller::join(context, transaction, join),
        Kind::ElectMaster(elect) => controller::elect(transaction, &elect),
        Kind::AlterInSync(alter) => controller::alter_in_sync(transaction, alter),
        Kind::CleanMetadata(clean) => controller::clean(transaction, &clean),
        Kind::ReplicaUp(replica_up) => controller::replica_up(context, transaction, &replica_up),
        Kind::Import(import) => takeover::import(transaction, &import),
        Kind::AdoptReplica(adopt) => takeover::adopt(context, transaction, adopt),
        Kind::ReportPosition(report) => takeover::report(context, transaction, &report),
    })
}
