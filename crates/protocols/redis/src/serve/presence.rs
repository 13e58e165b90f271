//! Members that have lost the leader: this one, and in the leader's view the others.
//!
//! Invariant: **a running member closes its subscribers before the leader lets a count go on without it.** Some libraries hold a lock
//! by a subscription. Time counts in ticks, so that a stall of this process proves nothing.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use node::{NodeId, Status};
use tokio::time::sleep;

use super::Shared;

const TICK: Duration = Duration::from_millis(250);
/// A member without a leader is cut off after 3 seconds. An election takes less.
const CUT_OFF_TICKS: u32 = 12;
/// The leader gives a disconnected member 10 seconds: 4 to notice the loss, 3 to be cut off, and a margin.
const GONE_TICKS: u32 = 40;

/// The ticks in a row of each absence.
#[derive(Default)]
pub(super) struct Presence {
    without_leader: u32,
    disconnected: BTreeMap<NodeId, u32>,
}

impl Presence {
    fn tick(&mut self, has_leader: bool, disconnected: impl IntoIterator<Item = NodeId>) {
        self.without_leader = if has_leader { 0 } else { self.without_leader.saturating_add(1) };
        let longer = |id| (id, self.disconnected.get(&id).map_or(1, |ticks| ticks.saturating_add(1)));
        self.disconnected = disconnected.into_iter().map(longer).collect();
    }

    fn is_cut_off(&self) -> bool {
        self.without_leader > CUT_OFF_TICKS
    }

    fn is_gone(&self, member: NodeId) -> bool {
        self.disconnected.get(&member).is_some_and(|ticks| *ticks > GONE_TICKS)
    }
}

impl Shared {
    /// Counts the ticks, and ends subscriptions and waits while this member is cut off. It never ends.
    pub(super) async fn watch_presence(&self) {
        loop {
            sleep(TICK).await;
            let status = self.member.status();
            let leads = self.member.is_confirmed_leader();
            let disconnected = status.members.iter().filter(|member| leads && !member.connected);
            self.presence().tick(has_leader(&status), disconnected.map(|member| member.id));
            if self.is_cut_off() {
                self.server.close_subscribers();
                self.waiters.outage.notify_waiters();
            }
        }
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.presence().is_cut_off() && !has_leader(&self.member.status())
    }

    /// The members that have no subscribers any more. Only the leader names any.
    pub(super) fn gone_members(&self) -> Vec<NodeId> {
        let status = self.member.status();
        let leads = self.member.is_confirmed_leader();
        let disconnected = status.members.iter().filter(|member| leads && !member.connected);
        disconnected.map(|member| member.id).filter(|id| self.presence().is_gone(*id)).collect()
    }

    fn presence(&self) -> MutexGuard<'_, Presence> {
        self.presence.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A member that is only behind keeps its subscribers: it still gets their messages, and answers for them.
fn has_leader(status: &Status) -> bool {
    status.leader.and_then(|leader| status.member(leader)).is_some_and(|leader| leader.connected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_cut_off_long_before_it_is_gone_and_each_return_starts_the_time_again() {
        let mut presence = Presence::default();
        let member = NodeId(2);
        for _ in 0..2 {
            for ticks in 0..50 {
                presence.tick(false, [member]);
                let seconds = (TICK * ticks).as_secs();
                assert_eq!((presence.is_cut_off(), presence.is_gone(member)), (seconds >= 3, seconds >= 10));
            }
            presence.tick(true, []);
        }
    }
}
