//! Brokers as the engine's nodes, and the rules that follow from them: which racks count, and each broker's share and room.
//!
//! A *former* broker is fenced and has no replica. Kafka keeps it registered, and it counts in no rule.

use std::collections::{BTreeMap, BTreeSet};

use placement::{Node, NodeState, Rebalance, Rules};

use super::model::{Broker, Model};
use super::sizes::Sizes;
use crate::prepare::is_cordoned;
use crate::records::RegisterBrokerRecord;

/// The weight of the broker with the smallest disks.
const SMALLEST_WEIGHT: u128 = 10;

const LARGEST_WEIGHT: u32 = 10_000;

const NO_RACK: &str = "it has no broker.rack, and other brokers have one";

const CORDONED: &str = "all its log directories are cordoned";

/// The brokers without a rack, if others have one.
pub(crate) fn brokers_without_rack<'b>(brokers: impl Iterator<Item = &'b RegisterBrokerRecord>) -> BTreeSet<i32> {
    let (without, with): (Vec<_>, Vec<_>) = brokers.partition(|broker| rack_of(broker).is_empty());
    if with.is_empty() {
        return BTreeSet::new();
    }
    without.iter().map(|broker| broker.broker_id).collect()
}

/// Those of them that take no replica: all, if they are a minority. Otherwise they count as one rack, or the others would get every repair.
pub(super) fn refused_for_rack<'b>(brokers: impl Iterator<Item = &'b RegisterBrokerRecord>) -> BTreeSet<i32> {
    let brokers: Vec<_> = brokers.collect();
    let without = brokers_without_rack(brokers.iter().copied());
    if without.len() * 2 < brokers.len() { without } else { BTreeSet::new() }
}

fn rack_of(broker: &RegisterBrokerRecord) -> &str {
    broker.rack.as_deref().unwrap_or_default()
}

/// The smallest capacity of each class, sorted. A class reaches 10 % further, because topics are evened only among equal weights.
fn classes(capacities: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut classes: Vec<u64> = capacities.collect();
    classes.sort_unstable();
    classes.dedup_by(|next, first| *next - *first <= *first / 10);
    classes
}

/// A broker of unknown capacity is in the middle class. No capacity is 0.
fn weight(capacity: Option<u64>, classes: &[u64]) -> u32 {
    let Some(smallest) = classes.first().copied().map(u128::from) else { return 1 };
    let place =
        capacity.map_or(classes.len() / 2, |own| classes.partition_point(|&first| first <= own).saturating_sub(1));
    let weight = (u128::from(classes[place]) * SMALLEST_WEIGHT + smallest / 2) / smallest;
    u32::try_from(weight).unwrap_or(u32::MAX).min(LARGEST_WEIGHT)
}

impl Model {
    /// Gives the engine all brokers. Call it after the partitions are put, because a node depends on its replicas.
    pub(super) fn put_nodes(&mut self, sizes: &Sizes) {
        self.without_rack = refused_for_rack(self.staying());
        let classes = classes(self.staying().filter_map(|record| sizes.capacity(record.broker_id)));
        let mut uncounted: BTreeMap<i32, u64> = BTreeMap::new();
        for copy in self.uncounted.values().flatten() {
            let sum = uncounted.entry(copy.broker).or_default();
            *sum = sum.saturating_add(copy.bytes);
        }

        let node = |(&id, broker): (&i32, &Broker)| {
            let mut node = Node {
                weight: weight(sizes.capacity(id), &classes),
                disk: sizes.disk(id, self.balance.settings.disk_low_percent),
                uncounted_bytes: uncounted.get(&id).copied().unwrap_or(0),
                refusal: self.refusal(id, sizes).map(str::to_owned),
                ..self.plain_node(id, broker.record.as_ref())
            };
            if self.is_former(id) {
                // No delay runs for it, and no advice names its rack.
                node.state = NodeState::Absent { since_milliseconds: 0 };
                node.zone = String::new();
            }
            node
        };

        for node in self.brokers.iter().map(node).collect::<Vec<_>>() {
            self.planner.put_node(node);
        }
    }

    /// The part of a node that depends on no other broker and no partition.
    pub(super) fn plain_node(&self, id: i32, record: Option<&RegisterBrokerRecord>) -> Node {
        let state = match self.absent_since.get(&id) {
            // The drain of a dead broker replaces its replicas at once, and without `heal`.
            _ if self.balance.is_draining(id) => NodeState::Draining,
            Some(&since_milliseconds) => NodeState::Absent { since_milliseconds },
            None => NodeState::Live,
        };
        Node { state, ..Node::new(&id.to_string(), record.map(rack_of).unwrap_or_default()) }
    }

