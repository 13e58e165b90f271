//! Isolation of a member: without a leader for long, it asks its gRPC clients to move.
//!
//! The other members may have a quorum. A client that stayed would miss their changes, and its instances would expire there.

use std::sync::Arc;

use tracing::warn;

use super::Shared;

/// If no member has a quorum, moving is useless. So the pause doubles, up to this multiple of the timeout.
const LONGEST_PAUSE: u32 = 16;

/// Runs as long as the member does.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut status = shared.member.status_changes();
    let timeout = shared.settings.config.isolation_timeout;
    while status.wait_for(|status| !status.can_read).await.is_ok() {
        let mut pause = timeout;
        while tokio::time::timeout(pause, status.wait_for(|status| status.can_read)).await.is_err() {
            let sessions = shared.sessions.all();
            if !sessions.is_empty() {
                warn!(
                    clients = sessions.len(),
                    "no leader within nacos.isolation_timeout: asking Nacos clients to move"
                );
            }
            for session in sessions {
                session.reset(None);
            }
            pause = (2 * pause).min(LONGEST_PAUSE * timeout);
        }
    }
}
