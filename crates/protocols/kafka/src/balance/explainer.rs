//! The deciders' answers for single partitions, for `conclave why`, the status and the console. Makes no plan. It reads all
//! partitions only if balancing is on and no balancer of this member has ended a round.

use std::collections::BTreeMap;
use std::sync::Arc;

use placement::{Answer, Decider, ShardExplanation};

use super::Observed;
use super::balancer::is_needed;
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
        model.put_brokers(tables.balance(), tables.brokers(), now_milliseconds);
        if let Some(outlook) = &outlook {
            model.put_background(&outlook.background, tables, &sizes);
        } else if is_needed(tables) {
            model.scan_background(tables, &sizes);
        }
        model.put_nodes(&sizes);
        model.put_rules(outlook.is_some_and(|outlook| outlook.is_paused));
        Explainer { model, sizes, now_milliseconds }
    }

    /// One line, if a replica is lost or must leave its broker, and no reassignment is under way.
    pub(crate) fn reason(&mut self, topic: &str, partition: &PartitionRecord) -> Option<String> {
        if is_reassigning(partition) || !self.model.has_replica_to_replace(partition) {
            return None;
        }
        self.obstacle(topic, partition).or_else(|| Some(summary(self.ask_deciders(topic, partition)?)))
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
        } else if self.model.awaits_size(topic, partition, &self.sizes) {
            if partition.isr.iter().all(|id| self.sizes.errors.contains_key(id) || !self.sizes.answers.contains_key(id))
            {
                "No replica moves while the size is unknown: no broker in sync has answered DescribeLogDirs. \
                 Correct the error in `conclave kafka balance status`, or use kafka-reassign-partitions."
            } else {
                "No replica moves while the size is unknown: the last answers to DescribeLogDirs lack the partition. \
                 Wait for the next answer, or use kafka-reassign-partitions."
            }
        } else if needs_healing {
            let obstacle = self.model.healing_obstacle()?;
            return Some(format!("Healing waits, because {obstacle}."));
        } else {
            return None;
        };
        Some(sentence.to_owned())
    }
}

/// The engine's line, and the reason of a broker that the racks allow and that refuses the replica.
fn summary(mut explanation: ShardExplanation) -> String {
    // The line names the first limit. That of the cluster also holds back the idle brokers.
    explanation.groups.sort_by_key(|group| group.decider != Decider::ConcurrentRebalance.name());
    for group in explanation.groups.iter_mut().filter(|group| group.decider == Decider::Throttling.name()) {
        group.reason += " (moves_per_broker)";
    }
    let is_refused = explanation.needs_node && explanation.groups.iter().all(|group| group.answer == Answer::No);
    let own = [Decider::NodeRefusal, Decider::DiskThreshold].map(Decider::name);
    let group = explanation.groups.iter().find(|group| is_refused && own.contains(&group.decider));
    let reason = group.map(|group| format!(" Broker {}: {}.", group.nodes[0], group.reason));
    explanation.summary() + &reason.unwrap_or_default()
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
