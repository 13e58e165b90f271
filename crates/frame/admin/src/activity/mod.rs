//! `/clients` and `/slow`: the load that this member's clients make, and their slowest requests. Both need no quorum.

mod clients;
pub(crate) mod ending;
mod shares;
mod slow;

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Json, Response};
use node::{ACTIVITY_PERIOD, ProtocolId};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

pub use self::clients::{ClientsQuery, ConnectionLine, Grouping, Measure, Talker, TalkersReport, Totals};
pub use self::ending::{ConnectionChoice, ConnectionReport};
pub use self::shares::ProtocolShare;
use self::shares::TimeMarks;
pub use self::slow::{EntryLine, Outcome, SlowLine, SlowReport, Stage};
use crate::{Admin, Shared, starting};

/// The state of both routes.
pub(crate) struct Activity {
    marks: TimeMarks,
    /// A report reads all connections, so one is made at a time.
    turn: Arc<Semaphore>,
}

impl Default for Activity {
    fn default() -> Activity {
        Activity { marks: TimeMarks::default(), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Admin {
    /// The answer of `/clients`. `None` while the member reads its log or stops.
    pub async fn talkers(self: &Arc<Self>, query: ClientsQuery) -> Option<TalkersReport> {
        let admin = Arc::clone(self);
        let turn = Arc::clone(&self.activity.turn).acquire_owned().await.ok()?;
        let report = move || {
            let _turn = turn;
            Some(TalkersReport::of(&admin, admin.handle.get()?, &query))
        };
        spawn_blocking(report).await.ok()?
    }

    /// The answer of `/slow`. `None` while the member reads its log.
    #[must_use]
    pub fn slow(&self) -> Option<SlowReport> {
        Some(SlowReport::of(self, self.handle.get()?))
    }

    fn protocol_name(&self, id: ProtocolId) -> &'static str {
        self.all_protocols().find(|options| options.id == id).map_or("other", |options| options.front_end.name)
    }
}

/// Moves the window of `/clients` on, for as long as it is polled.
pub(crate) async fn slide_window(admin: Arc<Admin>) -> Infallible {
    loop {
        tokio::time::sleep(ACTIVITY_PERIOD).await;
        let admin = Arc::clone(&admin);
        let slide = move || {
            if let Some(member) = admin.handle.get() {
                member.begin_activity_period();
                admin.activity.marks.begin_period(&admin, member);
            }
        };
        // An error means that the runtime shuts down.
        let _ = spawn_blocking(slide).await;
    }
}

pub(crate) async fn show_clients(State(shared): State<Arc<Shared>>, Query(query): Query<ClientsQuery>) -> Response {
    shared.admin.talkers(query).await.map_or_else(|| starting(&shared.admin), |report| Json(report).into_response())
}

pub(crate) async fn show_slow(State(shared): State<Arc<Shared>>) -> Response {
    shared.admin.slow().map_or_else(|| starting(&shared.admin), |report| Json(report).into_response())
}

fn microseconds(span: std::time::Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}
