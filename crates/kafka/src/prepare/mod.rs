//! What the leader decides: requests become metadata records, and records change the tables.
//!
//! A decision reads the tables and the request, and writes nothing. [`journal`] then appends its records to the log and replays
//! them, so the log and the tables always agree. Kafka's own controller is the specification: `cargo xtask oracle kafka` compares.

mod acls;
mod alter_partition;
mod authorize;
mod brokers;
mod cluster;
mod configs;
mod directories;
mod elections;
mod epoch;
mod features;
mod fencing;
mod journal;
pub(crate) mod loading;
mod lookup;
mod mutations;
pub(crate) mod no_room;
mod partition;
mod placement;
mod quotas;
mod reassignment;
mod refusal;
mod replay;
mod rights;
mod scram;
mod sessions;
#[cfg(test)]
mod tests;
mod topics;

use std::cell::RefCell;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::{Decodable, Encodable};
use node::{Context, Protocol, ProtocolId};
use state::{LeaseId, TableSpec, Transaction};
use uuid::Uuid;

pub(crate) use self::authorize::Operation;
pub(crate) use self::brokers::heartbeat_answer;
pub(crate) use self::cluster::cluster_min_in_sync;
pub(crate) use self::configs::GroupLimits;
pub(crate) use self::configs::imported::{Unfit, unfit};
pub(crate) use self::elections::ELECTIONS;
pub(crate) use self::epoch::{SUPPORTED_FEATURES, skip_ahead};
pub(crate) use self::journal::{control, kraft_version, voters};
pub(crate) use self::lookup::{Controller, look_up};
pub(crate) use self::replay::replay;

pub(crate) use self::rights::{is_allowed_on_cluster, may_forward};

use self::cluster::Cluster;
use self::mutations::Mutations;
use self::refusal::{Refusal, Refused};
use self::sessions::SessionChange;
use crate::command::{Command, Reply, Report, Terms};
use crate::records::{NoOpRecord, Record};
use crate::settings::Rules;
use crate::tables::{PROTOCOL, SPECS, Tables};
use crate::wire::decode;

/// The most records of one decision, as in Kafka. A request of a client that needs more is refused. What a broker's death needs is
/// done in parts.
const RECORDS: usize = 10_000;

/// The decisions.
#[derive(Clone, Debug)]
pub(crate) struct Kafka {
    rules: Rules,
}

impl Kafka {
    /// Decides by these rules, which must be the same on all members.
    pub(crate) fn new(rules: Rules) -> Kafka {
        Kafka { rules }
    }
}

impl Protocol for Kafka {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let reply = match Command::decode(request) {
            Ok(command) => self.decide(context, transaction, command),
            Err(_) => Reply::Malformed,
        };
        reply.encode()
    }

    /// A broker gave no sign of life for the whole session timeout.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        if epoch::obstacle(Tables(transaction.state())).is_some() {
            // Sessions count from the beginning of the epoch.
            return transaction.grant(lease, sessions::milliseconds(self.rules.session_timeout), PROTOCOL.0);
        }
        let broker = sessions::broker_of(transaction.state(), lease);
        if broker.is_none_or(|broker| self.fence(context, transaction, broker)) {
            transaction.revoke(lease);
        } else {
            transaction.grant(lease, 0, PROTOCOL.0);
        }
    }

    /// Brokers and their partitions go on when the quota is used up, and clients can make room.
    fn is_essential(&self, request: &[u8]) -> bool {
        let key = match Command::decode(request) {
            Ok(Command::Request { key, .. }) => key,
            Ok(Command::Idle) => return false,
            _ => return true,
        };
        let adds = [
            ApiKey::CreateTopics,
            ApiKey::CreatePartitions,
            ApiKey::IncrementalAlterConfigs,
            ApiKey::AlterConfigs,
            ApiKey::CreateAcls,
            ApiKey::AlterClientQuotas,
            ApiKey::AlterUserScramCredentials,
        ];
        !adds.iter().any(|adding| *adding as i16 == key)
    }
}

