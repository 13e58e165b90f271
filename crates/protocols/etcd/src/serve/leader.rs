//! Calls and a member without a leader: how long new ones wait for one, and when open streams end.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::Response;
use node::Status as MemberStatus;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::Shared;
use crate::error::{Refusal, status_of_read_failure};

/// The metadata by which a client says that it has no use for a member without a leader.
const REQUIRE_LEADER: &str = "hasleader";

/// Lets a call that insists on a leader wait for one. An election is a matter of milliseconds, and a client that is refused
/// during one gives up its watches.
pub(super) async fn required(State(shared): State<Shared>, request: Request, next: Next) -> Response {
    if requires_leader(request.headers())
        && let Err(refusal) = shared.led().await
    {
        return Status::from(refusal).into_http::<Body>();
    }
    next.run(request).await
}

/// Calls that show nothing of the state, or that wait for it by themselves to say why they fail.
const UNGUARDED: [&str; 3] = ["/grpc.", "/etcdserverpb.Maintenance/Snapshot", "/etcdserverpb.KV/Range"];

/// Lets a call wait until a member that starts has caught up. Before that, its keys, users and roles are those of the past.
pub(super) async fn caught_up(State(shared): State<Shared>, request: Request, next: Next) -> Response {
    if !shared.has_caught_up() && is_guarded(request.uri().path()) {
        let refused = tokio::select! {
            caught_up = Box::pin(shared.caught_up()) => caught_up.err().map(|why| status_of_read_failure(&why.0)),
            () = frontend::wait_for_shutdown(shared.shutdown.clone()) => Some(Refusal::Stopped.into()),
        };
        if let Some(status) = refused {
            return status.into_http::<Body>();
        }
    }
    next.run(request).await
}

fn is_guarded(path: &str) -> bool {
    !UNGUARDED.iter().any(|unguarded| path.starts_with(unguarded))
}

pub(super) fn requires_leader(headers: &HeaderMap) -> bool {
    headers.get(REQUIRE_LEADER).is_some_and(|value| value.as_bytes() == b"true")
}

impl Shared {
    /// Waits until this member knows a leader: as long as a stream may be without one, and as long as any request may wait if
    /// the member has known none since it started.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`] after that time, and [`Refusal::Stopped`] if the member stops.
    pub(super) async fn led(&self) -> Result<(), Refusal> {
        let mut status = self.handle.status_changes();
        let time_limit = if is_joining(&status.borrow()) {
            self.handle.limits().request_timeout
        } else {
            self.options.leaderless_grace
        };
        let mut shutdown = self.shutdown.clone();
        tokio::select! {
            biased;
            led = timeout(time_limit, status.wait_for(|status| status.leader.is_some())) => match led {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(_)) => Err(Refusal::Stopped),
                Err(_) => Err(Refusal::NoLeader),
            },
            _ = shutdown.wait_for(|stop| *stop) => Err(Refusal::Stopped),
        }
    }

    /// What ends a stream of this client before the client does.
    pub(crate) fn guard(&self, metadata: &MetadataMap) -> StreamGuard {
        StreamGuard {
            status: self.handle.status_changes(),
            shutdown: self.shutdown.clone(),
            requires_leader: requires_leader(metadata.as_ref()),
            grace: self.options.leaderless_grace,
            leaderless_since: None,
        }
    }
}

/// The member has known no leader since it started.
fn is_joining(status: &MemberStatus) -> bool {
    status.leader.is_none() && status.counters.leader_changes == 0
}

/// Watches over a stream: it ends when the member stops or, if its client insists on a leader, when there has been
/// none for a while.
pub(crate) struct StreamGuard {
    status: Receiver<Arc<MemberStatus>>,
    shutdown: Receiver<bool>,
    requires_leader: bool,
    grace: Duration,
    leaderless_since: Option<Instant>,
}

impl StreamGuard {
    /// Resolves with the reason when the stream must end. Cancel safe: a silence of the leader is remembered.
    pub(crate) async fn refusal(&mut self) -> Refusal {
        loop {
            let leaderless = self.requires_leader && self.status.borrow_and_update().leader.is_none();
            self.leaderless_since = leaderless.then(|| self.leaderless_since.unwrap_or_else(Instant::now));
            let deadline = self.leaderless_since.map_or_else(Instant::now, |since| since + self.grace);
            tokio::select! {
                _ = self.shutdown.wait_for(|stop| *stop) => return Refusal::Stopped,
                changed = self.status.changed(), if self.requires_leader => if changed.is_err() {
                    return Refusal::Stopped;
                },
                () = sleep_until(deadline), if self.leaderless_since.is_some() => return Refusal::NoLeader,
            }
        }
    }
}
