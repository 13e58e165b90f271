//! `/members`: the list of members, and orders to change it. Orders name members by name or ID; the leader decides them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use frontend::security::audit::Kind;
use node::{Handle, MemberAddress, Members, MembershipChange, NodeId};
use serde::{Deserialize, Serialize};

use crate::security::access::outcome_of;
use crate::{Admin, Caller, Shared, starting};

/// The answer of `/members`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersReport {
    /// The ensemble's name.
    pub ensemble: String,
    /// The ensemble's number, which tells it from others of the same name.
    pub ensemble_id: String,
    /// Counts the changes of the membership.
    pub version: u64,
    /// A change of voters is half way.
    pub changing: bool,
    /// The leader's name, if one is known.
    pub leader: Option<String>,
    /// After an order: the id of the member that it was about.
    pub about: Option<u64>,
    /// All members.
    pub members: Vec<MemberLine>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberLine {
    /// The member's ID.
    pub id: u64,
    /// The member's name.
    pub name: String,
    /// `voter`, `learner`, or `joining` for a learner that becomes a voter by itself.
    pub standing: String,
    /// Leader preference; higher wins.
    pub priority: u8,
    /// Its address for the other members.
    pub peer: String,
    /// Its other addresses, by the name of the port.
    pub client: BTreeMap<String, String>,
    /// 0 for those who founded the ensemble.
    pub added_unix_milliseconds: u64,
}

/// What is to be done. Members are named by name or id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Order {
    /// Add a member.
    Add {
        /// The member's name.
        name: String,
        /// Its address for the other members.
        peer: String,
        /// Its other addresses, by the name of the port.
        client: BTreeMap<String, String>,
        /// The member's ID.
        #[serde(default)]
        id: u64,
        /// Leader preference; higher wins.
        #[serde(default)]
        priority: u8,
        /// It stays a learner.
        #[serde(default)]
        learner: bool,
    },
    /// Make a learner a voter.
    Promote {
        /// The member's name or ID.
        member: String,
    },
    /// Remove a member.
    Remove {
        /// The member's name or ID.
        member: String,
    },
    /// Change what is known of a member; what is not named stays.
    Update {
        /// The member's name or ID.
        member: String,
        /// The member's name.
        #[serde(default)]
        name: Option<String>,
        /// Its address for the other members.
        #[serde(default)]
        peer: Option<String>,
        /// Its other addresses, by the name of the port.
        #[serde(default)]
        client: BTreeMap<String, String>,
        /// Leader preference; higher wins.
        #[serde(default)]
        priority: Option<u8>,
    },
    /// Hand leadership over, to this member or to whoever is best placed.
    Lead {
        /// The member's name or ID.
        member: Option<String>,
    },
}

/// Why an order was not carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failed {
    /// No such member.
    Unknown(String),
    /// The leader refused; nothing was changed.
    Refused(node::Refused),
    /// The member could not reach the leader, or does not know what became of the order.
    Unanswered(node::Failure),
    /// The members are no longer those of the order's preview.
    Outdated,
}

impl Failed {
    /// The status code of this answer.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Failed::Unknown(_) => StatusCode::NOT_FOUND,
            Failed::Refused(_) | Failed::Outdated => StatusCode::CONFLICT,
            Failed::Unanswered(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failed::Unknown(name) => write!(out, "unknown member {name}"),
            Failed::Refused(refused) => refused.fmt(out),
            Failed::Unanswered(failure) => failure.fmt(out),
            Failed::Outdated => out.write_str("the members changed since the preview"),
        }
    }
}

impl IntoResponse for Failed {
    fn into_response(self) -> Response {
        (self.status(), format!("{self}\n")).into_response()
    }
}

impl From<node::Failure> for Failed {
    fn from(failure: node::Failure) -> Failed {
        Failed::Unanswered(failure)
    }
}

impl From<node::Refused> for Failed {
    fn from(refused: node::Refused) -> Failed {
        Failed::Refused(refused)
    }
}

pub(crate) async fn list(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    match handle.members().await {
        Ok(members) => Json(report(handle, &members, None)).into_response(),
        Err(failure) => Failed::from(failure).into_response(),
    }
}

