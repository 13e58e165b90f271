//! `/members`: the list of members, and orders to change it. Orders name members by name or ID; the leader decides them.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use node::{Handle, MemberAddress, Members, MembershipChange, NodeId};
use serde::{Deserialize, Serialize};

use crate::{Shared, starting};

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
pub(crate) enum Failed {
    /// No such member.
    Unknown(String),
    /// The leader refused; nothing was changed.
    Refused(node::Refused),
    /// The member could not reach the leader, or does not know what became of the order.
    Unanswered(node::Failure),
}

impl IntoResponse for Failed {
    fn into_response(self) -> Response {
        let (code, message) = match self {
            Failed::Unknown(name) => (StatusCode::NOT_FOUND, format!("unknown member {name}")),
            Failed::Refused(refused) => (StatusCode::CONFLICT, refused.to_string()),
            Failed::Unanswered(failure) => (StatusCode::SERVICE_UNAVAILABLE, failure.to_string()),
        };
        (code, format!("{message}\n")).into_response()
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

pub(crate) async fn order(State(shared): State<Arc<Shared>>, Json(order): Json<Order>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    match carry_out(handle, order).await {
        Ok(report) => Json(report).into_response(),
        Err(failed) => failed.into_response(),
    }
}

async fn carry_out(handle: &Handle, order: Order) -> Result<MembersReport, Failed> {
    let members = handle.members().await?;
    let find = |name: &str| find(&members, name);
    let change = match order {
        Order::Add { name, peer, client, id, priority, learner } => {
            let member = MemberAddress { id: NodeId(id), name, peer, client, priority };
            MembershipChange::Add { member, learner }
        }
        Order::Promote { member } => MembershipChange::Promote { id: find(&member)? },
        Order::Remove { member } => MembershipChange::Remove { id: find(&member)? },
        Order::Update { member, name, peer, client, priority } => {
            MembershipChange::Update { id: find(&member)?, name, peer, client, priority }
        }
        Order::Lead { member } => {
            let to = member.as_deref().map(find).transpose()?;
            let leader = handle.transfer_leadership(to).await??;
            return Ok(report(handle, &members, Some(leader)));
        }
    };
    let changed = handle.change_members(change).await??;
    Ok(report(handle, &changed.members, Some(changed.member)))
}

fn find(members: &Members, name: &str) -> Result<NodeId, Failed> {
    let numbered = || {
        let id: u64 = name.parse().ok()?;
        members.list.iter().find(|entry| node::id_of(entry.address.id) == id)
    };
    let found = members.named(name).or_else(numbered);
    found.map(|entry| entry.address.id).ok_or_else(|| Failed::Unknown(name.to_owned()))
}

fn report(handle: &Handle, members: &Members, about: Option<NodeId>) -> MembersReport {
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
