//! The cluster as decisions see it: the tables, the settings, and the brokers, which a step reads once if it needs them.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::acls::index::Acls;
use crate::records::{PartitionRecord, RegisterBrokerRecord};
use crate::releases::ELIGIBLE_REPLICAS_LEVEL;
use crate::settings::Rules;
use crate::tables::balance::Balance;
use crate::tables::{ELIGIBLE_REPLICAS, Tables};

/// The kinds of resources that have settings, by their numbers in records.
pub(crate) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;

pub(super) const MIN_IN_SYNC: &str = "min.insync.replicas";
pub(super) const UNCLEAN_ELECTIONS: &str = "unclean.leader.election.enable";

/// A replica of a broker that told no directories.
const MIGRATING: Uuid = Uuid::from_u128(0);
/// A replica whose broker has yet to say in which directory it is.
const UNASSIGNED: Uuid = Uuid::from_u128(1);
/// A replica whose directory failed.
const LOST: Uuid = Uuid::from_u128(2);
/// Directory IDs below this one are never those of a real directory.
const FIRST_DIRECTORY: u128 = 100;

/// What the settings of a topic say of its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TopicRules {
    /// Below so many in-sync replicas, those that leave stay eligible as leaders.
    pub(super) min_in_sync: usize,
    /// Whether a replica that may lack records can lead if no other is left.
    pub(super) unclean_elections: bool,
}

/// All that a decision reads.
pub(super) struct Cluster<'s> {
    pub(super) tables: Tables<'s>,
    pub(super) rules: &'s Rules,
    brokers: OnceCell<BTreeMap<i32, RegisterBrokerRecord>>,
    balance: OnceCell<Balance>,
    pub(super) acls: Acls<'s>,
    /// Whether the fencing of a broker is under way, for those that were looked at.
    being_fenced: RefCell<BTreeMap<i32, bool>>,
    /// The finalized `metadata.version`.
    pub(super) level: i16,
    /// Whether replicas that left the in-sync set can stay eligible as leaders.
    pub(super) has_eligible_replicas: bool,
    /// The topic that was looked at last: partitions of one topic come one behind the other.
    topic: RefCell<Option<(Uuid, TopicRules)>>,
}

