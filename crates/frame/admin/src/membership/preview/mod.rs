//! Dry run of a change of members: the quorum before and after it, or its refusal.
//!
//! The rules of the list are the leader's own code. The health of the members is an estimate from a status, so the leader may still refuse.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use node::{Failure, Handle, MemberEntry, Members, MembershipChange, NodeId, Reason, Refused};

use super::members::{Request, carry_out, report};
use crate::{Admin, Failed, MembersReport, Order, Report};

/// A member that lacks more entries counts as behind. Under load, a healthy one lacks those that are on their way.
const LAG_ENTRIES_MAX: u64 = 1_000;

/// The state of one member, as a status tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It is connected, and not known to be behind.
    CaughtUp,
    /// It has caught up, but its disk is full. It stops acknowledging entries once its reserve is used up.
    DiskFull,
    /// It is connected, but lacks this number of committed entries.
    Behind(u64),
    /// It is not connected, or the status does not list it.
    Disconnected,
}

impl Progress {
    /// The state of the member with this name. Only the status of a leader tells how far a member is behind.
    #[must_use]
    pub fn of(status: &Report, name: &str) -> Progress {
        let Some(member) = status.members.iter().find(|member| member.name == name && member.connected) else {
            return Progress::Disconnected;
        };
        match member.matched.map(|matched| (matched, status.commit.saturating_sub(matched))) {
            Some((matched, lag)) if matched == 0 || lag > LAG_ENTRIES_MAX || status.is_stalled(name) => {
                Progress::Behind(lag)
            }
            _ if member.disk_full => Progress::DiskFull,
            _ => Progress::CaughtUp,
        }
    }

    /// The leader's rules for a change ask only this: they do not look at disks.
    fn has_caught_up(self) -> bool {
        matches!(self, Progress::CaughtUp | Progress::DiskFull)
    }
}

/// The voters at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Their names and states.
    pub voters: Vec<(String, Progress)>,
}

impl Quorum {
    /// The voters with these names.
    pub fn of<'a>(names: impl IntoIterator<Item = &'a str>, status: &Report) -> Quorum {
        Quorum { voters: names.into_iter().map(|name| (name.to_owned(), Progress::of(status, name))).collect() }
    }

    /// The voters that a write needs.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// The voters that are connected and caught up, and have room on their disks.
    #[must_use]
    pub fn healthy(&self) -> usize {
        self.count(|progress| progress == Progress::CaughtUp)
    }

    /// Whether too few voters are connected for an election.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        !self.voters.is_empty() && self.count(|progress| progress != Progress::Disconnected) < self.majority()
    }

    fn count(&self, counts: fn(Progress) -> bool) -> usize {
        self.voters.iter().filter(|(_, progress)| counts(*progress)).count()
    }

    /// The failures that it tolerates while all voters are healthy.
    #[must_use]
    pub fn tolerated(&self) -> usize {
        self.voters.len().saturating_sub(self.majority())
    }

    /// The further failures that it tolerates now. `None`: too few voters are healthy.
    #[must_use]
    pub fn margin(&self) -> Option<usize> {
        self.healthy().checked_sub(self.majority())
    }
}

/// The effects of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preview {
    /// Names the members that the preview is based on, for [`Admin::order_previewed`].
    pub stamp: String,
    /// The voters now.
    pub before: Quorum,
    /// The voters afterwards. A new member is among them, as healthy, unless it stays a learner: it votes once it has caught up.
    pub after: Quorum,
    /// The leader loses its role.
    pub changes_leader: bool,
    /// The status was not the leader's, so a member that is behind counts as healthy.
    pub is_lag_unknown: bool,
    /// The expected refusal because of the members' health.
    pub refusal: Option<Refused>,
}

