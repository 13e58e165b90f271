//! The deciders' answers for single partitions, for `conclave why`, the status and the console. Makes no plan, and reads only the
//! brokers and the moves under way.

use std::collections::BTreeMap;
use std::sync::Arc;

use placement::ShardExplanation;

use super::Observed;
use super::json::Waiting;
use super::model::{Model, is_reassigning};
use super::sizes::Sizes;
use crate::explain::{FENCED, broker_subject};
use crate::records::{NO_LEADER, PartitionRecord};
use crate::tables::{DECISIONS, Tables};

/// See the module.
pub(crate) struct Explainer {
    pub(super) model: Model,
    pub(super) sizes: Arc<Sizes>,
    pub(super) now_milliseconds: u64,
}

impl Explainer {
    pub(crate) fn new(tables: Tables<'_>, observed: &Observed) -> Explainer {
        let Observed { sizes, outlook, now_milliseconds } = observed.clone();
        let mut model = Model::with_absences(absences(tables, observed));
        model.put_brokers(tables.balance(), tables.brokers(), &sizes, now_milliseconds);
        model.put_rules(outlook.is_some_and(|outlook| outlook.is_paused));
        for moving in tables.moves() {
            if let Some(partition) = tables.partition(moving.topic_id, moving.partition) {
                model.put_partition(&moving.topic, &partition, &sizes, false);
            }
        }
        Explainer { model, sizes, now_milliseconds }
    }

    /// One line, if a replica is lost or must leave its broker, and no reassignment is under way.
    pub(crate) fn reason(&mut self, topic: &str, partition: &PartitionRecord) -> Option<String> {
        if is_reassigning(partition) || !self.model.has_replica_to_replace(partition) {
            return None;
        }
        self.obstacle(topic, partition).or_else(|| Some(self.ask_deciders(topic, partition)?.summary()))
    }

    /// The lines for `conclave why`. There are none for a partition that nothing would move.
    pub(crate) fn lines(&mut self, topic: &str, partition: &PartitionRecord) -> Vec<String> {
        if is_reassigning(partition) || !(self.model.has_replica_to_replace(partition) || self.model.balances()) {
            return Vec::new();
        }
        match self.obstacle(topic, partition) {
            Some(obstacle) => vec![obstacle],
            // The first line tells replicas and leader, as the rest of the answer does.
            None => self.ask_deciders(topic, partition).iter().flat_map(ShardExplanation::lines).skip(1).collect(),
        }
    }

    fn ask_deciders(&mut self, topic: &str, partition: &PartitionRecord) -> Option<ShardExplanation> {
        let shard = self.model.put_partition(topic, partition, &self.sizes, false);
        self.model.planner.explain(shard, self.now_milliseconds)
    }

    /// The reason why the deciders are not asked for this partition.
    fn obstacle(&self, topic: &str, partition: &PartitionRecord) -> Option<String> {
        let balance = &self.model.balance;
        let is_drained = partition.replicas.iter().any(|&broker| balance.is_draining(broker));
        let needs_healing = !is_drained && self.model.has_replica_to_replace(partition);
        let sentence = if partition.leader == NO_LEADER {
            "No replica moves while the partition has no leader."
        } else if balance.settings.excludes(topic) {
            "No replica moves, because exclude_topics names the topic."
        } else if needs_healing && !balance.settings.heal {
            "Healing is off, so no replica is replaced. Use `conclave kafka balance set heal=on`, or `conclave kafka drain`."
        } else if balance.is_stopped {
            "No replica moves after `conclave kafka balance stop`."
        } else {
            let obstacle = self.model.healing_obstacle().filter(|_| needs_healing)?;
            return Some(format!("Healing waits, because {obstacle}."));
        };
        Some(sentence.to_owned())
    }
}

impl Waiting {
    pub(super) fn of(explainer: &mut Explainer, topic: &str, partition: &PartitionRecord) -> Option<Waiting> {
        let reason = explainer.reason(topic, partition)?;
        Some(Waiting { partition: format!("{topic}-{}", partition.partition_id), reason })
    }
}

/// The times from which the delays count. Without a balancer on this member, the decision log gives an estimate.
pub(super) fn absences(tables: Tables<'_>, observed: &Observed) -> BTreeMap<i32, u64> {
    if let Some(outlook) = &observed.outlook {
        return outlook.absent_since.clone();
    }
    let fenced = tables.brokers().into_iter().filter(|broker| broker.fenced);
    let fenced: BTreeMap<String, i32> =
        fenced.map(|broker| (broker_subject(broker.broker_id), broker.broker_id)).collect();
    if fenced.is_empty() {
        return BTreeMap::new();
    }
    let decisions = DECISIONS.newest(tables.0, usize::MAX, |decision| fenced.contains_key(decision.subject));
    let fencings = decisions.iter().filter(|decision| decision.action == FENCED);
    fencings.map(|decision| (fenced[&decision.subject], decision.unix_milliseconds)).collect()
}
