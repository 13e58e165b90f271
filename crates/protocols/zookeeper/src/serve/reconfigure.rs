//! reconfig: what a client wants of the ensemble's membership, told to the member, which decides it. An observer is a
//! learner here. Several wishes of one request are carried out one after another; the first that is refused ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node::{Failure, MemberAddress, MemberEntry, MembershipChange, NodeId, Refused, id_of};
use tokio::time::Instant;
use tracing::info;

use super::shared::Shared;
use crate::auth;
use crate::error::Code;
use crate::tables::members::{PROTOCOL_NAME, Server};
use crate::tables::{Tree, path, zxid};
use crate::wire::{Identity, Malformed, Reader, permission};

/// Why a request for another membership was not fulfilled.
pub(super) enum ReconfigError {
    /// The protocol has a code for it.
    Refused(Code),
    /// Nobody knows what came of it.
    Failed(Failure),
}

impl From<Code> for ReconfigError {
    fn from(code: Code) -> ReconfigError {
        ReconfigError::Refused(code)
    }
}

/// Carries a request out and gives the record for the client: the new configuration and the numbers of its node.
pub(super) async fn reconfigure(
    shared: Arc<Shared>,
    identities: Arc<[Identity]>,
    body: Bytes,
) -> Result<(i64, Bytes), ReconfigError> {
    let wanted = Reconfiguration::read(&mut Reader::new(&body)).map_err(Code::from)?;
    let view = shared.handle.barrier().await.map_err(ReconfigError::Failed)?;
    let tree = Tree(&view.state);
    let node = tree.node(path::CONFIG).ok_or(Code::NoNode)?;

    // The order in which the real server looks at a request: what it knows, what it wants, who asks.
    if wanted.version != -1 && wanted.version != zxid(node.modified()) {
        return Err(Code::BadVersion.into());
    }
    let Plan { changes, stated } = wanted.plan(&view.members.list)?;
    let access = tree.access(path::CONFIG).map(|access| access.list).unwrap_or_default();
    if !auth::is_granted(&access, permission::WRITE, &identities) {
        return Err(Code::NoAuth.into());
    }

    for change in changes {
        change_members(&shared, change).await?;
    }
    settle(&shared).await?;
    shared.update_config_node(&stated).await;

    let view = shared.handle.barrier().await.map_err(ReconfigError::Failed)?;
    let identities = [Identity::new(auth::SUPER, "")];
    let record = shared.read_context(&view.state, &identities).data(path::CONFIG)?;
    Ok((zxid(view.revision()), record))
}

/// Changes come one at a time: one that is under way is waited for, as long as a request may take.
async fn change_members(shared: &Shared, change: MembershipChange) -> Result<(), ReconfigError> {
    let deadline = Instant::now() + shared.handle.limits().request_timeout;
    let mut status_changes = shared.handle.status_changes();
    loop {
        let changed = shared.handle.change_members(change.clone()).await.map_err(ReconfigError::Failed)?;
        let Err(refused) = changed else { return Ok(()) };
        let is_over = refused != Refused::ChangeInFlight
            || !matches!(tokio::time::timeout_at(deadline, status_changes.changed()).await, Ok(Ok(())));
        if is_over {
            info!(%refused, "membership change of a client refused");
            return Err(code_of(&refused).into());
        }
    }
}

/// Waits until no change is under way: until then, who is to go still stands in the list. A client that would have to
/// wait longer than a request may take reads the list as it is.
async fn settle(shared: &Shared) -> Result<(), ReconfigError> {
    let deadline = Instant::now() + shared.handle.limits().request_timeout;
    let mut status_changes = shared.handle.status_changes();
    loop {
        status_changes.borrow_and_update();
        let view = shared.handle.barrier().await.map_err(ReconfigError::Failed)?;
        if !view.members.changing
            || !matches!(tokio::time::timeout_at(deadline, status_changes.changed()).await, Ok(Ok(())))
        {
            return Ok(());
        }
    }
}

fn code_of(refused: &Refused) -> Code {
    match refused {
        Refused::ChangeInFlight => Code::ReconfigInProgress,
        Refused::WouldLoseQuorum { .. } | Refused::NotCaughtUp(_) | Refused::LastVoter(_) => Code::NewConfigNoQuorum,
        _ => Code::BadArguments,
    }
}

/// What a client asks for: who shall come and who shall go, or all who shall be there.
struct Reconfiguration {
    joining: Option<String>,
    leaving: Option<String>,
    all: Option<String>,
    /// The transaction of the configuration that the client knows, -1 for any.
    version: i64,
}

/// What it takes to carry out a reconfiguration.
struct Plan {
    changes: Vec<MembershipChange>,
    /// The lines of the servers that the client named.
    stated: String,
}

impl Reconfiguration {
    fn read(reader: &mut Reader<'_>) -> Result<Reconfiguration, Malformed> {
        let mut text = || Ok(reader.buffer()?.map(|bytes| String::from_utf8_lossy(bytes).into_owned()));
        let joining = text()?;
        let leaving = text()?;
        let all = text()?;
        Ok(Reconfiguration { joining, leaving, all, version: reader.long()? })
    }