    fn refusal(&self, id: i32, sizes: &Sizes) -> Option<&'static str> {
        let broker = &self.brokers[&id];
        match () {
            () if broker.is_absent() => None,
            () if broker.record.as_ref().is_some_and(is_cordoned) => Some(CORDONED),
            () if broker.is_stopping() => Some("it is in controlled shutdown"),
            () if sizes.is_outdated(id, self.now_milliseconds) => {
                Some("it has not answered DescribeLogDirs in the last 2 minutes")
            }
            () => self.without_rack.contains(&id).then_some(NO_RACK),
        }
    }

    /// Whether a finished copy lies in an unknown one of several directories. The next answer may show more room.
    pub(super) fn awaits_sizes(&self, sizes: &Sizes) -> bool {
        self.uncounted.values().flatten().any(|copy| copy.is_finished && sizes.has_several_volumes(copy.broker))
    }

    /// Gives the engine the rules that follow from orders and brokers. With `is_paused`, nothing moves for balance.
    pub(super) fn put_rules(&mut self, is_paused: bool) {
        let settings = &self.balance.settings;
        let balances_all = self.balances_all();
        let counted = self.staying().filter(|record| !self.without_rack.contains(&record.broker_id));
        let racks: BTreeSet<&str> = counted.map(rack_of).collect();
        let heals = settings.heal && self.healing_obstacle().is_none();
        let filled = self.balance.filling.iter().map(i32::to_string);

        let rules = Rules {
            forced_zones: racks.into_iter().map(str::to_owned).collect(),
            disk_low_percent: settings.disk_low_percent,
            disk_high_percent: settings.disk_high_percent,
            rebalance: if self.balances() && !is_paused { Rebalance::All } else { Rebalance::None },
            recoveries_per_node: settings.moves_per_broker,
            concurrent_moves: settings.concurrent_moves,
            concurrent_repairs: Some(settings.concurrent_moves),
            concurrent_hand_overs: u32::MAX,
            delay_milliseconds: heals.then(|| u64::try_from(settings.heal_delay.as_millis()).unwrap_or(u64::MAX)),
            threshold_percent: settings.threshold_percent,
            counts_all_moves: true,
            balance_targets: (!balances_all).then(|| filled.collect()),
            corrects_violations: balances_all,
            node_word: "broker",
            zone_word: "rack",
            ..Rules::default()
        };

        if *self.planner.rules() != rules {
            self.planner.set_rules(rules);
        }
    }

    /// Why healing must wait: the loss of many brokers is more likely a fault of the network, and the rest could not take their data.
    pub(super) fn healing_obstacle(&self) -> Option<String> {
        let fenced = self.staying().filter(|record| record.fenced).count();
        let all = self.staying().count();
        (fenced * 3 > all).then(|| format!("{fenced} of {all} brokers are fenced, which is more than a third"))
    }

    /// Why moves for balance must wait. A plan without one of the brokers would be undone when it is back.
    pub(super) fn balance_obstacle(&self) -> Option<String> {
        let mut staying = self.brokers.iter().filter(|(id, _)| !self.balance.is_draining(**id));
        staying.find_map(|(id, broker)| match &self.planner.node(broker.node).refusal {
            // These two refusals last until an operator acts, so the other brokers are balanced meanwhile.
            Some(refusal) if refusal != NO_RACK && refusal != CORDONED => {
                Some(format!("broker {id} takes no replica: {refusal}"))
            }
            None if broker.is_absent() && self.replicas_of(*id) > 0 => {
                Some(format!("broker {id} has replicas, and does not run"))
            }
            _ => None,
        })
    }

    fn is_former(&self, id: i32) -> bool {
        self.brokers[&id].is_absent() && self.replicas_of(id) == 0 && !self.holders.contains(&id)
    }

    /// The registered brokers that neither drain nor are former ones.
    fn staying(&self) -> impl Iterator<Item = &RegisterBrokerRecord> {
        let registered = self.brokers.values().filter_map(|broker| broker.record.as_ref());
        registered.filter(|record| !self.balance.is_draining(record.broker_id) && !self.is_former(record.broker_id))
    }
}
