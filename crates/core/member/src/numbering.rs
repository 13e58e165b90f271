//! A member's *ID*, which operators use, and its *number*, which Raft uses.
//!
//! Invariant: **a number belongs to one data folder for ever.** IDs are reused, because operators and StatefulSets
//! derive them from a machine's name. The ensemble gives each new member a number above all earlier numbers. So Raft
//! sees two different members, and no vote or acknowledgement of the old folder counts for the new one.
//!
//! The lower 16 bits of a number are the ID. For example, the replacement of member 3 gets the number `0x1_0003`. The
//! first member with an ID has that ID as its number, unless a higher number was assigned before.
//!
//! A member with an empty data folder starts with its ID as its number. It learns its real number from the first
//! handshake of a peer, stores it, and restarts. A joining member adopts another ID in the same way, if the ensemble
//! has added its address under that ID.

use crate::NodeId;

/// The highest id that a configuration can give.
pub const ID_MAX: u64 = 0xffff;

/// The ID of the member with this number.
#[must_use]
pub fn id_of(member: NodeId) -> u64 {
    member.0 & ID_MAX
}

/// The number of a new member with this id, where numbers up to `last` were given before.
pub fn next_number(id: u64, last: u64) -> NodeId {
    let same_round = (last & !ID_MAX) | id;
    NodeId(if same_round > last { same_round } else { same_round.saturating_add(ID_MAX + 1) })
}

/// The lowest number above `last` whose ID is free. `last` is the highest number that was ever assigned.
pub fn next_free(last: u64, is_taken: impl Fn(u64) -> bool) -> NodeId {
    let free = |number: &u64| number & ID_MAX != 0 && !is_taken(number & ID_MAX);
    // An ensemble has far fewer members than there are ids.
    NodeId((last.saturating_add(1)..=u64::MAX).find(free).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_is_higher_than_those_before_and_ends_with_the_id() {
        let mut last = 5;
        for (id, number) in [(6, 6), (3, 0x1_0003), (3, 0x2_0003), (4, 0x2_0004), (65_535, 0x2_ffff), (1, 0x3_0001)] {
            let next = next_number(id, last);
            assert_eq!((next, id_of(next)), (NodeId(number), id));
            last = next.0;
        }
        assert_eq!(next_free(5, |id| id == 6), NodeId(7));
        assert_eq!(next_free(0xffff, |id| id == 1), NodeId(0x1_0002), "0 is no id");
    }
}
