//! Finds the processes that only other members reach, and the member that should lead instead. A plain value without a clock.
//!
//! Invariant: **the leadership moves only to a member with fewer known blind spots**, counted over all protocols. So it comes to rest,
//! also if no member reaches everything.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use node::NodeId;

/// The most processes of one protocol that are probed in a round. Further ones take turns.
const SUBJECTS_MAX: usize = 16;
/// A process is a blind spot after this many rounds in a row. In a single one, it may just have started.
const ROUNDS: u32 = 3;

/// Another member has reached a process that this member has not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub(super) member: NodeId,
    /// The number of that member's own blind spots. `None`: it cannot take the leadership.
    pub(super) blind_spots: Option<u8>,
}

/// The blind spots of one protocol on this member.
#[derive(Default)]
pub(super) struct BlindSpots {
    /// The processes of the last round that had sightings, each with the number of such rounds in a row.
    missed: BTreeMap<String, (u32, Vec<Sighting>)>,
    turn: usize,
}

impl BlindSpots {
    /// The processes for a leader's next round.
    pub(super) fn choose(&mut self, unreached: Vec<String>) -> Vec<String> {
        let (mut chosen, mut rest): (Vec<_>, Vec<_>) =
            unreached.into_iter().partition(|subject| self.missed.contains_key(subject));
        self.turn %= rest.len().max(1);
        rest.rotate_left(self.turn);
        self.turn += SUBJECTS_MAX.saturating_sub(chosen.len());
        chosen.append(&mut rest);
        chosen.truncate(SUBJECTS_MAX);
        chosen
    }

    /// Takes the results of a round.
    pub(super) fn note(&mut self, round: Vec<(String, Vec<Sighting>)>) {
        let before = std::mem::take(&mut self.missed);
        for (subject, sightings) in round.into_iter().filter(|(_, sightings)| !sightings.is_empty()) {
            let rounds = before.get(&subject).map_or(1, |(rounds, _)| rounds.saturating_add(1));
            self.missed.insert(subject, (rounds, sightings));
        }
    }

    pub(super) fn subjects(&self) -> Vec<String> {
        self.lasting().map(|(subject, _)| subject.clone()).collect()
    }

    /// The member that reaches most of them, among those with fewer than `own` blind spots, and one process that it reaches.
    pub(super) fn successor(&self, own: u8) -> Option<(NodeId, &str)> {
        let mut candidates = BTreeMap::new();
        for (subject, sightings) in self.lasting() {
            for sighting in sightings {
                if let Some(theirs) = sighting.blind_spots.filter(|theirs| *theirs < own) {
                    candidates.entry(sighting.member).or_insert((0, Reverse(theirs), subject.as_str())).0 += 1;
                }
            }
        }
        candidates.into_iter().max_by_key(|(_, rank)| *rank).map(|(member, (.., subject))| (member, subject))
    }

    fn lasting(&self) -> impl Iterator<Item = (&String, &Vec<Sighting>)> {
        let lasting = self.missed.iter().filter(|(_, (rounds, _))| *rounds >= ROUNDS);
        lasting.map(|(subject, (_, sightings))| (subject, sightings))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(subject: &str, by: &[(u64, Option<u8>)]) -> (String, Vec<Sighting>) {
        (subject.to_owned(), by.iter().map(|&(id, blind_spots)| Sighting { member: NodeId(id), blind_spots }).collect())
    }

    #[test]
    fn a_blind_spot_needs_rounds_in_a_row_and_a_dead_process_is_none() {
        let mut spots = BlindSpots::default();
        for is_seen in [true, true, false, true, true, true] {
            assert_eq!(spots.successor(1), None);
            spots.note(vec![seen("a", if is_seen { &[(2, Some(0))] } else { &[] }), seen("dead", &[])]);
        }
        assert_eq!(spots.subjects(), ["a"]);
        assert_eq!(spots.successor(1), Some((NodeId(2), "a")));
    }

    #[test]
    fn the_leadership_moves_only_to_a_member_with_fewer_blind_spots() {
        let mut spots = BlindSpots::default();
        for _ in 0..ROUNDS {
            spots
                .note(vec![seen("a", &[(2, Some(3)), (4, None)]), seen("b", &[(2, Some(3)), (3, Some(2)), (4, None)])]);
        }
        assert_eq!([2, 3, 4].map(|own| spots.successor(own)), [None, Some((NodeId(3), "b")), Some((NodeId(2), "a"))]);
    }

    #[test]
    fn many_dead_processes_hide_no_blind_spot() {
        let mut spots = BlindSpots::default();
        for _ in 0..10 {
            let chosen = spots.choose((0..100).map(|number| format!("p{number}")).collect());
            assert_eq!(chosen.len(), SUBJECTS_MAX);
            spots.note(chosen.iter().map(|name| seen(name, if name == "p99" { &[(2, None)] } else { &[] })).collect());
        }
        assert_eq!(spots.subjects(), ["p99"]);
    }
}
