//! Automatic joining: the request, the leader's responses, and the order of removals when an ensemble shrinks.
//!
//! These requests do not use the peer connections. A *drill* is a cluster that `recover-majority` has created although
//! the original cluster still has a quorum. [`crate::numbering`] explains IDs and numbers.

use std::fmt::{self, Display, Formatter};

use crate::MemberAddress;

/// The request of a member with an empty data folder. The member repeats it until it has data. Each request takes at
/// most one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The ensemble's name.
    pub ensemble: String,
    /// The joining member, with its current number. The request never removes a member with a higher number.
    pub member: MemberAddress,
    /// A peer knows that number with another data folder.
    pub is_refused: bool,
}

/// The answer to a [`JoinRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinAnswer {
    /// The leader has begun to add the member.
    Adding,
    /// The leader has begun to remove the previous member with this ID.
    Replacing,
    /// The leader has changed nothing, for this reason.
    Waiting(String),
    /// The member that was asked does not lead. It may know the leader.
    NotLeader(Option<MemberAddress>),
}

impl Display for JoinAnswer {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            JoinAnswer::Adding => out.write_str("the leader adds this member"),
            JoinAnswer::Replacing => out.write_str("the leader removes the previous member with this ID"),
            JoinAnswer::Waiting(reason) => out.write_str(reason),
            JoinAnswer::NotLeader(Some(leader)) => write!(out, "the leader is {}", leader.name),
            JoinAnswer::NotLeader(None) => out.write_str("no leader"),
        }
    }
}

/// The reason to postpone joining, if the listed members belong to several clusters. `listed` pairs each member with
/// its cluster's ID.
///
/// One of the clusters may be a drill. A member that joined it would acknowledge writes at an address of production.
#[must_use]
pub fn cluster_mismatch(listed: &[(String, String)]) -> Option<String> {
    let (one, id) = listed.first()?;
    let (other, other_id) = listed.iter().find(|(_, other)| other != id)?;
    Some(format!(
        "the listed members belong to different clusters: {one} to {id}, and {other} to {other_id}. Stop the members of the wrong \
         cluster, or remove them from [[members]]"
    ))
}

/// The reason why a cluster from `recover-majority` adds no member automatically. `is_drill` is set if the old cluster
/// had a quorum at the recovery. `rivals` are the members of the old cluster that have a quorum now.
#[must_use]
pub fn drill_refusal(is_drill: bool, rivals: &[String]) -> Option<String> {
    let reason = match rivals.first() {
        Some(name) => format!("has a quorum on {name}"),
        None if is_drill => "had a quorum at the recovery".to_owned(),
        None => return None,
    };
    Some(format!(
        "this cluster is a drill: the cluster that it has left {reason}. It adds no member by itself: use `conclave member add`"
    ))
}

/// A voter, or a learner that awaits promotion, as input for [`next_removal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat {
    /// The member's ID.
    pub id: u64,
    /// Whether the member is already a voter.
    pub is_voter: bool,
    /// Whether the member is reachable.
    pub is_connected: bool,
    /// Whether the member is the leader.
    pub is_leader: bool,
}

/// The ID of the member to remove next, until no ID is above `size`. Dead members go first, which keeps the quorum. The
/// leader goes last, which takes one election.
///
/// # Errors
/// No voter would stay, or fewer than `size` members.
pub fn next_removal(seats: &[Seat], size: u64) -> Result<Option<u64>, String> {
    if !seats.iter().any(|seat| seat.is_voter && seat.id <= size) {
        return Err(format!("no voter has an ID of at most {size}: the cluster would have no member left"));
    }
    let above = seats.iter().filter(|seat| seat.id > size);
    let staying = seats.len() - above.clone().count();
    if staying < seats.len() && (staying as u64) < size {
        return Err(format!(
            "the cluster would shrink to {staying} instead of {size}, because its IDs have gaps: use `conclave member remove`"
        ));
    }
    Ok(above.max_by_key(|seat| (!seat.is_voter, !seat.is_connected, !seat.is_leader, seat.id)).map(|seat| seat.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shrinking_ensemble_removes_dead_members_first_and_its_leader_last() {
        let seat = |id| Seat { id, is_voter: id != 1, is_connected: id != 4, is_leader: id == 6 };
        let mut seats: Vec<Seat> = (1..=6).map(seat).collect();
        assert!(next_removal(&seats, 1).is_err(), "only a learner would stay");
        let mut removed = Vec::new();
        while let Some(id) = next_removal(&seats, 2).expect("a voter stays") {
            seats.retain(|seat| seat.id != id);
            removed.push(id);
        }
        assert_eq!(removed, [4, 5, 3, 6]);
    }

    #[test]
    fn an_ensemble_never_shrinks_below_the_size() {
        let seats = [1, 4, 5].map(|id| Seat { id, is_voter: true, is_connected: true, is_leader: id == 1 });
        assert!(next_removal(&seats, 3).is_err_and(|reason| reason.contains("shrink to 1 instead of 3")));
        assert_eq!(next_removal(&seats, 5), Ok(None));
    }
}
