//! Catching up after a restart.
//!
//! Invariant: **a member never serves a state that is older than one which it served before.** A start loads the newest
//! snapshot, and only a leader knows for certain how much of the later log is committed. So protocols read
//! [`Handle::view`] for a client only once the member has caught up, and the leader confirms that the state for a
//! backup is current.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::{Failure, Handle, Reason, View};

/// No leader has confirmed that this member's state has all acknowledged writes.
#[derive(Debug, thiserror::Error)]
#[error("this member may lack acknowledged writes: {}{}", .0.reason(), self.advice())]
pub struct Unconfirmed(pub Failure);

impl Unconfirmed {
    fn advice(&self) -> &'static str {
        match self.0.reason() {
            Reason::NoLeader | Reason::LeaderLost | Reason::TimedOut { .. } => {
                ". Use another member, or start a majority of the members. If they are lost for good, run \
                 `conclave member recover-majority`"
            }
            _ => "",
        }
    }
}

impl Handle {
    /// Whether a leader has confirmed, since this member started, that its state has all earlier commits. A dropped state
    /// has none.
    #[must_use]
    pub fn has_caught_up(&self) -> bool {
        self.shared().caught_up.load(Ordering::Acquire) && !self.shared().view.load().is_dropped()
    }

    /// Waits until [`Handle::has_caught_up`], for at most `limits.request_timeout`.
    ///
    /// # Errors
    /// No leader confirms the state in that time.
    pub async fn caught_up(&self) -> Result<(), Unconfirmed> {
        if self.has_caught_up() { Ok(()) } else { self.confirmed_view().await.map(drop) }
    }

    /// [`Handle::caught_up`] for clients that have other addresses to try. It fails at once if there is no leader, and
    /// the member started more than `limits.request_timeout` ago.
    ///
    /// # Errors
    /// As [`Handle::caught_up`].
    pub async fn caught_up_soon(&self) -> Result<(), Unconfirmed> {
        let is_overdue = || self.shared().started.elapsed() > self.limits().request_timeout;
        if !self.has_caught_up() && self.status().leader.is_none() && is_overdue() {
            return Err(Unconfirmed(Failure::NotApplied(Reason::NoLeader)));
        }
        self.caught_up().await
    }

    /// The state with every write that was acknowledged before this call, for a backup.
    ///
    /// # Errors
    /// No leader confirms the state within `limits.request_timeout`.
    pub async fn confirmed_view(&self) -> Result<Arc<View>, Unconfirmed> {
        self.barrier().await.map_err(Unconfirmed)
    }

    /// Waits until [`Handle::has_caught_up`], however long that takes.
    pub async fn until_caught_up(self) {
        let mut status = self.status_changes();
        while status.wait_for(|status| status.can_read).await.is_ok() {
            if self.caught_up().await.is_ok() || status.changed().await.is_err() {
                return;
            }
        }
    }
}
