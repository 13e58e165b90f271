//! The controller of one replica set, as a plain value: rows, replies and the time go in, commands and changes of the row come out.
//! The leader runs one for each set. Uses no socket, clock or task.
//!
//! | failover | steps; a commit stands before each |
//! |---|---|
//! | unplanned | promote the target ([`Phase::Promoting`]); name it to clients, and repoint the others |
//! | planned | pause writes ([`Phase::Pausing`]); demote the master and compare offsets ([`Phase::Demoting`]); then as above |
//! | aborted | promote the old master ([`Phase::Reverting`]); repoint the target |
//!
//! Invariants:
//!
//! 1. **The row comes first.** A step is committed before its first command, and each command may be repeated. So a new leader needs
//!    only the row to go on.
//! 2. **Fencing.** A command goes out on a connection that was open before this leader last proved its leadership. `Promote` and `Repoint`
//!    close the server's other connections. A failover ends only when this leader has sent one of them itself, whatever the server
//!    reports. So a late command of an earlier leader runs before that, or never.
//! 3. **A planned failover loses nothing, whatever the timers do.** The target is promoted only when it has the offset of the demoted
//!    master. The pause only spares the clients errors.
//! 4. **Identity.** Only a process whose run ID is in the row gets a command.
//! 5. **A master has Sentinel's time to return, and stays unless it has lost data.** `restarts` has the rule. All others copy the master.
//! 6. **One observer is not enough.** A master that does not answer has failed only if a majority of the members sees that.

mod candidates;
mod diagnosis;
mod failover;
mod following;
mod health;
mod held;
mod lag;
mod leadership;
mod membership;
mod messages;
mod observed;
mod planned;
mod quorum;
mod repair;
mod restarts;
mod sentinels;
mod stale;
mod state;
#[cfg(test)]
mod tests;
mod topology;
mod witnesses;

pub(crate) use self::candidates::DEFAULT_PRIORITY;
pub(crate) use self::held::KeepRefusal;
pub(crate) use self::messages::*;
pub(crate) use self::state::Controller;
pub(crate) use self::topology::*;

/// The number of a call of [`Controller::step`]. It orders events that have the same time.
type Turn = u64;

impl Controller {
    /// Each rule may begin a request. The rules behind it then wait for the result.
    fn decide(&mut self) {
        self.obstacle = None;
        let rules = [Self::follow_sentinels, Self::test_links, Self::fail_over, Self::repair, Self::update_servers];
        for rule in rules {
            if self.leadership().is_idle() {
                rule(self);
            }
        }

        if let (None, Some(members)) = (&self.obstacle, self.quorum().disagreement()) {
            self.obstacle = Some(format!("the master does not answer, but no majority confirms that: {members}"));
        }
        if self.obstacle.is_none() {
            self.obstacle = self.members_without_master().map(|members| {
                format!(
                    "only replicas reach the master; SENTINEL FAILOVER replaces it, or failover-timeout without a write: \
                     its silence is {members}"
                )
            });
        }
        if self.obstacle.is_none() {
            let denial = self.topology().servers().find_map(|server| {
                let error = self.observed(&server.address)?.denial.as_ref()?;
                Some(format!("{} refuses this member: {error}", server.address))
            });
            self.obstacle = denial;
        }
    }
}