impl Kafka {
    fn decide(&self, context: &Context, transaction: &mut Transaction<'_>, command: Command) -> Reply {
        let obstacle = epoch::obstacle(Tables(transaction.state()));
        match command {
            Command::Begin { leader, voters, cluster_id, first_users } => {
                if let Err(cause) = epoch::begin(context, transaction, &self.rules, leader, voters, cluster_id) {
                    return Reply::Refused(cause.to_owned());
                }
                self.begin_sessions(context, transaction);
                // Later, this would bring back users that were deleted on purpose.
                if Tables(transaction.state()).is_unused() {
                    self.write(context, transaction, first_users.into_iter().map(Record::from));
                }
            }
            _ if let Some(cause) = obstacle => return Reply::Refused(cause.to_owned()),
            Command::Request { principal, host, key, version, body, read_offset, terms } => {
                let wants_report = terms.wants_report;
                let request = Request { principal, host, version, read_offset, terms };
                return self.change(context, transaction, request, |decision| match decision.answer(key, &body) {
                    None => Reply::Malformed,
                    Some(answer) if wants_report => Reply::Reported(answer, decision.report()),
                    Some(answer) => Reply::Answer(answer),
                });
            }
            Command::Fence { broker, epoch, reason: _ } => {
                let tables = Tables(transaction.state());
                let is_known = tables.broker(broker).is_some_and(|known| known.broker_epoch == epoch);
                // The end of its session fences the broker, and frees its ID for the next start.
                if let Some(lease) = tables.session(broker).filter(|_| is_known) {
                    self.expire(context, transaction, lease);
                }
            }
            Command::Trim { before } => epoch::trim(transaction, before),
            Command::Tick => {
                self.change(context, transaction, Request::default(), |decision| {
                    decision.tick();
                });
                epoch::stay(transaction);
            }
            Command::Idle => self.write(context, transaction, [NoOpRecord::default().into()]),
        }
        Reply::Done
    }

    /// Fences a broker, or does a part of it: the answer is whether it is done.
    fn fence(&self, context: &Context, transaction: &mut Transaction<'_>, broker: i32) -> bool {
        self.change(context, transaction, Request::default(), |decision| {
            decision.fence(broker);
            let is_whole = decision.records.len() <= RECORDS;
            decision.records.truncate(RECORDS);
            is_whole
        })
    }

    /// Gives each unfenced broker a session: imported ones have none. Without one, nobody would notice their death.
    fn begin_sessions(&self, context: &Context, transaction: &mut Transaction<'_>) {
        let tables = Tables(transaction.state());
        let living = tables.brokers().into_iter().filter(|broker| !broker.fenced);
        let without: Vec<i32> =
            living.map(|broker| broker.broker_id).filter(|&broker| tables.session(broker).is_none()).collect();
        for broker in without {
            sessions::change(context, transaction, SessionChange::Begin(broker), self.rules.session_timeout, 0);
        }
    }

    fn write(&self, context: &Context, transaction: &mut Transaction<'_>, records: impl IntoIterator<Item = Record>) {
        self.change(context, transaction, Request::default(), |decision| decision.records.extend(records));
    }

    /// Makes a decision, and carries it out.
    fn change<T>(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        request: Request,
        decide: impl FnOnce(&mut Decision<'_>) -> T,
    ) -> T {
        let tables = Tables(transaction.state());
        let mut quorum = tables.quorum().expect("the log has begun before anything else is decided");
        let mut decision = Decision {
            next_offset: quorum.end_offset,
            random: Random::new(context.random),
            ..Decision::new(tables, &self.rules, request)
        };
        let decided = decide(&mut decision);
        let Decision { records, session, .. } = decision;
        journal::append(transaction, &mut quorum, &records);
        if let Some(change) = session {
            sessions::change(context, transaction, change, self.rules.session_timeout, quorum.end_offset - 1);
        }
        // Invariant: a broker that is not fenced has a session. A decision that was cut has no change of its own for that.
        if records.iter().any(|record| matches!(record, Record::BrokerRegistrationChange(_))) {
            self.begin_sessions(context, transaction);
        }
        decided
    }
}

/// What comes with a request.
#[derive(Default)]
struct Request {
    /// As in `User:alice`.
    principal: String,
    host: String,
    version: i16,
    /// The offset below which all other living brokers know the log.
    read_offset: i64,
    terms: Terms,
}

/// A decision in the making.
struct Decision<'s> {
    cluster: Cluster<'s>,
    request: Request,
    /// The offset of the first record of this decision.
    next_offset: i64,
    random: Random,
    records: Vec<Record>,
    session: Option<SessionChange>,
    mutations: Mutations,
    /// The first right that the request needed and did not have.
    denied: RefCell<Option<String>>,
}

