//! A member whose own name leads to loopback, while its peers are on other machines. Debian's usual `/etc/hosts` causes that.
//!
//! The member would listen where no peer reaches it. It cannot choose another address, because that would open its ports to networks
//! that the file does not name.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use node::{BoundPort, LOG_FOLDER, LOOKUP_TIMEOUT, Resolver};
use settings::translation::Address;
use tokio::task::JoinSet;
use tracing::warn;

use crate::config::{Configuration, PEER};

/// The longest wait for the names of the peers. A name without an answer proves nothing.
const PEERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The message for a member that its peers cannot reach, by how sure that is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unreachable {
    /// The member must not start.
    Error(String),
    /// The member may start.
    Warning(String),
}

/// Fails if a new member would be unreachable, and warns for a member with data.
pub(super) async fn refuse_loopback_name(configuration: &Configuration) -> anyhow::Result<()> {
    match check(configuration, &Resolver::default()).await {
        Some(Unreachable::Error(message)) => anyhow::bail!(message),
        Some(Unreachable::Warning(message)) => warn!("{message}"),
        None => {}
    }
    Ok(())
}

pub(crate) async fn check(configuration: &Configuration, resolver: &Resolver) -> Option<Unreachable> {
    let stated = &configuration.own().addresses[PEER];
    // With `listen.peer` or a loopback address in the file, the operator has chosen.
    let own = Address::read(stated).filter(|own| !own.is_loopback() && !configuration.listen.contains_key(PEER))?;
    let found = resolver.resolve(stated, LOOKUP_TIMEOUT).await.ok()?;
    if !found.iter().all(|address| address.ip().is_loopback()) {
        return None;
    }

    let peer = peer_elsewhere(configuration, resolver).await?;
    let Address { host, port } = own;
    let message = format!(
        "{host} (members.peer of {}) resolves only to the loopback address {}, where {peer} cannot reach it. Give {host} its network \
         address in /etc/hosts, or set listen.peer = \"[::]:{port}\" and the other ports in [listen]",
        configuration.member,
        found[0].ip()
    );
    // A member that has run before may be reached through a proxy on its machine.
    let has_run = has_data(&configuration.data_folder());
    Some(if has_run { Unreachable::Warning(message) } else { Unreachable::Error(message) })
}

/// Whether a member has used the data folder.
pub(crate) fn has_data(data: &Path) -> bool {
    data.join(LOG_FOLDER).join("identity").exists()
}

/// The name of a member on another machine.
async fn peer_elsewhere(configuration: &Configuration, resolver: &Resolver) -> Option<String> {
    let mut lookups = JoinSet::new();
    for member in configuration.members.iter().filter(|member| member.name != configuration.member) {
        let member = member.clone();
        let resolver = resolver.clone();
        lookups.spawn(async move {
            let found = resolver.resolve(&member.addresses[PEER], PEERS_TIMEOUT).await.ok()?;
            if found.into_iter().any(is_of_this_machine) { None } else { Some(member.name) }
        });
    }
    lookups.join_all().await.into_iter().flatten().min()
}

fn is_of_this_machine(mut address: SocketAddr) -> bool {
    address.set_port(0);
    address.ip().is_loopback() || BoundPort::at(address).is_ok()
}

#[cfg(test)]
mod tests {
    use std::{fs, io};

    use super::*;
    use crate::config::parse;

    /// The finding for m1, on a machine whose `/etc/hosts` has `127.0.1.1 node1`.
    async fn finding(hosts: [&str; 2], listen: &str, has_run: bool) -> Option<Unreachable> {
        let folder = tempfile::tempdir().unwrap();
        if has_run {
            fs::create_dir_all(folder.path().join("d/log")).unwrap();
            fs::write(folder.path().join("d/log/identity"), "").unwrap();
        }
        let member = |id: usize| {
            let host = hosts[id - 1];
            let addresses = format!("peer = \"{host}:{id}1\"\netcd = \"{host}:{id}2\"\nadmin = \"{host}:{id}3\"");
            format!("[[members]]\nid = {id}\nname = \"m{id}\"\n{addresses}\n")
        };
        let text = format!("ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n{listen}\n{}{}", member(1), member(2));
        let configuration = parse(&folder.path().join("m1.toml"), &text).unwrap().configuration;

        let resolver = Resolver::new(Duration::ZERO, |host| match host {
            "node1" => Ok(vec![([127, 0, 1, 1], 0).into()]),
            "node2" => Ok(vec![([203, 0, 113, 77], 0).into()]),
            _ => Err(io::ErrorKind::NotFound.into()),
        });
        check(&configuration, &resolver).await
    }

    #[tokio::test]
    async fn a_new_member_whose_name_gives_only_loopback_is_refused_and_one_with_data_is_warned() {
        let message = "node1 (members.peer of m1) resolves only to the loopback address 127.0.1.1, where m2 cannot reach it. Give \
                       node1 its network address in /etc/hosts, or set listen.peer = \"[::]:11\" and the other ports in [listen]";
        let hosts = ["node1", "203.0.113.77"];
        assert_eq!(finding(hosts, "", false).await, Some(Unreachable::Error(message.to_owned())));
        assert_eq!(finding(hosts, "", true).await, Some(Unreachable::Warning(message.to_owned())));
    }

    #[tokio::test]
    async fn a_set_up_that_can_work_has_no_finding() {
        assert_eq!(finding(["node1", "node2"], "listen.peer = \"node1:11\"", false).await, None);
        for hosts in [["node1", "node1"], ["node1", "unknown"], ["127.0.0.1", "node2"], ["node2", "node1"]] {
            assert_eq!(finding(hosts, "", false).await, None, "{hosts:?}");
        }
    }
}
