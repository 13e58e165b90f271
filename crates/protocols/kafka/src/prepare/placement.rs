//! Rack-aware replica placement (KIP-36) for new partitions. It counts no existing replicas: random starts spread the topics.
//!
//! The goals, most important first:
//!
//! 1. The first replica is on an unfenced broker, so the partition has a leader at once.
//! 2. The replicas of a partition are in as many racks as possible. Brokers without a rack count as one rack.
//! 3. Within a rack, fenced brokers get a replica only after all unfenced ones. Brokers that drain, shut down or
//!    have only cordoned directories get none.
//! 4. Brokers with a full disk get none, unless a partition needs them, or too few others would remain. See [`avoid_full`].
//! 5. Leaders and followers rotate over racks and brokers.
//!
//! The racks form a ring, and so do the brokers of each rack. A partition takes one broker from each rack in turn, and the next
//! partition begins one place further in each ring. With racks A (1, 2), B (3, 4) and C (5, 6), and all rings at their first place:
//!
//! | partition | 0 | 1 | 2 | 3 | 4 | 5 |
//! |---|---|---|---|---|---|---|
//! | replicas | 1, 3, 5 | 4, 6, 2 | 5, 1, 3 | 2, 4, 6 | 3, 5, 1 | 6, 2, 4 |
//!
//! After as many partitions as there are unfenced brokers, each rack is shuffled. Otherwise the same brokers would always share their
//! partitions, and the load of a failed broker would fall on few others.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::error::ResponseError;
use state::Work;

use super::cluster::{Cluster, is_cordoned};
use super::random::Random;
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
    unfenced: Ring,
    fenced: Ring,
}

/// The replicas of this number of new partitions.
pub(super) fn place(
    cluster: &Cluster<'_>,
    random: &mut Random,
    partitions: usize,
    replicas: usize,
) -> Result<Vec<Vec<i32>>, ApiError> {
    Work::add((cluster.brokers().len() + partitions * replicas.min(cluster.brokers().len())) as u64 / BROKERS_PER_COST);

    let mut racks: BTreeMap<Option<&str>, Rack> = BTreeMap::new();
    // A broker that stops gets nothing new. Once it has stopped, it is one of the fenced.
    let staying = cluster.brokers().values().filter(|broker| broker.fenced || !broker.in_controlled_shutdown);
    let (cordoned, open): (Vec<_>, Vec<_>) = staying.partition(|broker| is_cordoned(broker));
    let (draining, usable): (Vec<_>, Vec<_>) =
        open.into_iter().partition(|broker| cluster.is_draining(broker.broker_id));
    for broker in usable {
        let rack = racks.entry(broker.rack.as_deref()).or_default();
        let ring = if cluster.is_fenced(broker) { &mut rack.fenced } else { &mut rack.unfenced };
        ring.brokers.push(broker.broker_id);
    }
    let mut racks: Vec<Rack> = racks.into_values().collect();

    let unfenced = racks.iter().map(|rack| rack.unfenced.brokers.len()).sum::<usize>();
    let all = unfenced + racks.iter().map(|rack| rack.fenced.brokers.len()).sum::<usize>();
    let refused = |cause: String| {
        let message = format!("Unable to replicate the partition {replicas} time(s): {cause}");
        Err(ApiError::new(ResponseError::InvalidReplicationFactor, message))
    };
    if (unfenced == 0 || replicas > all)
        && let Some(first) = draining.first()
    {
        return refused(format!(
            "{} broker(s) are draining, and {all} other(s) remain, {unfenced} of them unfenced. Add a broker, or run \
             `conclave kafka undrain {}`.",
            draining.len(),
            first.broker_id
        ));
    }
    if (unfenced == 0 || replicas > all) && !cordoned.is_empty() {
        return refused(format!(
            "{} broker(s) have all their log directories cordoned, and {all} other(s) remain, {unfenced} of them unfenced.",
            cordoned.len()
        ));
    }
    if unfenced == 0 {
        return refused("All brokers are currently fenced.".to_owned());
    }
    if replicas > all {
        let cause = format!(
            "The target replication factor of {replicas} cannot be reached because only {all} broker(s) are registered."
        );
        return refused(cause);
    }

    avoid_full(&mut racks, cluster.full_brokers(), replicas);
    let unfenced = racks.iter().map(|rack| rack.unfenced.brokers.len()).sum::<usize>();
    for ring in racks.iter_mut().flat_map(|rack| [&mut rack.unfenced, &mut rack.fenced]) {
        ring.start = if ring.brokers.is_empty() { 0 } else { random.below(ring.brokers.len()) };
    }

    let first = random.below(racks.len());
    let mut placed = Vec::with_capacity(partitions);
    for partition in 0..partitions {
        if partition > 0 && partition % unfenced == 0 {
            for rack in &mut racks {
                rack.unfenced.shuffle(random);
                rack.fenced.shuffle(random);
            }
        }
        placed.push(place_one(&mut racks, first + partition, replicas));
    }
    Ok(placed)
}

