//! Decisions of the leader, the quorum controller of KIP-631: requests become metadata records, and records change the tables.
//!
//! A decision reads the tables and the request, and makes records. [`log_writer`] appends them to the log and replays them, so the log and
//! the tables always agree. Large decisions go in steps, see [`decision`]. Kafka's own controller is the specification: `cargo xtask oracle kafka` compares.

mod acls;
mod alter_partition;
mod authorize;
mod balance;
mod broker_events;
mod brokers;
mod cluster;
mod configs;
mod decision;
mod directories;
mod elections;
mod epoch;
mod features;
mod fencing;
pub(crate) mod load_rules;
mod log_writer;
mod lookup;
pub(crate) mod no_space;
mod partition;
mod permissions;
mod placement;
mod quotas;
mod random;
mod reassignment;
mod replay;
mod risks;
mod scram;
mod sessions;
#[cfg(test)]
mod tests;
mod topics;

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use node::{Context, Protocol, ProtocolId, Step};
use state::{LeaseId, TableSpec, Transaction};

pub(crate) use self::authorize::{Operation, address_range};
pub(crate) use self::balance::remove_throttles;
pub(crate) use self::brokers::{has_room_for, heartbeat_answer};
pub(crate) use self::cluster::{TOPIC as TOPIC_RESOURCE, cluster_min_in_sync, has_replica_directory, is_cordoned};
pub(crate) use self::configs::GroupLimits;
pub(crate) use self::configs::imported::{InvalidSetting, invalid_setting, tiered_topics};
#[cfg(any(test, feature = "oracle"))]
pub(crate) use self::configs::known_settings;
pub(crate) use self::epoch::skip_ahead;
pub(crate) use self::log_writer::{control, kraft_version, voters};
pub(crate) use self::lookup::{Controller, look_up};
pub(crate) use self::partition::RECOVERING;
pub(crate) use self::random::Random;
pub(crate) use self::replay::replay;
pub(crate) use self::risks::{below_min_in_sync, partition_at_risk_without};
pub(crate) use self::topics::is_topic_name;

pub(crate) use self::permissions::{Rights, is_allowed_on_cluster, may_forward};

use self::broker_events::FenceCause;
use self::decision::{Decision, Request, Unfinished};
use self::sessions::SessionChange;
use crate::command::{Command, Reply};
use crate::records::{NoOpRecord, Record};
use crate::settings::Rules;
use crate::tables::{PROTOCOL, SPECS, Tables};

/// The most bytes that the name of one resource takes in the records of a request. Each record repeats it.
const NAME_BYTES_IN_RECORDS: usize = 8 << 20;

/// The largest command that counts as a sign of life.
const URGENT_BYTES: usize = 4 << 10;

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
        let mut cursor = Bytes::new();
        loop {
            match self.step(context, transaction, request, &cursor) {
                Step::Done(reply) => return reply,
                Step::More(next) => cursor = next,
            }
        }
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        let decided = match Command::decode(request) {
            Ok(command) => self.decide(context, transaction, command, cursor),
            Err(_) => Ok(Reply::Malformed),
        };
        decided.map_or_else(|Unfinished(cursor)| Step::More(cursor), |reply| Step::Done(reply.encode()))
    }

    fn is_urgent(&self, request: &[u8]) -> bool {
        request.len() <= URGENT_BYTES && Command::request_key(request) == Some(ApiKey::BrokerHeartbeat as i16)
    }

    /// A broker gave no sign of life for the whole session timeout, or its fencing is under way.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        let tables = Tables(transaction.state());
        if epoch::not_ready_reason(tables).is_some() || epoch::is_restored(tables) {
            // Sessions count from the beginning of the epoch.
            return transaction.grant(lease, sessions::milliseconds(self.rules.session_timeout), PROTOCOL.0);
        }
        match sessions::broker_of(transaction.state(), lease) {
            // The session's row says where the next step goes on.
            Some(broker) => {
                let cause = FenceCause::SessionExpired(self.rules.session_timeout);
                drop(Decision::run(&self.rules, context, transaction, Request::default(), &[], |decision| {
                    decision.end_session(broker, Some(cause))
                }));
            }
            None => drop(transaction.revoke(lease)),
        }
    }

    /// Brokers and their partitions go on when the quota is used up, and clients can make room.
    fn is_essential(&self, request: &[u8]) -> bool {
        let Some(key) = Command::request_key(request) else { return Command::decode(request) != Ok(Command::Idle) };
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
    fn decide(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        command: Command,
        cursor: &[u8],
    ) -> Result<Reply, Unfinished> {
        let not_ready_reason = epoch::not_ready_reason(Tables(transaction.state()));
        match command {
            Command::Begin { leader, voters, cluster_id, first_users } => {
                Unfinished::unless(epoch::begin(context, transaction, &self.rules, leader, voters, cluster_id))?;
                self.begin_sessions(context, transaction);

                // Later, this would bring back users that were deleted on purpose.
                let tables = Tables(transaction.state());
                if tables.is_unused() && tables.metadata_version() >= scram::SCRAM_LEVEL {
                    self.write(context, transaction, first_users.into_iter().map(Record::from))?;
                }

                Decision::run(&self.rules, context, transaction, Request::default(), &[], |decision| {
                    decision.reconcile_moves();
                })?;
            }
            Command::Balance(command) => return self.balance(context, transaction, &command),
            _ if let Some(cause) = not_ready_reason => return Ok(Reply::Refused(cause.to_owned())),
            Command::Request { principal, host, key, version, body, read_offset, options } => {
                let wants_report = options.wants_report;
                let request = Request { principal, host, version, read_offset, options };
                return Decision::run(&self.rules, context, transaction, request, cursor, |decision| {
                    match decision.answer(key, &body) {
                        None => Reply::Malformed,
                        Some(answer) if wants_report => Reply::Reported(answer, decision.report()),
                        Some(answer) => Reply::Answer(answer),
                    }
                });
            }
            Command::Fence { broker, epoch, evidence } => {
                let tables = Tables(transaction.state());
                let is_known = tables.broker(broker).is_some_and(|known| known.broker_epoch == epoch);
                // The expiry of the session shares the work, and may have finished it.
                let is_due =
                    if cursor.is_empty() { tables.session(broker).is_some() } else { tables.is_being_fenced(broker) };
                if is_known && is_due {
                    // The end of its session fences the broker, and frees its ID for the next start.
                    Decision::run(&self.rules, context, transaction, Request::default(), &[], |decision| {
                        drop(decision.end_session(broker, Some(FenceCause::PortsRefused(evidence))));
                    })?;
                }
            }
            Command::Trim { before } => Unfinished::unless(epoch::trim(transaction, before))?,
            Command::Tick | Command::Resume => {
                let rebalances = command == Command::Tick && self.rules.rebalance_leaders;
                Decision::run(&self.rules, context, transaction, Request::default(), cursor, |decision| {
                    drop(decision.tick(rebalances));
                })?;
                epoch::note_revision(transaction);
            }
            Command::Idle => self.write(context, transaction, [NoOpRecord::default().into()])?,
        }
        Ok(Reply::Done)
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

    fn write(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        records: impl IntoIterator<Item = Record>,
    ) -> Result<(), Unfinished> {
        Decision::run(&self.rules, context, transaction, Request::default(), &[], |decision| {
            decision.effects.append_all(records);
        })
    }
}

impl Decision<'_, '_> {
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
}
