//! Decisions of the leader, the quorum controller of KIP-631: requests become metadata records, and records change the tables.
//!
//! A decision reads the tables and the request, and makes records. [`log_writer`] appends them to the log and replays them, so the log and
//! the tables always agree. Large decisions go in [`steps`]. Kafka's own controller is the specification: `cargo xtask oracle kafka` compares.

mod acls;
mod alter_partition;
mod authorize;
mod balance;
mod broker_events;
mod brokers;
mod cluster;
mod configs;
mod directories;
mod elections;
mod eligible;
mod epoch;
mod features;
mod fencing;
pub(crate) mod load_rules;
mod log_writer;
mod lookup;
mod mutations;
pub(crate) mod no_space;
mod partition;
mod permissions;
mod placement;
mod quotas;
mod reassignment;
mod replay;
mod risks;
mod scram;
mod sessions;
mod steps;
#[cfg(test)]
mod tests;
mod topics;

use std::cell::RefCell;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use node::{Context, Protocol, ProtocolId, Step};
use state::{LeaseId, TableSpec, Transaction};
use uuid::Uuid;

pub(crate) use self::authorize::Operation;
pub(crate) use self::balance::remove_throttles;
pub(crate) use self::brokers::{has_room_for, heartbeat_answer};
pub(crate) use self::cluster::{TOPIC as TOPIC_RESOURCE, cluster_min_in_sync, has_replica_directory};
pub(crate) use self::configs::GroupLimits;
pub(crate) use self::configs::imported::{InvalidSetting, invalid_setting, tiered_topics};
pub(crate) use self::elections::ELECTIONS;
pub(crate) use self::epoch::{KAFKA_3_9, SUPPORTED_FEATURES, skip_ahead};
pub(crate) use self::log_writer::{control, kraft_version, voters};
pub(crate) use self::lookup::{Controller, look_up};
pub(crate) use self::partition::RECOVERING;
pub(crate) use self::replay::replay;
pub(crate) use self::risks::{below_min_in_sync, partition_at_risk_without};
pub(crate) use self::topics::is_topic_name;

pub(crate) use self::permissions::{Rights, is_allowed_on_cluster, may_forward};

use self::broker_events::{BrokerEvent, FenceCause};
use self::cluster::Cluster;
use self::log_writer::LogWriter;
use self::mutations::Mutations;
use self::sessions::SessionChange;
use self::steps::Progress;
use crate::command::{Command, Reply, Report, RequestOptions};
use crate::error::{ApiError, ErrorResponse};
use crate::records::{NoOpRecord, PartitionRecord, Record};
use crate::settings::Rules;
use crate::tables::{PROTOCOL, SPECS, Tables};
use crate::wire::decode_request;

