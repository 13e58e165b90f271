//! `/health`, `/status` and `/status/follow`: the member's own state.
//!
//! | module | job |
//! |---|---|
//! | `report` | the JSON of `/status` and `/health` |
//! | `probe` | the readiness probe |
//! | `host`, `container` | measurements of the machine; the limits of the process's cgroup |
//! | `clients`, `footprint` | the connections of each port; the holders of memory and disk |
//! | `stop` | the progress of a stop |
//! | `metrics`, `diary`, `settings` | the routes of these names |

pub(crate) mod clients;
pub mod container;
pub(crate) mod diary;
pub(crate) mod footprint;
pub(crate) mod host;
pub(crate) mod metrics;
pub(crate) mod probe;
pub(crate) mod report;
#[cfg(test)]
pub(crate) mod report_tests;
pub(crate) mod settings;
pub(crate) mod stop;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Json, Response};
use node::{Members, NodeId, Status};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use self::clients::ClientsReport;
use self::report::{Health, Report};
use crate::{Shared, starting};

impl Shared {
    /// The member's health, proven by a read. Its status is not enough: it may be far behind, or its leader may have no quorum.
    async fn health(&self) -> Health {
        let Some(handle) = self.admin.handle.get() else { return Health::of(None) };
        let answer = self.probe.ask(|| handle.barrier()).await;
        Health::proven(&handle.status(), &answer)
    }
}

/// The answer to a probe: the health in full, and a status code that says whether what was asked for holds.
fn answer(health: Health, holds: bool) -> Response {
    let code = if holds { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, Json(health)).into_response()
}

pub(crate) async fn health(State(shared): State<Arc<Shared>>) -> Response {
    let mut health = shared.health().await;
    let serves = health.alive && health.can_read && health.can_commit;
    // A rolling restart goes on when this member is ready, and needs its vote then.
    let awaits_vote = serves
        && shared
            .admin
            .handle
            .get()
            .is_some_and(|handle| shared.vote.is_awaited(&handle.view().members, handle.status().id));
    if awaits_vote {
        health.reason.push_str(", but this member is not a voter yet");
    }
    answer(health, serves && !awaits_vote)
}

/// Whether the member was seen with its final standing.
#[derive(Default)]
pub(crate) struct Vote(AtomicBool);

impl Vote {
    /// Whether the member becomes a voter by itself, and that change is not complete. Half way, the old voters are still needed.
    fn is_awaited(&self, members: &Members, own: NodeId) -> bool {
        let Some(own) = members.get(own).filter(|own| own.added_unix_milliseconds != 0) else { return false };
        let is_final = !(own.promoting || (own.voter && members.changing));
        !self.0.fetch_or(is_final, Ordering::Relaxed) && !is_final
    }
}

pub(crate) async fn alive(State(shared): State<Arc<Shared>>) -> Response {
    let health = Health::of(shared.admin.status().as_deref());
    let holds = health.alive;
    answer(health, holds)
}

pub(crate) async fn can_read(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.health().await;
    let holds = health.can_read;
    answer(health, holds)
}

pub(crate) async fn can_commit(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.health().await;
    let holds = health.can_commit;
    answer(health, holds)
}

/// The answer of `/status`.
#[derive(serde::Serialize)]
struct StatusPage {
    #[serde(flatten)]
    member: Report,
    #[serde(flatten)]
    clients: ClientsReport,
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let member = shared.admin.report_of(handle);
    let clients = ClientsReport::of(&shared.admin, handle);
    Json(StatusPage { member, clients }).into_response()
}

/// Lines that wait for one reader; it is served from the newest status, so a slow reader misses nothing but repetition.
const FOLLOW_LINES: usize = 4;

pub(crate) async fn follow(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else {
        return starting(&shared.admin);
    };
    let (lines, reader) = mpsc::channel::<Result<Bytes, Infallible>>(FOLLOW_LINES);
    tokio::spawn(send_changes(handle.status_changes(), shared.shutdown.clone(), lines));
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(ReceiverStream::new(reader))).into_response()
}

/// Sends the status now and after every change of role, term, leader or members, until the reader or the member is gone.
async fn send_changes(
    mut changes: watch::Receiver<Arc<Status>>,
    mut shutdown: watch::Receiver<bool>,
    lines: mpsc::Sender<Result<Bytes, Infallible>>,
) {
    let mut sent = None;
    loop {
        let status = Arc::clone(&changes.borrow_and_update());
        let members: Vec<_> = status.members.iter().map(|member| (member.id, member.voter)).collect();
        let standing = (status.role, status.term, status.leader, status.can_commit, status.changes.len(), members);
        if sent.as_ref() != Some(&standing) {
            let mut line = serde_json::to_vec(&Report::of(&status)).expect("a report holds nothing that JSON cannot");
            line.push(b'\n');
            if lines.send(Ok(line.into())).await.is_err() {
                return;
            }
            sent = Some(standing);
        }

        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            _ = shutdown.wait_for(|stop| *stop) => return,
            () = lines.closed() => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use node::{MemberAddress, MemberEntry};

    use super::*;

    #[test]
    fn a_member_that_is_to_vote_is_ready_once_its_promotion_is_complete() {
        let id = NodeId(4);
        let members = |voter, promoting, changing| {
            let address =
                MemberAddress { id, name: String::new(), peer: String::new(), client: [].into(), priority: 0 };
            let own = MemberEntry { address, voter, promoting, added_unix_milliseconds: 1, release: String::new() };
            Members { changing, list: vec![own], ..Members::default() }
        };
        let vote = Vote::default();
        let steps = [(false, true, false), (true, false, true), (true, false, false), (true, false, true)];
        let awaited =
            steps.map(|(voter, promoting, changing)| vote.is_awaited(&members(voter, promoting, changing), id));
        assert_eq!(awaited, [true, true, false, false], "the last change is that of another member");
        assert!(!Vote::default().is_awaited(&members(false, false, true), id), "a learner that stays one is ready");
    }
}