impl<'s> Decision<'s> {
    /// A decision that writes nothing needs no more than this.
    fn new(tables: Tables<'s>, rules: &'s Rules, request: Request) -> Decision<'s> {
        Decision {
            cluster: Cluster::new(tables, rules),
            mutations: Mutations::new(&request.terms),
            request,
            next_offset: 0,
            random: Random::new(0),
            records: Vec::new(),
            session: None,
            denied: RefCell::default(),
        }
    }

    fn report(&self) -> Report {
        let deleted = self.records.iter().filter_map(|record| match record {
            Record::RemoveTopic(removed) => self.cluster.tables.topic_name(removed.topic_id),
            _ => None,
        });
        let denied = self.denied.take().unwrap_or_default();
        Report { mutations: self.mutations.count(), denied, deleted: deleted.collect() }
    }

    /// `None` if the leader does not know the request, or if its body is none.
    fn answer(&mut self, key: i16, body: &Bytes) -> Option<Bytes> {
        use Operation::{Alter, AlterConfigs, ClusterAction, Describe};
        match ApiKey::try_from(key).ok()? {
            ApiKey::BrokerRegistration => self.reply(body, Some(ClusterAction), Decision::register),
            ApiKey::BrokerHeartbeat => self.reply(body, Some(ClusterAction), Decision::heartbeat),
            ApiKey::AlterPartition => self.reply(body, Some(ClusterAction), Decision::alter_partition),
            ApiKey::AllocateProducerIds => self.reply(body, Some(ClusterAction), Decision::allocate_producer_ids),
            ApiKey::AssignReplicasToDirs => self.reply(body, Some(ClusterAction), Decision::assign_directories),
            // These check rights by topic.
            ApiKey::CreateTopics => self.reply(body, None, Decision::create_topics),
            ApiKey::DeleteTopics => self.reply(body, None, Decision::delete_topics),
            ApiKey::CreatePartitions => self.reply(body, None, Decision::create_partitions),
            ApiKey::IncrementalAlterConfigs => self.reply(body, None, Decision::alter_configs),
            ApiKey::AlterConfigs => self.reply(body, None, Decision::replace_configs),
            ApiKey::AlterPartitionReassignments => self.reply(body, Some(Alter), Decision::reassign),
            ApiKey::ListPartitionReassignments => self.reply(body, Some(Describe), Decision::list_reassignments),
            ApiKey::ElectLeaders => self.reply(body, Some(Alter), Decision::elect_leaders),
            ApiKey::CreateAcls => self.reply(body, Some(Alter), Decision::create_acls),
            ApiKey::DeleteAcls => self.reply(body, Some(Alter), Decision::delete_acls),
            ApiKey::AlterClientQuotas => self.reply(body, Some(AlterConfigs), Decision::alter_quotas),
            ApiKey::AlterUserScramCredentials => self.reply(body, Some(Alter), Decision::alter_credentials),
            ApiKey::UpdateFeatures => self.reply(body, Some(Alter), Decision::update_features),
            ApiKey::UnregisterBroker => self.reply(body, Some(Alter), Decision::unregister),
            _ => None,
        }
    }

    /// Decides a request whose principal needs a right on the cluster. A refused request changes nothing.
    fn reply<M: Decodable, A: Encodable + Refused<M>>(
        &mut self,
        body: &Bytes,
        right: Option<Operation>,
        decide: impl FnOnce(&mut Self, &M) -> Result<A, Refusal>,
    ) -> Option<Bytes> {
        let version = self.request.version;
        let message: M = decode(body, version).ok()?;
        // Items are compared with each other, and all protocols wait for the answer.
        if A::items(&message) > RECORDS {
            let text = format!("The request names too many items: the limit is {RECORDS}.");
            return encode(&A::refused(&message, &Refusal::new(ResponseError::PolicyViolation, text)), version);
        }
        let is_allowed = right.is_none_or(|operation| self.demand_on_cluster(operation));
        let decided = if is_allowed {
            decide(self, &message)
        } else {
            Err(Refusal::new(ResponseError::ClusterAuthorizationFailed, "Cluster authorization failed."))
        };
        let is_whole = self.records.len() <= RECORDS;
        if !is_whole && right == Some(Operation::ClusterAction) {
            // Partitions come first. The broker asks again, and the rest follows.
            self.records.truncate(RECORDS);
            self.session = None;
            return encode(&A::refused(&message, &ResponseError::RequestTimedOut.into()), version);
        }
        let decided = decided.and_then(|answer| {
            let message = format!("The request changes too much at once: the limit is {RECORDS} records.");
            is_whole.then_some(answer).ok_or_else(|| Refusal::new(ResponseError::PolicyViolation, message))
        });
        let answer = decided.unwrap_or_else(|refusal| {
            self.records.clear();
            self.session = None;
            A::refused(&message, &refusal)
        });
        encode(&answer, version)
    }
}

fn encode(answer: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut encoded = Vec::new();
    answer.encode(&mut encoded, version).ok()?;
    Some(encoded.into())
}

/// Numbers that follow from the one that the leader drew for the request (SplitMix64).
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `limit`, which is above 0.
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit as u64).expect("below a usize")
    }

    /// An ID as Kafka draws them: version 4, and none that begins with `-` as text, which commands take for an option.
    fn uuid(&mut self) -> Uuid {
        loop {
            let bytes = (u128::from(self.next()) << 64 | u128::from(self.next())).to_be_bytes();
            let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
            if id.as_bytes()[0] >> 2 != 62 {
                return id;
            }
        }
    }
}
