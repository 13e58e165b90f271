//! Rack-aware replica placement (KIP-36) for new partitions.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use state::Work;

use super::Random;
use super::cluster::Cluster;
use crate::error::ApiError;

/// Brokers that are sorted or placed in the time of reading a row.
const BROKERS_PER_COST: u64 = 4;

/// Brokers that take replicas in turn.
#[derive(Default)]
struct Ring {
    brokers: Vec<i32>,
    /// Where the present partition begins.
    start: usize,
    /// How many were taken for the present partition.
    taken: usize,
}

impl Ring {
    fn next(&mut self) -> Option<i32> {
        let place = (self.start + self.taken).checked_rem(self.brokers.len())?;
        if self.taken == self.brokers.len() {
            return None;
        }
        self.taken += 1;
        Some(self.brokers[place])
    }

    fn next_partition(&mut self) {
        self.start = (self.start + 1).checked_rem(self.brokers.len()).unwrap_or_default();
        self.taken = 0;
    }

    fn shuffle(&mut self, random: &mut Random) {
        for place in (1..self.brokers.len()).rev() {
            self.brokers.swap(place, random.below(place + 1));
        }
    }
}

#[derive(Default)]
struct Rack {
    living: Ring,
    fenced: Ring,
}

/// The replicas of so many new partitions. The first replica of each lives, so it can lead. Racks take replicas in turn.
pub(super) fn place(
    cluster: &Cluster<'_>,
    random: &mut Random,
    partitions: usize,
    replicas: usize,
) -> Result<Vec<Vec<i32>>, ApiError> {
    Work::add((cluster.brokers().len() + partitions * replicas.min(cluster.brokers().len())) as u64 / BROKERS_PER_COST);
    let mut racks: BTreeMap<Option<&str>, Rack> = BTreeMap::new();
    // A broker that stops gets nothing new. Once it has stopped, it is one of the fenced.
    for broker in cluster.brokers().values().filter(|broker| broker.fenced || !broker.in_controlled_shutdown) {
        let rack = racks.entry(broker.rack.as_deref()).or_default();
        let ring = if cluster.is_fenced(broker) { &mut rack.fenced } else { &mut rack.living };
        ring.brokers.push(broker.broker_id);
    }
    let mut racks: Vec<Rack> = racks.into_values().collect();
    let living = racks.iter().map(|rack| rack.living.brokers.len()).sum::<usize>();
    let all = living + racks.iter().map(|rack| rack.fenced.brokers.len()).sum::<usize>();
    let refused = |cause: String| {
        let message = format!("Unable to replicate the partition {replicas} time(s): {cause}");
        Err(ApiError::new(ResponseError::InvalidReplicationFactor, message))
    };
    if living == 0 {
        return refused("All brokers are currently fenced.".to_owned());
    }
    if replicas > all {
        let cause = format!(
            "The target replication factor of {replicas} cannot be reached because only {all} broker(s) are registered."
        );
        return refused(cause);
    }
    for ring in racks.iter_mut().flat_map(|rack| [&mut rack.living, &mut rack.fenced]) {
        ring.start = if ring.brokers.is_empty() { 0 } else { random.below(ring.brokers.len()) };
    }
    let first = random.below(racks.len());
    let mut placed = Vec::with_capacity(partitions);
    for partition in 0..partitions {
        // Once each broker had its turn as a leader, another order spreads the followers of the next ones.
        if partition > 0 && partition % living == 0 {
            for rack in &mut racks {
                rack.living.shuffle(random);
                rack.fenced.shuffle(random);
            }
        }
        placed.push(place_one(&mut racks, first + partition, replicas));
        for rack in &mut racks {
            rack.living.next_partition();
            rack.fenced.next_partition();
        }
    }
    Ok(placed)
}

/// The replicas of one partition. There are enough brokers, and one of them lives.
fn place_one(racks: &mut [Rack], first: usize, replicas: usize) -> Vec<i32> {
    let count = racks.len();
    let mut turns = (first..).map(|turn| turn % count);
    let leader = turns.find_map(|rack| Some((rack, racks[rack].living.next()?)));
    let (leading_rack, leader) = leader.expect("a broker lives");
    let mut brokers = vec![leader];
    let mut turns = (leading_rack + 1..).map(|turn| turn % count);
    while brokers.len() < replicas {
        let rack = &mut racks[turns.next().expect("turns never end")];
        brokers.extend(rack.living.next().or_else(|| rack.fenced.next()));
    }
    brokers
}