    /// # Errors
    /// [`Code::BadArguments`] for a line that is none, and if nobody would be left to vote; [`Code::MarshallingError`] for an
    /// id that is no number, as the real server says it.
    fn plan(&self, present: &[MemberEntry]) -> Result<Plan, Code> {
        let mut servers = Vec::new();
        let wanted = self.all.as_ref().or(self.joining.as_ref()).map_or("", String::as_str);
        for line in wanted.split([',', '\n']).map(str::trim) {
            if !line.is_empty() && !line.starts_with("version=") {
                servers.push(Server::parse(line).ok_or(Code::BadArguments)?);
            }
        }

        let is_named = |id: u64| servers.iter().any(|server| server.id == id);
        let mut leaving = BTreeSet::new();
        if self.all.is_some() {
            leaving.extend(present.iter().map(|member| id_of(member.address.id)).filter(|&id| !is_named(id)));
        } else {
            for id in self.leaving.as_deref().unwrap_or("").split(',').map(str::trim).filter(|id| !id.is_empty()) {
                leaving.insert(id.parse().map_err(|_| Code::MarshallingError)?);
            }
            // Who is to go and to come is to stay as it is stated. Who is not there is gone already.
            leaving.retain(|&id| !is_named(id) && present.iter().any(|member| id_of(member.address.id) == id));
        }

        let stays =
            |member: &MemberEntry| (member.voter || member.promoting) && !leaving.contains(&id_of(member.address.id));
        if !present.iter().any(stays) && !servers.iter().any(|server| !server.is_observer) {
            return Err(Code::BadArguments);
        }

        let stated = servers.iter().map(|server| format!("{server}\n")).collect();
        let mut changes = Vec::new();
        for server in servers {
            changes.extend(change(server, present)?);
        }
        changes.extend(leaving.into_iter().map(|id| MembershipChange::Remove { id: NodeId(id) }));
        Ok(Plan { changes, stated })
    }
}

/// What it takes to have a member as a line says, if anything.
///
/// # Errors
/// [`Code::BadArguments`] if it is to give up its vote: a member that has one can only go.
fn change(server: Server, present: &[MemberEntry]) -> Result<Vec<MembershipChange>, Code> {
    let client: BTreeMap<String, String> =
        server.client_address().into_iter().map(|client| (PROTOCOL_NAME.to_owned(), client)).collect();
    let Server { id, peer, is_observer, .. } = server;
    let id = NodeId(id);
    let Some(member) = present.iter().find(|member| id_of(member.address.id) == id.0) else {
        let member = MemberAddress { id, name: format!("m{}", id.0), peer, client, priority: 0 };
        return Ok(vec![MembershipChange::Add { member, learner: is_observer }]);
    };
    if is_observer && (member.voter || member.promoting) {
        info!("membership change of a client refused: server.{} is a voter and cannot become an observer", id.0);
        return Err(Code::BadArguments);
    }
    let mut changes = Vec::new();
    let is_moved = member.address.peer != peer
        || client.iter().any(|(name, address)| member.address.client.get(name) != Some(address));
    if is_moved {
        changes.push(MembershipChange::Update { id, name: None, peer: Some(peer), client, priority: None });
    }
    if !is_observer && !member.voter && !member.promoting {
        changes.push(MembershipChange::Promote { id });
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, voter: bool) -> MemberEntry {
        let peer = format!("10.0.0.{id}:2888");
        let address =
            MemberAddress { id: NodeId(id), name: format!("m{id}"), peer, client: BTreeMap::new(), priority: 0 };
        MemberEntry { address, voter, promoting: false, added_unix_milliseconds: 0, release: String::new() }
    }

    fn check(joining: Option<&str>, leaving: Option<&str>, all: Option<&str>) -> Result<Vec<MembershipChange>, Code> {
        let text = |text: Option<&str>| text.map(str::to_owned);
        let wanted = Reconfiguration { joining: text(joining), leaving: text(leaving), all: text(all), version: -1 };
        wanted.plan(&[member(1, true), member(2, true), member(3, false)]).map(|plan| plan.changes)
    }

    #[test]
    fn what_is_gone_already_needs_no_change() {
        assert_eq!(check(None, Some("9"), None), Ok(vec![]));
        assert_eq!(check(None, None, None), Ok(vec![]));
        assert_eq!(check(None, Some("9, 2"), None), Ok(vec![MembershipChange::Remove { id: NodeId(2) }]));
        assert_eq!(check(Some("server.3=10.0.0.3:2888:3888:observer"), Some("3"), None), Ok(vec![]), "it is to stay");
        let all = "server.1=10.0.0.1:2888:3888,server.2=10.0.0.2:2888:3888\nversion=5";
        assert_eq!(check(None, None, Some(all)), Ok(vec![MembershipChange::Remove { id: NodeId(3) }]));
    }

    #[test]
    fn wishes_that_cannot_be() {
        assert_eq!(check(None, Some("1,2"), None), Err(Code::BadArguments), "nobody would be left to vote");
        assert_eq!(check(None, Some("x"), None), Err(Code::MarshallingError));
        assert_eq!(check(Some("nonsense"), None, None), Err(Code::BadArguments));
        assert_eq!(check(Some("server.1=10.0.0.1:2888:3888:observer"), None, None), Err(Code::BadArguments));
        assert_eq!(check(None, None, Some("")), Err(Code::BadArguments));
    }
}
