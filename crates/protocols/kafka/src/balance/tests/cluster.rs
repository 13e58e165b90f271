//! A leader, its balancer, and brokers whose replicas come into sync one after the other. Each round checks the limits.

use std::collections::BTreeSet;
use std::sync::Arc;

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{AlterPartitionRequest, DeleteTopicsRequest, UnregisterBrokerRequest};
use kafka_protocol::protocol::Request;
use placement::Disk;
use uuid::Uuid;

use crate::balance::Observed;
use crate::balance::balancer::{Balancer, Outlook};
use crate::balance::sizes::{LogDirs, Sizes};
use crate::command::balance::{BalanceCommand, PartitionAction, outcomes};
use crate::command::{Command, Reply};
use crate::records::{NO_LEADER, PartitionRecord};
use crate::settings::Rules;
use crate::tables::Tables;
use crate::tables::balance::Assignment;
use crate::testing::requests::{create_topic, text};
use crate::testing::{CAUGHT_UP, Leader, decoded, directory, encoded, heartbeat, registration};

const CLUSTER: &str = "cluster";

pub(super) struct Cluster {
    pub(super) leader: Leader,
    pub(super) balancer: Balancer,
    pub(super) now: u64,
    /// The steps so far.
    pub(super) moves: usize,
    pub(super) leader_changes: usize,
    pub(super) sizes: Sizes,
    /// The new replicas on these brokers do not come into sync.
    pub(super) slow: Vec<i32>,
    outlook: Option<Outlook>,
    round_count: u32,
    /// The rounds after which a new balancer takes over.
    balancer_rounds: u32,
}

impl Cluster {
    /// Brokers from 1 on in these racks, and topics with even replicas in the racks a, b and c.
    pub(super) fn new(racks: &[&str], topics: &[(&str, usize)]) -> Cluster {
        let mut cluster = Cluster {
            leader: Leader::new(Rules::default(), CLUSTER),
            balancer: Balancer::default(),
            now: 1_700_000_000_000,
            moves: 0,
            leader_changes: 0,
            sizes: Sizes::default(),
            slow: Vec::new(),
            outlook: None,
            round_count: 0,
            balancer_rounds: u32::MAX,
        };
        (1..).zip(racks).for_each(|(broker, rack)| cluster.start(broker, rack));
        let in_rack = |rack| (1..).zip(racks).filter(|(_, own)| **own == rack).map(|(id, _)| id).collect();
        let by_rack: [Vec<i32>; 3] = ["a", "b", "c"].map(in_rack);
        for &(topic, count) in topics {
            let replicas = |number: usize| {
                (number..number + 3).map(|rack| by_rack[rack % 3][number % by_rack[rack % 3].len()]).collect()
            };
            cluster.create(topic, &(0..count).map(replicas).collect::<Vec<_>>());
        }
        cluster
    }

    pub(super) fn replaced_after(self, balancer_rounds: u32) -> Cluster {
        Cluster { balancer_rounds, ..self }
    }

    pub(super) fn replace_balancer(&mut self) {
        self.balancer = Balancer::default();
    }

