//! The members as Sentinels, and the reserved set that names the leader's port for locks.

use node::{MemberStatus, NodeId, Status};
use plumbing::address::{HostPort, bare};

use crate::controller::{Address, Mode, Server, Topology};
use crate::settings::PROTOCOL_NAME;

/// The name of the port for locks in the list of members.
const LOCK_PORT_NAME: &str = "redis";

/// A member, as `SENTINEL SENTINELS` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) run_id: String,
    pub(super) address: Address,
    pub(super) is_connected: bool,
}

/// `SENTINEL MYID`: 40 hex digits. All members compute the same for a member, also after a restart.
pub(super) fn run_id(ensemble_id: u64, member: NodeId) -> String {
    format!("{ensemble_id:016x}{:024x}", member.0)
}

fn client_address(member: &MemberStatus, port_name: &str) -> Option<Address> {
    let HostPort { host, port } = HostPort::parse(member.client.get(port_name)?)?;
    Some(Address::new(bare(host), port))
}

/// The other members that serve Sentinel's clients.
pub(super) fn peers(ensemble_id: u64, status: &Status) -> Vec<Peer> {
    let peer = |member: &MemberStatus| {
        let address = client_address(member, PROTOCOL_NAME)?;
        Some(Peer { run_id: run_id(ensemble_id, member.id), address, is_connected: member.connected })
    };
    status.members.iter().filter(|member| member.id != status.id).filter_map(peer).collect()
}

/// The topology of the reserved set. Its master is the leader, and its epoch is the term. `None`: no member has a port for locks.
///
/// Every member serves the same locks, so the first connected one stands in for a leader without that port.
pub(super) fn lock_topology(ensemble_id: u64, status: &Status) -> Option<Topology> {
    let servers = status.members.iter().filter_map(|member| Some((member, client_address(member, LOCK_PORT_NAME)?)));
    let (member, address) =
        servers.min_by_key(|(member, _)| (Some(member.id) != status.leader, !member.connected, member.id))?;
    let master = Server { run_id: run_id(ensemble_id, member.id), ..Server::at(address) };
    Some(Topology { master, epoch: status.term, mode: Mode::Active.into(), ..Topology::default() })
}
