//! The hand-over of a leader that stops.
//!
//! A distant member goes on forwarding writes until it hears of the successor. If the former leader exits before it has
//! declined them, their outcome is unknown. So it stays until they have arrived.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use member::{Event, Topic};
use tokio::time::timeout;

use crate::{Handle, MemberRole, ProtocolId, Status};

/// The longest time of a hand-over. The stop continues after it.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The time after which the leader resigns again, in case its successor has failed.
const RESIGN_EVERY: Duration = Duration::from_millis(100);

/// No member serves this topic, so each one answers at once.
const ROUND_TRIP: Topic = Topic { protocol: ProtocolId(0), number: u8::MAX };

pub(super) async fn hand_over(member: &Handle) {
    if !has_successor(&member.status()) {
        return;
    }

    let handed_over = async {
        resign(member).await;
        if member.status().role != MemberRole::Leader {
            decline_late_requests(member).await;
        }
    };
    let _ = timeout(TIMEOUT, handed_over).await;
}

/// Whether this member leads, and another voter is connected.
fn has_successor(status: &Arc<Status>) -> bool {
    let mut others = status.members.iter().filter(|member| member.id != status.id);
    status.role == MemberRole::Leader && others.any(|member| member.voter && member.connected)
}

/// Resolves once this member no longer leads, or no successor is connected.
async fn resign(member: &Handle) {
    let mut status = member.status_changes();
    loop {
        member.shared().inbox.post(Event::Resign);
        if timeout(RESIGN_EVERY, status.wait_for(|status| !has_successor(status))).await.is_ok() {
            return;
        }
    }
}

async fn decline_late_requests(member: &Handle) {
    // The successor's first commit settles the entries of this member, which then answers their requests.
    let _ = member.barrier().await;

    // A peer hears of the successor within the first round trip. Its last request arrives within the second.
    for _ in 0..2 {
        member.ask_members(ROUND_TRIP, Bytes::new(), TIMEOUT).all().await;
    }
}