pub(crate) async fn order(
    State(shared): State<Arc<Shared>>,
    Extension(caller): Extension<Caller>,
    Json(order): Json<Order>,
) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let (operation, subjects) = match &order {
        Order::Add { name, peer, .. } => ("member add", [Some(name), Some(peer)]),
        Order::Promote { member } => ("member promote", [Some(member), None]),
        Order::Remove { member } => ("member remove", [Some(member), None]),
        Order::Update { member, peer, .. } => ("member update", [Some(member), peer.as_ref()]),
        Order::Lead { member } => ("member lead", [member.as_ref(), None]),
    };
    let audit = caller.audit(Kind::Admin).operation(operation).subjects(subjects.into_iter().flatten());
    let done = async {
        let members = handle.members().await?;
        carry_out(handle, &members, order).await
    };
    let response = done.await.map(Json).into_response();
    audit.end(outcome_of(response.status()));
    response
}

/// An order whose names are looked up.
pub(crate) enum Request {
    Change(MembershipChange),
    Lead(Option<NodeId>),
}

impl Request {
    pub(crate) fn of(members: &Members, order: Order) -> Result<Request, Failed> {
        let find = |name: &str| find(members, name);
        Ok(Request::Change(match order {
            Order::Add { name, peer, client, id, priority, learner } => {
                let member = MemberAddress { id: NodeId(id), name, peer, client, priority };
                MembershipChange::Add { member, learner }
            }
            Order::Promote { member } => MembershipChange::Promote { id: find(&member)? },
            Order::Remove { member } => MembershipChange::Remove { id: find(&member)? },
            Order::Update { member, name, peer, client, priority } => {
                MembershipChange::Update { id: find(&member)?, name, peer, client, priority }
            }
            Order::Lead { member } => return Ok(Request::Lead(member.as_deref().map(find).transpose()?)),
        }))
    }
}

pub(crate) async fn carry_out(handle: &Handle, members: &Members, order: Order) -> Result<MembersReport, Failed> {
    match Request::of(members, order)? {
        Request::Change(change) => {
            let changed = handle.change_members(change).await??;
            Ok(report(handle, &changed.members, Some(changed.member)))
        }
        Request::Lead(to) => Ok(report(handle, members, Some(handle.transfer_leadership(to).await??))),
    }
}

impl Admin {
    /// The members as far as this member has applied them. It needs no leader. `None` while the member reads its log.
    #[must_use]
    pub fn members(&self) -> Option<MembersReport> {
        self.handle().map(|handle| report(handle, &handle.view().members, None))
    }
}

fn find(members: &Members, name: &str) -> Result<NodeId, Failed> {
    let numbered = || {
        let id: u64 = name.parse().ok()?;
        members.list.iter().find(|entry| node::id_of(entry.address.id) == id)
    };
    let found = members.named(name).or_else(numbered);
    found.map(|entry| entry.address.id).ok_or_else(|| Failed::Unknown(name.to_owned()))
}

pub(crate) fn report(handle: &Handle, members: &Members, about: Option<NodeId>) -> MembersReport {
    let status = handle.status();
    let name = |id: NodeId| members.get(id).map(|entry| entry.address.name.clone());
    let line = |entry: &node::MemberEntry| MemberLine {
        id: node::id_of(entry.address.id),
        name: entry.address.name.clone(),
        standing: match (entry.voter, entry.promoting) {
            (true, _) => "voter".to_owned(),
            (false, true) => "joining".to_owned(),
            (false, false) => "learner".to_owned(),
        },
        priority: entry.address.priority,
        peer: entry.address.peer.clone(),
        client: entry.address.client.clone(),
        added_unix_milliseconds: entry.added_unix_milliseconds,
    };

    MembersReport {
        ensemble: status.ensemble.clone(),
        ensemble_id: format!("{:016x}", members.ensemble_id),
        version: members.version,
        changing: members.changing,
        leader: status.leader.and_then(name),
        about: about.map(node::id_of),
        members: members.list.iter().map(line).collect(),
    }
}
