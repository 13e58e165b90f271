//! Positions of the other members in the metadata log, for DescribeQuorum. Members acknowledge entries of all protocols, so the
//! active controller translates these into offsets.

use std::time::Instant;

use super::shared::Shared;

/// The committed entry and the end of the metadata log at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    commit: u64,
    pub(super) end_offset: i64,
    pub(super) time: Instant,
}

/// The last known progress of one member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Follower {
    pub(super) reached: Option<Position>,
    pub(super) last_fetch: Option<Instant>,
    /// Under steady writes a healthy follower may never hold the newest entry, so it is also measured against this earlier one.
    awaited: Option<Position>,
    matched: u64,
}

impl Follower {
    fn note(&mut self, matched: u64, present: Position) {
        let awaited = *self.awaited.get_or_insert(present);
        let reached = [present, awaited].into_iter().find(|position| matched >= position.commit);
        if reached.is_some() {
            self.reached = reached;
            self.awaited = Some(present);
        }
        if reached.is_some() || matched > self.matched {
            self.last_fetch = Some(present.time);
        }
        self.matched = matched;
    }
}

/// Notes the progress of the connected members. The others keep their last values.
pub(super) fn note_followers(shared: &Shared) {
    let Some(quorum) = shared.quorum() else { return };
    let status = shared.member.status();
    let present = Position { commit: status.commit, end_offset: quorum.end_offset, time: Instant::now() };
    let mut followers = shared.followers();
    followers.retain(|id, _| quorum.voters.iter().any(|voter| voter.id == *id));
    for member in status.members.iter().filter(|member| member.connected) {
        if let Some(matched) = member.matched {
            followers.entry(shared.controller_id(member.id)).or_default().note(matched, present);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_follower_that_lacks_the_newest_entry_keeps_its_offset_and_times() {
        let start = Instant::now();
        let at = |commit| Position { commit, end_offset: 7, time: start + Duration::from_secs(commit) };
        let mut follower = Follower::default();
        // It is one entry behind, stands still, and catches up.
        for (matched, commit, reached, fetched) in
            [(10, 10, 10, 10), (19, 20, 10, 20), (29, 30, 20, 30), (29, 40, 20, 30), (50, 50, 50, 50)]
        {
            follower.note(matched, at(commit));
            assert_eq!(follower.reached, Some(at(reached)));
            assert_eq!(follower.last_fetch, Some(at(fetched).time));
        }
    }
}