impl Preview {
    fn of(members: &Members, order: Order, status: &Report, learner_limit: usize) -> Result<Preview, Failed> {
        let request = Request::of(members, order)?;
        let leader = if status.can_read { status.leader.as_deref() } else { None };
        let leader = leader.ok_or(Failure::NotApplied(Reason::NoLeader))?;

        let is_leader = |id: NodeId| members.get(id).is_some_and(|entry| entry.address.name == leader);
        let progress = |id| members.get(id).map(|entry| Progress::of(status, &entry.address.name));
        let before = quorum(&members.list, status);
        let (after, changes_leader, refusal) = match request {
            Request::Lead(to) => {
                let may_lead = |entry: &MemberEntry| {
                    let id = entry.address.id;
                    let is_meant = to.map_or(!is_leader(id), |to| to == id);
                    is_meant && entry.voter && progress(id) != Some(Progress::Disconnected)
                };
                let refusal = if members.list.iter().any(may_lead) { None } else { Some(Refused::NoSuccessor(to)) };
                (before.clone(), !to.is_some_and(is_leader), refusal)
            }
            Request::Change(change) => {
                let mut after = quorum(&members.after(&change, learner_limit)?, status);
                let healthy = after.count(Progress::has_caught_up) as u64;
                let needed = after.majority() as u64;
                let refusal = match change {
                    MembershipChange::Promote { id } if !progress(id).is_some_and(Progress::has_caught_up) => {
                        Some(Refused::NotCaughtUp(id))
                    }
                    _ if healthy < needed => Some(Refused::WouldLoseQuorum { healthy, needed }),
                    _ => None,
                };

                let changes_leader = matches!(change, MembershipChange::Remove { id } if is_leader(id));
                if let MembershipChange::Add { member, learner: false } = change {
                    after.voters.push((member.name, Progress::CaughtUp));
                }
                (after, changes_leader, refusal)
            }
        };

        let is_lag_unknown = status.name != leader;
        Ok(Preview { stamp: stamp(members), before, after, changes_leader, is_lag_unknown, refusal })
    }
}

fn quorum(list: &[MemberEntry], status: &Report) -> Quorum {
    Quorum::of(list.iter().filter(|entry| entry.voter).map(|entry| entry.address.name.as_str()), status)
}

/// The version alone is not enough: it stays when a learner that has caught up becomes a voter.
fn stamp(members: &Members) -> String {
    let voters = members.list.iter().filter(|entry| entry.voter).count();
    format!("{:x}-{}-{voters}", members.ensemble_id, members.version)
}

impl Admin {
    /// The dry run of `order`. `status` is the most current one, at best the leader's. It changes nothing, and waits for no member.
    ///
    /// # Errors
    /// The order breaks a rule of the list of members, or there is no leader.
    pub fn preview(&self, member: &Handle, order: &Order, status: &Report) -> Result<Preview, Failed> {
        let members = Arc::clone(&member.view().members);
        self.check_addresses(member, &members, order)?;
        Preview::of(&members, order.clone(), status, self.host.options.learner_limit)
    }

    /// Carries out `order` if the members are still those of the preview with this stamp.
    ///
    /// This member compares them, not the leader. So an order through another member can still come between the comparison and the change.
    ///
    /// # Errors
    /// [`Failed::Outdated`], or an error of `POST /members`.
    pub async fn order_previewed(&self, member: &Handle, order: Order, seen: &str) -> Result<MembersReport, Failed> {
        let _only = self.ordering.try_lock().map_err(|_| Refused::ChangeInFlight)?;
        // Nothing is submitted yet, so the outcome is known.
        let members = member.members().await.map_err(|failure| Failure::NotApplied(failure.reason().clone()))?;
        if stamp(&members) != seen {
            return Err(Failed::Outdated);
        }
        self.check_addresses(member, &members, &order)?;
        carry_out(member, &members, order).await
    }

    fn check_addresses(&self, member: &Handle, members: &Members, order: &Order) -> Result<(), Refused> {
        let Some(template) = &self.host.options.template else { return Ok(()) };
        let conflicts = template.conflicts(&report(member, members, None).members, order);
        if conflicts.is_empty() { Ok(()) } else { Err(Refused::Invalid(conflicts.join("; "))) }
    }
}
