//! What a member goes through as its clients feel it: whether it has a leader, and which members it brought up to date. It
//! watches what the member says of itself, and decides nothing.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node::{Handle, MemberRole, NodeId, Status};
use tokio::time::Instant;
use tracing::info;

use super::front::Front;
use super::sleep_until;

/// An election takes less than this, unless there is no majority. A client that comes meanwhile waits, for at the other
/// members it would find no leader either. Later ones are sent away at once, as a real server does that is looking for a
/// leader: they go on to their next address.
const ELECTION_MOST: Duration = Duration::from_secs(1);

/// Notes whether this member is without a leader for longer than an election takes, for as long as it runs.
pub(super) async fn note_desertion(front: &Front) {
    let mut standing = front.handle.status_changes();
    while standing.wait_for(|status| !status.can_read).await.is_ok() {
        let found = standing.wait_for(|status| status.can_read);
        if tokio::time::timeout(ELECTION_MOST, found).await.is_ok() {
            continue;
        }
        front.deserted.send_replace(true);
        if standing.wait_for(|status| status.can_read).await.is_err() {
            break;
        }
        front.deserted.send_replace(false);
    }
    // The member has stopped, so this task waits for the end of the process.
    std::future::pending::<()>().await;
}

/// Closes all connections whenever no leader can be reached for long, so that clients try other members. Then perhaps those are
/// served that only read.
pub(super) async fn close_deserted(front: &Front) {
    let mut standing = front.handle.status_changes();
    let mut deserted_since = None;
    loop {
        let patience_ends = deserted_since.map(|since: Instant| since + front.options.patience());
        tokio::select! {
            changed = standing.changed() => {
                if changed.is_err() {
                    return;
                }
                // A leader that cannot be reached is none, whatever was heard of it last.
                let is_deserted = !standing.borrow_and_update().can_read;
                deserted_since = if is_deserted { deserted_since.or_else(|| Some(Instant::now())) } else { None };
                if !is_deserted || standing.borrow().diverged {
                    front.set_read_only(false);
                }
            }
            () = sleep_until(patience_ends.filter(|_| !front.is_read_only())) => {
                info!("no leader for {:?}: all connections closed, so that clients try other members", front.options.patience());
                front.closing.send_replace(());
                let has_state = front.handle.has_caught_up() && !standing.borrow().diverged;
                front.set_read_only(front.options.read_only_mode && has_state);
                deserted_since = Some(Instant::now());
            }
        }
    }
}

/// Counts the members that this one found connected as their leader: each is brought up to date then.
pub(super) async fn note_learners(front: &Front) {
    let mut standing = front.handle.status_changes();
    let mut known = BTreeSet::new();
    loop {
        let present = learners(&standing.borrow_and_update());
        let came = present.difference(&known).count();
        front.counters.learners.fetch_add(came as u64, Ordering::Relaxed);
        known = present;
        if standing.changed().await.is_err() {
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
pub(super) fn snapshots_sent(handle: &Handle) -> u64 {
    handle.traffic().values().map(|peer| peer.snapshots_sent.succeeded).sum()
}

/// When this member began to lead, in milliseconds since 1970; `None` if it does not lead.
pub(super) fn leads_since(status: &Status) -> Option<u64> {
    let led = |change: &&node::RoleChange| change.role == MemberRole::Leader && change.term == status.term;
    let since = status.changes.iter().rev().take_while(led).last().map(|change| change.unix_milliseconds);
    since.filter(|_| status.role == MemberRole::Leader)
}