impl<'s> Cluster<'s> {
    pub(super) fn new(tables: Tables<'s>, rules: &'s Rules) -> Cluster<'s> {
        let level = tables.metadata_version();
        // Partition records of lower levels cannot hold eligible replicas.
        let has_eligible_replicas = level >= ELIGIBLE_REPLICAS_LEVEL && tables.feature(ELIGIBLE_REPLICAS) > 0;
        Cluster {
            tables,
            rules,
            brokers: OnceCell::new(),
            balance: OnceCell::new(),
            acls: Acls::new(tables),
            being_fenced: RefCell::default(),
            level,
            has_eligible_replicas,
            topic: RefCell::default(),
        }
    }

    pub(super) fn brokers(&self) -> &BTreeMap<i32, RegisterBrokerRecord> {
        self.brokers
            .get_or_init(|| self.tables.brokers().into_iter().map(|broker| (broker.broker_id, broker)).collect())
    }

    /// Whether a broker is fenced, or is being fenced.
    pub(super) fn is_fenced(&self, broker: &RegisterBrokerRecord) -> bool {
        let id = broker.broker_id;
        broker.fenced || *self.being_fenced.borrow_mut().entry(id).or_insert_with(|| self.tables.is_being_fenced(id))
    }

    /// Whether a broker can take part in partitions: registered, not fenced, not stopping.
    pub(super) fn is_active(&self, broker: i32) -> bool {
        self.brokers().get(&broker).is_some_and(|broker| !self.is_fenced(broker) && !broker.in_controlled_shutdown)
    }

    /// Whether a broker gives up its replicas by `conclave kafka drain`.
    pub(super) fn is_draining(&self, broker: i32) -> bool {
        self.balance.get_or_init(|| self.tables.balance()).is_draining(broker)
    }

    /// The brokers that new partitions avoid, the most urgent first.
    pub(super) fn full_brokers(&self) -> &[i32] {
        &self.balance.get_or_init(|| self.tables.balance()).full
    }

    /// Whether a broker has the directory in which its replica of a partition lies.
    pub(super) fn has_directory_of(&self, broker: i32, partition: &PartitionRecord) -> bool {
        self.brokers().get(&broker).is_some_and(|broker| has_replica_directory(broker, partition))
    }

    /// Whether a directory of a broker works.
    pub(super) fn has_directory(&self, broker: i32, directory: Uuid) -> bool {
        self.brokers().get(&broker).is_some_and(|broker| is_online(broker, directory))
    }

    /// Where a new replica of a broker lies: known if the broker has a single directory.
    pub(super) fn default_directory(&self, broker: i32) -> Uuid {
        match self.brokers().get(&broker).map(|broker| &broker.log_dirs[..]) {
            None => UNASSIGNED,
            Some([]) => MIGRATING,
            Some([only]) => *only,
            Some(_) => UNASSIGNED,
        }
    }

    pub(super) fn default_directories(&self, replicas: &[i32]) -> Vec<Uuid> {
        replicas.iter().map(|&broker| self.default_directory(broker)).collect()
    }

    /// Whether the log directories of replicas are known to the records.
    pub(super) fn has_directories(&self) -> bool {
        self.level >= 17
    }

    /// The settings of a topic that decide about its partitions.
    pub(super) fn topic_rules(&self, topic: Uuid) -> TopicRules {
        if let Some((known, rules)) = *self.topic.borrow()
            && known == topic
        {
            return rules;
        }
        let name = self.tables.topic_name(topic).unwrap_or_default();
        let replicas = self.tables.partition(topic, 0).map_or(usize::MAX, |partition| partition.replicas.len());
        let min_in_sync = self.topic_setting(&name, MIN_IN_SYNC).and_then(|value| value.trim().parse().ok());
        let rules = TopicRules {
            min_in_sync: min_in_sync.unwrap_or(self.rules.min_in_sync as usize).min(replicas),
            unclean_elections: self.has_unclean_elections(&name),
        };
        *self.topic.borrow_mut() = Some((topic, rules));
        rules
    }

    /// Whether a replica of this topic can lead although it may lack records.
    pub(super) fn has_unclean_elections(&self, topic: &str) -> bool {
        let setting = self.topic_setting(topic, UNCLEAN_ELECTIONS);
        setting.map_or(self.rules.unclean_elections, |value| value.eq_ignore_ascii_case("true"))
    }

    /// A topic's setting, or else that of the controller that leads, or else that of all brokers.
    fn topic_setting(&self, topic: &str, name: &str) -> Option<String> {
        let on_topic = self.tables.setting(TOPIC, topic, name);
        let on_node = || self.tables.setting(BROKER, &self.leader(), name);
        on_topic.or_else(on_node).or_else(|| self.tables.setting(BROKER, "", name))
    }

    /// The controller that leads, as settings name it.
    pub(super) fn leader(&self) -> String {
        self.tables.quorum().map_or_else(String::new, |quorum| quorum.leader.to_string())
    }
}

/// The cluster-wide `min.insync.replicas`, which overrides the value in each broker's file.
pub(crate) fn cluster_min_in_sync(tables: Tables<'_>) -> Option<u32> {
    tables.setting(BROKER, "", MIN_IN_SYNC)?.trim().parse().ok()
}

/// Whether the log directory of a broker's replica works.
pub(crate) fn has_replica_directory(broker: &RegisterBrokerRecord, partition: &PartitionRecord) -> bool {
    is_online(broker, directory_of(partition, broker.broker_id))
}

/// Whether all log directories of a broker are cordoned. Such a broker takes no new replica.
pub(crate) fn is_cordoned(broker: &RegisterBrokerRecord) -> bool {
    let Some(cordoned) = &broker.cordoned_log_dirs else { return false };
    let cordoned: BTreeSet<&Uuid> = cordoned.iter().collect();
    !broker.log_dirs.is_empty() && broker.log_dirs.iter().all(|directory| cordoned.contains(directory))
}

fn is_online(broker: &RegisterBrokerRecord, directory: Uuid) -> bool {
    match directory {
        UNASSIGNED | MIGRATING => true,
        LOST => false,
        directory => broker.log_dirs.is_empty() || broker.log_dirs.contains(&directory),
    }
}

/// The directory of a broker's replica.
pub(super) fn directory_of(partition: &PartitionRecord, broker: i32) -> Uuid {
    let place = partition.replicas.iter().position(|&replica| replica == broker);
    place.and_then(|place| partition.directories.get(place)).copied().unwrap_or(MIGRATING)
}

/// Whether Kafka gives this ID a meaning of its own.
pub(super) fn is_reserved(directory: Uuid) -> bool {
    directory.as_u128() < FIRST_DIRECTORY
}
