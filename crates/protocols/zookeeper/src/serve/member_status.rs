//! Tracks the member's status for clients: the loss of the leader, and the followers that connect. Decides nothing.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node::{Handle, MemberRole, NodeId, Status};
use tokio::time::Instant;
use tracing::info;

use super::shared::{ClientInfo, Shared};
use super::sleep_until;

/// An election takes less than this, unless there is no majority. A client that comes meanwhile waits, for at the other
/// members it would find no leader either. Later ones are sent away at once, as a real server does that is looking for a
/// leader: they go on to their next address.
const ELECTION_DURATION_MAX: Duration = Duration::from_secs(1);
/// A connection closes after this part of its session timeout without a leader. The other members may have one, which counts the
/// time from the last ping. That ping may be a third of the timeout old, and the client needs time to move.
const SESSION_PARTS: u32 = 6;
/// The time between two searches for such connections.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Notes whether this member is without a leader for longer than an election takes, for as long as it runs.
pub(super) async fn track_leaderless(shared: &Shared) {
    let mut status_changes = shared.handle.status_changes();
    while status_changes.wait_for(|status| !status.can_read).await.is_ok() {
        let found = status_changes.wait_for(|status| status.can_read);
        if tokio::time::timeout(ELECTION_DURATION_MAX, found).await.is_ok() {
            continue;
        }
        shared.leaderless.send_replace(true);
        if status_changes.wait_for(|status| status.can_read).await.is_err() {
            break;
        }
        shared.leaderless.send_replace(false);
    }
    // The member has stopped, so this task waits for the end of the process.
    std::future::pending::<()>().await;
}

/// Closes all connections whenever no leader can be reached for long, so that clients try other members. Then perhaps those are
/// served that only read.
pub(super) async fn close_when_leaderless(shared: &Shared) {
    let mut status_changes = shared.handle.status_changes();
    let mut leaderless_since = None;
    let mut next_check = Instant::now();

    loop {
        let deadline = leaderless_since.map(|since: Instant| since + shared.options.disconnect_timeout());
        tokio::select! {
            biased;
            changed = status_changes.changed() => {
                if changed.is_err() {
                    return;
                }
                // A leader that cannot be reached is none, whatever was heard of it last.
                let is_leaderless = !status_changes.borrow_and_update().can_read;
                leaderless_since = if is_leaderless { leaderless_since.or_else(|| Some(Instant::now())) } else { None };
                if !is_leaderless || status_changes.borrow().diverged {
                    shared.set_read_only(false);
                }
            }
            () = sleep_until(deadline.filter(|_| !shared.is_read_only()).map(|_| next_check)) => {
                next_check = Instant::now() + SESSION_CHECK_INTERVAL;
                let leaderless = leaderless_since.map_or(Duration::ZERO, |since| since.elapsed());
                close_endangered_sessions(shared, |_, timeout| leaderless >= timeout / SESSION_PARTS);
            }
            () = sleep_until(deadline.filter(|_| !shared.is_read_only())) => {
                info!("no leader for {:?}: all connections closed, so that clients try other members", shared.options.disconnect_timeout());
                shared.closing.send_replace(());
                let has_state = shared.handle.has_caught_up() && !status_changes.borrow().diverged;
                shared.set_read_only(shared.options.read_only_mode && has_state);
                leaderless_since = Some(Instant::now());
            }
        }
    }
}

/// Closes each connection half its session timeout after the last proof that the leader hears this member.
///
/// This member answers pings itself, and can need more than a session timeout to notice that it has no leader. The leader
/// counts from the last ping that reached it, which may be a third of the timeout older than the proof.
pub(super) async fn close_when_unheard(shared: &Shared) {
    loop {
        tokio::time::sleep(SESSION_CHECK_INTERVAL).await;
        if let Some(unheard) = shared.handle.unheard_for()
            && !shared.is_read_only()
        {
            // The leader has heard of each session when its connection began.
            close_endangered_sessions(shared, |client, timeout| {
                unheard.min(client.meter.opened.elapsed()) >= timeout / 2
            });
        }
    }
}

/// `is_endangered` gets each connection that has a session, and the session's timeout.
fn close_endangered_sessions(shared: &Shared, is_endangered: impl Fn(&ClientInfo, Duration) -> bool) {
    for (_, client) in shared.clients_from(0) {
        // The timeout is zero until the connection has a session.
        let timeout = Duration::from_millis(client.timeout.load(Ordering::Relaxed));
        if !timeout.is_zero() && is_endangered(&client, timeout) {
            client.send_away.notify_one();
        }
    }
}

/// Counts the members that this one found connected as their leader: each is brought up to date then.
pub(super) async fn note_learners(shared: &Shared) {
    let mut status_changes = shared.handle.status_changes();
    let mut known = BTreeSet::new();
    loop {
        let present = learners(&status_changes.borrow_and_update());
        let came = present.difference(&known).count();
        shared.counters.learners.fetch_add(came as u64, Ordering::Relaxed);
        known = present;
        if status_changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn learners(status: &Status) -> BTreeSet<NodeId> {
    let is_learner = |id: NodeId| status.role == MemberRole::Leader && id != status.id;
    let connected = status.members.iter().filter(|member| member.connected);
    connected.map(|member| member.id).filter(|&id| is_learner(id)).collect()
}

/// Snapshots that this member sent to others.
pub(crate) fn snapshots_sent(handle: &Handle) -> u64 {
    handle.traffic().values().map(|peer| peer.snapshots_sent.succeeded).sum()
}

/// When this member began to lead, in milliseconds since 1970; `None` if it does not lead.
pub(crate) fn leads_since(status: &Status) -> Option<u64> {
    let led = |change: &&node::RoleChange| change.role == MemberRole::Leader && change.term == status.term;
    let since = status.changes.iter().rev().take_while(led).last().map(|change| change.unix_milliseconds);
    if status.role == MemberRole::Leader { since } else { None }
}