/// The most items of a client's request, and the most records of one that changes topics, settings or ACLs, as in Kafka. The work for
/// brokers and for elections has no such limit.
const RECORDS: usize = 10_000;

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
                drop(self.change(context, transaction, Request::default(), &[], |decision| {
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

/// A step has ended, and the next one goes on from this cursor.
struct Unfinished(Bytes);

impl Unfinished {
    /// For work whose progress stands in the tables.
    fn unless(is_done: bool) -> Result<(), Unfinished> {
        if is_done { Ok(()) } else { Err(Unfinished(Progress::default().encode(&[]))) }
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
                self.change(context, transaction, Request::default(), &[], |decision| {
                    decision.reconcile_moves();
                })?;
            }
            Command::Balance(command) => return self.balance(context, transaction, &command),
            _ if let Some(cause) = not_ready_reason => return Ok(Reply::Refused(cause.to_owned())),
            Command::Request { principal, host, key, version, body, read_offset, options } => {
                let wants_report = options.wants_report;
                let request = Request { principal, host, version, read_offset, options };
                return self.change(context, transaction, request, cursor, |decision| {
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
                    self.change(context, transaction, Request::default(), &[], |decision| {
                        drop(decision.end_session(broker, Some(FenceCause::PortsRefused(evidence))));
                    })?;
                }
            }
            Command::Trim { before } => Unfinished::unless(epoch::trim(transaction, before))?,
            Command::Tick | Command::Resume => {
                let rebalances = command == Command::Tick && self.rules.rebalance_leaders;
                self.change(context, transaction, Request::default(), cursor, |decision| {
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
        self.change(context, transaction, Request::default(), &[], |decision| decision.records.extend(records))
    }

    /// Makes one step of a decision, and carries it out.
    fn change<T>(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        request: Request,
        cursor: &[u8],
        decide: impl FnOnce(&mut Decision<'_, '_>) -> T,
    ) -> Result<T, Unfinished> {
        let (progress, results) = match cursor {
            [] => (Progress { random: context.random, ..Progress::default() }, Vec::new()),
            cursor => Progress::decode(cursor).expect("the cursor is that of the last step"),
        };
        let before = transaction.state().clone();
        let quorum = Tables(&before).quorum().expect("the log has begun before anything else is decided");
        let mut decision = Decision::resume(Tables(&before), &self.rules, request, progress);
        decision.term = context.term;
        decision.results = results;
        decision.writer = Some(LogWriter::new(transaction, quorum));
        let decided = decide(&mut decision);
        let cursor = decision.is_paused.then(|| decision.cursor());
        let Decision { records, session, events, writer, reassigned, .. } = decision;
        let mut writer = writer.expect("the decision keeps its writer");
        records.iter().for_each(|record| writer.append(record));
        balance::give_up_moves(context, &mut writer, &reassigned);
        if writer.concerns_moves {
            balance::reconcile(context, &mut writer);
        }
        writer.close_batch();
        if let Some(change) = session {
            let last_offset = writer.next_offset() - 1;
            sessions::change(context, writer.transaction, change, self.rules.session_timeout, last_offset);
        }
        events.into_iter().for_each(|event| event.record(context, writer.transaction));
        cursor.map_or(Ok(decided), |cursor| Err(Unfinished(cursor)))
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
    options: RequestOptions,
}

/// One step of a decision in the making.
struct Decision<'s, 't> {
    cluster: Cluster<'s>,
    request: Request,
    /// The Raft term of the leader.
    term: u64,
    random: Random,
    /// `None` for a decision that writes nothing.
    writer: Option<LogWriter<'s, 't>>,
    /// The records that are not in the writer yet.
    records: Vec<Record>,
    /// The partitions that a client has reassigned in this step, and that had a move.
    reassigned: Vec<PartitionRecord>,
    session: Option<SessionChange>,
    /// The changes of brokers in this step, for the decision log.
    events: Vec<BrokerEvent>,
    mutations: Mutations,
    /// The first right that the request needed and did not have.
    denied: RefCell<Option<String>>,
    progress: Progress,
    /// The encoded results of the items so far.
    results: Vec<u8>,
    /// The request may yet be refused as a whole, so it is decided in one step.
    is_atomic: bool,
    /// The step is over, and the decision is not.
    is_paused: bool,
}

impl<'s, 't> Decision<'s, 't> {
    /// A decision that writes nothing needs no more than this.
    fn new(tables: Tables<'s>, rules: &'s Rules, request: Request) -> Decision<'s, 't> {
        Decision::resume(tables, rules, request, Progress::default())
    }

    fn resume(tables: Tables<'s>, rules: &'s Rules, request: Request, progress: Progress) -> Decision<'s, 't> {
        Decision {
            cluster: Cluster::new(tables, rules),
            mutations: Mutations::new(&request.options, &progress),
            request,
            term: 0,
            random: Random::new(progress.random),
            writer: None,
            records: Vec::new(),
            reassigned: Vec::new(),
            session: None,
            events: Vec::new(),
            denied: RefCell::new(Some(progress.report.denied.clone()).filter(|denied| !denied.is_empty())),
            progress,
            results: Vec::new(),
            is_atomic: false,
            is_paused: false,
        }
    }

    /// The offset of the next record.
    fn next_offset(&self) -> i64 {
        self.writer.as_ref().map_or(0, LogWriter::next_offset) + self.records.len() as i64
    }

    fn report(&mut self) -> Report {
        self.mutations.save(&mut self.progress);
        self.progress.report.denied = self.denied.borrow().clone().unwrap_or_default();
        self.progress.report.clone()
    }

    fn cursor(&mut self) -> Bytes {
        self.progress.report = self.report();
        self.progress.random = self.random.0;
        self.progress.encode(&self.results)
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

    /// Decides a request whose principal needs a right on the cluster. A refused step changes nothing.
    fn reply<M: Decodable + HeaderVersion, A: Encodable + ErrorResponse<M>>(
        &mut self,
        body: &Bytes,
        right: Option<Operation>,
        decide: impl FnOnce(&mut Self, &M) -> Result<A, ApiError>,
    ) -> Option<Bytes> {
        let version = self.request.version;
        let message: M = decode_request(body, version).ok()?;
        if A::items(&message) > RECORDS {
            self.progress.report.is_too_large = true;
            let text = format!("The request names too many items: the limit is {RECORDS}.");
            return encode(&A::refused(&message, &ApiError::new(ResponseError::PolicyViolation, text)), version);
        }
        let is_allowed = self.progress.is_allowed || right.is_none_or(|operation| self.demand_on_cluster(operation));
        self.progress.is_allowed = is_allowed;
        let decided = if is_allowed {
            decide(self, &message)
        } else {
            Err(ApiError::new(ResponseError::ClusterAuthorizationFailed, "Cluster authorization failed."))
        };
        if self.is_paused {
            return None;
        }
        let is_whole = self.records.len() <= RECORDS;
        let decided = decided.and_then(|answer| {
            let message = format!("The request changes too much at once: the limit is {RECORDS} records.");
            is_whole.then_some(answer).ok_or_else(|| ApiError::new(ResponseError::PolicyViolation, message))
        });
        let answer = decided.unwrap_or_else(|refusal| {
            self.progress.report.is_too_large = refusal.code == ResponseError::PolicyViolation;
            self.records.clear();
            self.reassigned.clear();
            self.events.clear();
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