    pub(super) fn tables(&self) -> Tables<'_> {
        self.leader.tables()
    }

    pub(super) fn observed(&self) -> Observed {
        let outlook = self.outlook.clone().map(Arc::new);
        Observed { sizes: Arc::new(self.sizes.clone()), outlook, now_milliseconds: self.now }
    }

    pub(super) fn ask<M: Request>(&mut self, message: &M) -> M::Response {
        match self.leader.request("User:test", M::KEY, M::VERSIONS.max, encoded(message), CAUGHT_UP) {
            Reply::Answer(answer) => decoded::<M>(answer),
            reply => panic!("{reply:?}"),
        }
    }

    /// Starts a broker, unless it runs. An empty rack is none.
    pub(super) fn start(&mut self, broker: i32, rack: &str) {
        self.start_with(broker, rack, directory(broker));
    }

    /// Starts a broker again on a new disk.
    pub(super) fn replace_directory(&mut self, broker: i32, rack: &str) {
        self.leader.kill(broker);
        self.start_with(broker, rack, Uuid::from_u128(1 << 64));
    }

    fn start_with(&mut self, broker: i32, rack: &str, directory: Uuid) {
        let known = self.tables().broker(broker);
        if known.as_ref().is_some_and(|known| !known.fenced) {
            return;
        }
        let incarnation = u128::from(self.leader.context().random);
        let request = registration(broker, CLUSTER, incarnation, known.map_or(-1, |known| known.broker_epoch));
        let request = request.with_rack((!rack.is_empty()).then(|| text(rack))).with_log_dirs(vec![directory]);
        let epoch = self.ask(&request).broker_epoch;
        assert!(!self.ask(&heartbeat(broker, epoch, false, false)).is_fenced);
    }

    pub(super) fn unregister(&mut self, broker: i32) {
        assert_eq!(self.ask(&UnregisterBrokerRequest::default().with_broker_id(broker.into())).error_code, 0);
    }

    pub(super) fn create(&mut self, topic: &str, partitions: &[Vec<i32>]) {
        let created = self.ask(&create_topic(topic, partitions, &[]));
        assert_eq!(created.topics[0].error_code, 0, "{created:?}");
    }

    pub(super) fn delete(&mut self, topic: &str) {
        let topic = DeleteTopicState::default().with_name(None).with_topic_id(self.tables().topic_id(topic).unwrap());
        assert_eq!(self.ask(&DeleteTopicsRequest::default().with_topics(vec![topic])).responses[0].error_code, 0);
    }

    pub(super) fn trim_log(&mut self) {
        self.leader.command(&Command::Trim { before: i64::MAX });
    }

    pub(super) fn order(&mut self, command: BalanceCommand) {
        assert_eq!(self.leader.command(&Command::Balance(command)), Reply::Done);
    }

    /// Takes `KEY=VALUE` with spaces between them.
    pub(super) fn set(&mut self, settings: &str) {
        let pairs = settings.split(' ').filter_map(|setting| setting.split_once('='));
        self.order(BalanceCommand::Set(
            pairs.map(|(key, value)| Assignment { key: key.into(), value: value.into() }).collect(),
        ));
    }

    /// These brokers answer DescribeLogDirs, each with the used percent of its disk. Each replica has 1 MiB.
    pub(super) fn report_sizes(&mut self, disks: &[(i32, u64)]) {
        self.sizes.is_enabled = true;
        for &(broker, percent) in disks {
            let of_topic = |(name, id)| {
                let own = self.tables().partitions(id).into_iter().filter(|one| one.replicas.contains(&broker));
                (name, own.map(|one| (one.partition_id, 1 << 20)).collect())
            };
            let replicas = self.tables().topics().into_iter().map(of_topic).collect();
            let volumes = vec![Disk { total_bytes: 100 << 30, free_bytes: (100 - percent) << 30 }];
            self.sizes
                .record(broker, Ok(LogDirs { time_milliseconds: self.now, volumes, replicas, ..LogDirs::default() }));
        }
    }

    /// A round whose command never reaches the leader.
    pub(super) fn lose_command(&mut self) -> Option<BalanceCommand> {
        self.balancer.round(self.leader.tables(), &self.sizes, self.now).0
    }

    /// A round in which no replica comes into sync. The leader must take each step.
    pub(super) fn plan(&mut self) -> Outlook {
        self.round_count += 1;
        if self.round_count.is_multiple_of(self.balancer_rounds) {
            self.replace_balancer();
        }
        let (command, outlook) = self.balancer.round(self.leader.tables(), &self.sizes, self.now);
        match command {
            Some(BalanceCommand::Steps(steps)) => {
                let count =
                    |is: fn(&PartitionAction) -> bool| steps.steps.iter().filter(|step| is(&step.action)).count();
                self.moves += count(|action| matches!(action, PartitionAction::Move { .. }));
                self.leader_changes += count(|action| matches!(action, PartitionAction::Lead { .. }));
                let reply = self.leader.command(&Command::Balance(BalanceCommand::Steps(steps.clone())));
                let Reply::Answer(answer) = reply else { panic!("{reply:?}") };
                assert_eq!(outcomes(&answer).unwrap(), vec![None; steps.steps.len()], "{steps:?}");
                steps.steps.iter().for_each(|step| self.check_limit(step.action));
            }
            Some(command) => self.order(command),
            None => {}
        }
        self.outlook.insert(outlook).clone()
    }

    /// A fenced broker sends no data, so the limit does not hold for it. Its repairs wait only for other repairs.
    fn check_limit(&self, started: PartitionAction) {
        let PartitionAction::Move { from, to } = started else { return };
        let moves = self.tables().moves();
        let limit = self.tables().balance().settings.moves_per_broker as usize;
        let runs = |id: i32| self.tables().broker(id).is_some_and(|one| !one.fenced);
        let moves: Vec<_> = moves.into_iter().filter(|moving| runs(from) || !runs(moving.from)).collect();
        for broker in [from, to].into_iter().filter(|&id| runs(id)) {
            let own = moves.iter().filter(|moving| moving.from == broker || moving.to == broker);
            assert!(own.count() <= limit, "broker {broker} in {moves:?}");
        }
    }

    /// A round of the balancer, and then [`Cluster::catch_up`].
    pub(super) fn round(&mut self) -> Outlook {
        let outlook = self.plan();
        self.catch_up();
        outlook
    }

    /// One new replica comes into sync, and a few old ones, so that others still lag.
    pub(super) fn catch_up(&mut self) {
        let lagging = self.tables().partitions_under(&[]).filter_map(|one| Some((self.lagging_replica(&one)?, one)));
        let (new, old): (Vec<_>, Vec<_>) = lagging.partition(|(broker, one)| one.adding_replicas.contains(broker));
        for (broker, partition) in new.iter().take(1).chain(old.iter().take(5)) {
            self.join_in_sync_set(partition, *broker);
        }
    }

    pub(super) fn rounds(&mut self, count: usize) {
        (0..count).for_each(|_| drop(self.round()));
    }

    /// Runs until nothing is left to do. No throttle may be left then.
    pub(super) fn settle(&mut self) {
        let is_in_sync =
            |this: &Cluster| this.tables().partitions_under(&[]).all(|one| this.lagging_replica(&one).is_none());
        let has_settled = (0..300).any(|_| is_in_sync(self) & self.round().is_settled);
        assert!(has_settled, "{:?} with {:?}", self.outlook, self.replicas());
        assert!(!self.tables().has_moves());
        assert!(self.tables().all_settings().iter().all(|setting| !setting.name.contains("throttled")));
    }

    fn lagging_replica(&self, partition: &PartitionRecord) -> Option<i32> {
        let runs = |&(&id, directory): &(&i32, &Uuid)| {
            self.tables().broker(id).is_some_and(|broker| !broker.fenced && broker.log_dirs.contains(directory))
        };
        let replicas = partition.replicas.iter().zip(&partition.directories);
        let mut lagging = replicas.filter(|(id, _)| partition.leader != NO_LEADER && !partition.isr.contains(id));
        let is_slow = |id: &i32| self.slow.contains(id) && partition.adding_replicas.contains(id);
        lagging.find(|replica| runs(replica) && !is_slow(replica.0)).map(|(id, _)| *id)
    }

    fn join_in_sync_set(&mut self, partition: &PartitionRecord, broker: i32) {
        let epoch = |id: i32| self.tables().broker(id).unwrap().broker_epoch;
        let state = |&id: &i32| BrokerState::default().with_broker_id(id.into()).with_broker_epoch(epoch(id));
        let wanted = PartitionData::default()
            .with_partition_index(partition.partition_id)
            .with_leader_epoch(partition.leader_epoch)
            .with_partition_epoch(partition.partition_epoch)
            .with_new_isr_with_epochs(partition.isr.iter().chain([&broker]).map(state).collect());
        let topic = TopicData::default().with_topic_id(partition.topic_id).with_partitions(vec![wanted]);
        let request = AlterPartitionRequest::default().with_broker_id(partition.leader.into());
        let request = request.with_broker_epoch(epoch(partition.leader)).with_topics(vec![topic]);
        self.ask(&request);
    }

    /// Whether each partition keeps a replica in sync without this broker.
    pub(super) fn is_safe_to_lose(&self, broker: i32) -> bool {
        self.tables().partitions_under(&[]).all(|partition| partition.isr != [broker])
    }

    pub(super) fn partition(&self, topic: &str, number: i32) -> PartitionRecord {
        self.tables().partition(self.tables().topic_id(topic).unwrap(), number).unwrap()
    }

    /// For each registered broker, in the order of their IDs.
    pub(super) fn replicas(&self) -> Vec<usize> {
        self.count(|partition, broker| partition.replicas.contains(&broker))
    }

    pub(super) fn preferred_leaders(&self) -> Vec<usize> {
        self.count(|partition, broker| partition.replicas[0] == broker)
    }

    fn count(&self, counts: impl Fn(&PartitionRecord, i32) -> bool) -> Vec<usize> {
        let of_broker = |id| self.tables().partitions_under(&[]).filter(|partition| counts(partition, id)).count();
        self.tables().brokers().iter().map(|broker| of_broker(broker.broker_id)).collect()
    }

    pub(super) fn assert_one_replica_in_each_rack(&self) {
        for partition in self.tables().partitions_under(&[]) {
            let racks: BTreeSet<_> =
                partition.replicas.iter().map(|&id| self.tables().broker(id).unwrap().rack).collect();
            assert_eq!((racks.len(), partition.replicas.len()), (3, 3), "{partition:?}");
        }
    }
}
