//! `/clients/connection` and `/clients/end`: the preview of ending a client's connection, and its end. Both need no quorum.

use std::sync::{Arc, LazyLock};

use axum::Extension;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use frontend::ProtocolView;
use frontend::security::audit::{Kind, Outcome};
use frontend::view::Fields;
use node::Meter;
use serde::{Deserialize, Serialize};

use crate::{Admin, Caller, Shared};

/// Each process numbers its connections from 1. With this part, an ID names no connection of a later start or of another member.
static PROCESS: LazyLock<String> = LazyLock::new(|| format!("{:016x}-", node::random()));

/// The query of `/clients/connection`, and the body of `/clients/end`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConnectionChoice {
    /// The [`super::ConnectionLine::id`].
    pub id: String,
}

/// An open connection, with the things that it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionReport {
    /// The protocol's name.
    pub protocol: String,
    /// The client's host and port.
    pub address: String,
    /// The first user as whom the client has authenticated.
    pub user: Option<String>,
    /// The time since it was accepted.
    pub connected_seconds: u64,
    /// Its watches now.
    pub watches: u64,
    /// The protocol's own facts, such as the session.
    pub held: Fields,
}

pub(super) fn id_of(meter: &Meter) -> String {
    format!("{}{}", *PROCESS, meter.id)
}

fn number_of(id: &str) -> Option<u64> {
    id.strip_prefix(PROCESS.as_str())?.parse().ok()
}

impl ConnectionReport {
    fn of(protocol: &str, meter: &Meter) -> ConnectionReport {
        ConnectionReport {
            protocol: protocol.to_owned(),
            address: meter.address.to_string(),
            user: meter.user().map(str::to_owned),
            connected_seconds: meter.opened.elapsed().as_secs(),
            watches: meter.watches(),
            held: Fields::default(),
        }
    }
}

impl Admin {
    fn open_connection(&self, id: &str) -> Option<(&'static str, Arc<Meter>)> {
        let member = self.handle.get()?;
        let number = number_of(id)?;
        self.all_protocols().find_map(|options| {
            let meter = member.open_connections(options.id, number).next()?;
            (meter.id == number && !meter.is_ended()).then_some((options.front_end.name, meter))
        })
    }

    /// The answer of `/clients/connection`. `None` unless this member has the connection open. Checks no role.
    pub async fn connection(&self, id: &str) -> Option<ConnectionReport> {
        let (protocol, meter) = self.open_connection(id)?;
        let report = ConnectionReport::of(protocol, &meter);
        let held = move |view: &dyn ProtocolView| view.browser().map(|browser| browser.held_by(&meter));
        // A protocol that stops closes its connections.
        Some(ConnectionReport { held: self.call(protocol, held).await.ok()?.unwrap_or_default(), ..report })
    }

    /// Ends a connection. `None` unless this member has it open. Checks no role.
    #[must_use]
    pub fn end_connection(&self, id: &str) -> Option<ConnectionReport> {
        let (protocol, meter) = self.open_connection(id)?;
        let report = ConnectionReport::of(protocol, &meter);
        meter.end();
        Some(report)
    }
}

fn answer(report: Option<ConnectionReport>) -> Response {
    let gone = || (StatusCode::GONE, "this member has no open connection with that ID: see /clients\n").into_response();
    report.map_or_else(gone, |report| Json(report).into_response())
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>, Query(choice): Query<ConnectionChoice>) -> Response {
    answer(shared.admin.connection(&choice.id).await)
}

pub(crate) async fn end(
    State(shared): State<Arc<Shared>>,
    Extension(caller): Extension<Caller>,
    Json(choice): Json<ConnectionChoice>,
) -> Response {
    let report = shared.admin.end_connection(&choice.id);
    let subjects = report.iter().flat_map(|report| [&report.protocol, &report.address]);
    caller.audit(Kind::Admin).operation("end connection").subjects(subjects).end(Outcome::of(report.is_some()));
    answer(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_another_process_names_no_connection() {
        let id = id_of(&Meter::new(7, ([127, 0, 0, 1], 1).into()));
        assert_eq!(number_of(&id), Some(7));
        let other = format!("{}{}", if id.starts_with('0') { '1' } else { '0' }, &id[1..]);
        for id in [&other, "7", "", &PROCESS, &format!("{id}{}", u64::MAX)] {
            assert_eq!(number_of(id), None, "{id}");
        }
    }
}