/// Takes out the `full` brokers of each rack, all or none, so that those that are needed share the replicas.
///
/// At least half of a rack's brokers and half of the racks remain, or the rest would be filled next.
fn avoid_full(racks: &mut Vec<Rack>, full: &[i32], replicas: usize) {
    if full.is_empty() {
        return;
    }

    let full: BTreeSet<i32> = full.iter().copied().collect();
    let places = |limit: usize| racks.iter().map(|rack| rack.unfenced.brokers.len().min(limit)).sum::<usize>();
    // The fewest replicas of a partition that the fullest rack can have.
    let Some(limit) = (1..=replicas).find(|&limit| places(limit) >= replicas) else { return };

    let remaining = |rack: &Rack| {
        let all = rack.unfenced.brokers.len();
        let free = rack.unfenced.brokers.iter().filter(|broker| !full.contains(*broker)).count();
        let is_too_few = free < all.min(limit - 1) || (free > 0 && free * 2 < all);
        if is_too_few { all } else { free }
    };
    let counts: Vec<usize> = racks.iter().map(remaining).collect();
    let is_short = counts.iter().map(|&count| count.min(limit)).sum::<usize>() < replicas;
    let has_few_racks = counts.iter().filter(|&&count| count > 0).count() * 2 < places(1);

    for (rack, count) in racks.iter_mut().zip(counts) {
        let is_needed = (is_short && count < limit) || (has_few_racks && count == 0);
        if count < rack.unfenced.brokers.len() && !is_needed {
            rack.unfenced.brokers.retain(|broker| !full.contains(broker));
            // A fenced broker must not get the turns of a full one.
            rack.fenced.brokers.clear();
        }
    }
    racks.retain(|rack| !rack.unfenced.brokers.is_empty() || !rack.fenced.brokers.is_empty());
}

/// The replicas of one partition; the rings then stand at the next one. There are enough brokers, and one of them is unfenced.
fn place_one(racks: &mut [Rack], first: usize, replicas: usize) -> Vec<i32> {
    let count = racks.len();
    let mut turns = (first..).map(|turn| turn % count);
    let leader = turns.find_map(|rack| Some((rack, racks[rack].unfenced.next()?)));
    let (leading_rack, leader) = leader.expect("a broker is unfenced");
    let mut brokers = vec![leader];
    let mut turns = (leading_rack + 1..).map(|turn| turn % count);
    while brokers.len() < replicas {
        let rack = &mut racks[turns.next().expect("turns never end")];
        brokers.extend(rack.unfenced.next().or_else(|| rack.fenced.next()));
    }
    for rack in racks {
        rack.unfenced.next_partition();
        rack.fenced.next_partition();
    }
    brokers
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rack(unfenced: &[i32], fenced: &[i32]) -> Rack {
        let ring = |brokers: &[i32]| Ring { brokers: brokers.to_vec(), ..Ring::default() };
        Rack { unfenced: ring(unfenced), fenced: ring(fenced) }
    }

    #[test]
    fn replicas_rotate_over_racks_and_brokers_as_the_example_shows() {
        let mut racks = [rack(&[1, 2], &[]), rack(&[3, 4], &[]), rack(&[5, 6], &[])];
        let placed: Vec<_> = (0..6).map(|partition| place_one(&mut racks, partition, 3)).collect();
        assert_eq!(placed, [[1, 3, 5], [4, 6, 2], [5, 1, 3], [2, 4, 6], [3, 5, 1], [6, 2, 4]]);
    }

    #[test]
    fn full_brokers_are_avoided_unless_a_rack_or_the_replication_factor_needs_them() {
        let left = |mut racks: Vec<Rack>, full: &[i32], replicas| {
            avoid_full(&mut racks, full, replicas);
            racks.into_iter().flat_map(|rack| [rack.unfenced.brokers, rack.fenced.brokers].concat()).collect::<Vec<_>>()
        };
        let three = || vec![rack(&[1, 2], &[]), rack(&[3, 4], &[]), rack(&[5], &[6])];
        assert_eq!(left(three(), &[2, 5], 3), [1, 3, 4, 5, 6]);
        assert_eq!(left(three(), &[1, 2, 5], 2), [1, 2, 3, 4, 5, 6]);
        assert_eq!(left(three(), &[5], 4), [1, 2, 3, 4, 5, 6]);
        assert_eq!(left(three(), &[5, 9], 2), [1, 2, 3, 4]);
        assert_eq!(left(vec![rack(&[1, 2, 3], &[])], &[3, 2, 1], 2), [1, 2, 3]);
        let thirty: Vec<i32> = (1..=30).collect();
        for (full, first) in [(30, 0), (27, 0), (16, 0), (15, 15), (1, 1)] {
            let own_racks = thirty.iter().map(|&broker| rack(&[broker], &[])).collect();
            assert_eq!(left(vec![rack(&thirty, &[])], &thirty[..full], 3), thirty[first..]);
            assert_eq!(left(own_racks, &thirty[..full], 3), thirty[first..]);
        }
        assert_eq!(left(vec![rack(&[1], &[2])], &[1], 2), [1, 2]);
    }

    #[test]
    fn a_fenced_broker_never_leads_and_follows_only_for_its_rack() {
        let mut racks = [rack(&[], &[1]), rack(&[2, 3], &[4])];
        let placed: Vec<_> = (0..2).map(|partition| place_one(&mut racks, partition, 3)).collect();
        assert_eq!(placed, [[2, 1, 3], [3, 1, 2]]);
    }
}
