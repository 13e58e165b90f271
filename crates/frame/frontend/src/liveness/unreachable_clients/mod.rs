//! Notices that the network drops the packets of most clients.
//!
//! Requests prove nothing, since clients may be idle. But the system of an idle or paused client still acknowledges TCP's packets.
//! `sockets` reads which clients do not, and `hosts` decides. A client that has moved to another member is not cut off, so a member with
//! silent clients asks the others for theirs.

mod hosts;
mod sockets;

use std::collections::BTreeSet;
use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use node::{Handle, PeerAnswer, ProtocolId, Topic};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tracing::warn;

use self::hosts::{Counts, HOSTS_MAX, Hosts};
use self::sockets::{Path, Socket};
use crate::Scope;
use crate::view::Problem;

/// A question is empty. An answer has a line for each host that answers: its address, a space, and the number of its connections.
const TOPIC_NUMBER: u8 = 129;

/// While all clients answer. An idle client's path is unclear after 6 seconds, and silent after 10. So a cut shows within 12.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(6);
const SAMPLE_INTERVAL_IN_DOUBT: Duration = Duration::from_secs(2);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The paths to the clients of one protocol.
#[derive(Debug, Default)]
pub struct ClientPaths(Mutex<Paths>);

#[derive(Debug, Default)]
struct Paths {
    ports: BTreeSet<SocketAddr>,
    /// The hosts that have connected since the last sample. Their connections may be too short for one.
    arrivals: BTreeSet<IpAddr>,
    had_sockets: bool,
    is_in_doubt: bool,
    hosts: Hosts,
    unreachable: usize,
}

impl ClientPaths {
    pub(crate) fn listen_on(&self, ports: impl Iterator<Item = SocketAddr>) {
        self.lock().ports.extend(ports);
    }

    pub(crate) fn accepted(&self, client: IpAddr) {
        let arrivals = &mut self.lock().arrivals;
        if arrivals.len() < HOSTS_MAX {
            arrivals.insert(client);
        }
    }

    /// The hosts that are cut off. It is a warning, because their machines may just be gone.
    #[must_use]
    pub fn problem(&self) -> Problem {
        let text = "client addresses that stopped answering without closing their connections";
        let advice = "Check the network, firewall and load balancer between the clients and the members.";
        Problem::warning("clients_unreachable", text, advice).with_count(self.lock().unreachable as u64).local()
    }

    /// Takes a sample, and returns whether any host is lost.
    fn note(&self, sockets: &[Socket]) -> bool {
        let Paths { ports, arrivals, had_sockets, is_in_doubt, hosts, .. } = &mut *self.lock();
        let is_own = |local: SocketAddr| {
            ports
                .iter()
                .any(|port| port.port() == local.port() && (port.ip().is_unspecified() || port.ip() == local.ip()))
        };
        let own = sockets.iter().filter(|socket| is_own(socket.local)).map(|socket| (socket.client, socket.path));
        *had_sockets = own.clone().next().is_some();
        *is_in_doubt = hosts.has_lost() || own.clone().any(|(_, path)| path != Path::Answering);
        hosts.note(own.chain(std::mem::take(arrivals).into_iter().map(|host| (host, Path::Answering))), Instant::now());
        hosts.has_lost()
    }

    /// The ports, if they can have a socket.
    fn used_ports(&self, has_connections: bool) -> BTreeSet<SocketAddr> {
        let paths = self.lock();
        let is_used = has_connections || paths.had_sockets || !paths.arrivals.is_empty();
        if is_used { paths.ports.clone() } else { BTreeSet::new() }
    }

    fn encode(&self) -> String {
        let paths = self.lock();
        let arrivals = paths.arrivals.iter().filter(|host| !paths.hosts.answering.contains_key(host));
        let answering = arrivals.map(|host| (host, &1)).chain(&paths.hosts.answering);
        answering.take(HOSTS_MAX).map(|(host, count)| format!("{host} {count}\n")).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Paths> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn decode(answer: &PeerAnswer) -> Option<Counts> {
    let PeerAnswer::Answered(bytes) = answer else { return None };
    let pairs = str::from_utf8(bytes).ok()?.lines().filter_map(|line| line.split_once(' '));
    pairs.map(|(host, count)| host.parse().ok().zip(count.parse().ok())).collect()
}

/// Keeps [`ClientPaths::problem`] of these protocols up to date. It never ends.
pub async fn watch(member: Handle, protocols: Vec<(ProtocolId, Arc<Scope>)>) {
    let topic = |protocol| Topic { protocol, number: TOPIC_NUMBER };
    let mut servers = JoinSet::new();
    for (protocol, scope) in protocols.clone() {
        servers.spawn(member.answer_members(topic(protocol), move |_, _| ready(Some(scope.paths.encode().into()))));
    }

    loop {
        let is_in_doubt = protocols.iter().any(|(_, scope)| scope.paths.lock().is_in_doubt);
        sleep(if is_in_doubt { SAMPLE_INTERVAL_IN_DOUBT } else { SAMPLE_INTERVAL }).await;
        let ports: Vec<_> =
            protocols.iter().flat_map(|(_, scope)| scope.paths.used_ports(scope.connections.open() > 0)).collect();
        let sockets = spawn_blocking(move || sockets::read(&ports)).await.unwrap_or_default();

        let mut asked = Vec::new();
        for (protocol, scope) in &protocols {
            let ask = || member.ask_members(topic(*protocol), Vec::new().into(), ANSWER_TIMEOUT);
            asked.push((scope, scope.paths.note(&sockets).then(ask)));
        }

        for (scope, answers) in asked {
            let others = match answers {
                Some(answers) => answers.all().await.values().filter_map(decode).collect(),
                None => Vec::new(),
            };
            let mut paths = scope.paths.lock();
            let hosts = paths.hosts.judge(&others);
            if let (0, Some(example)) = (paths.unreachable, hosts.first()) {
                warn!(addresses = hosts.len(), %example, "most {} clients are unreachable", scope.name);
            }
            paths.unreachable = hosts.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unanswered_packet_quickens_the_samples_and_a_new_client_needs_none() {
        let local = SocketAddr::from(([10, 0, 0, 1], 2379));
        let client = IpAddr::from([10, 0, 0, 9]);
        let paths = ClientPaths::default();
        paths.listen_on([local].into_iter());
        assert!(paths.used_ports(false).is_empty());
        paths.accepted(client);
        assert_eq!((paths.encode().as_str(), paths.used_ports(false)), ("10.0.0.9 1\n", [local].into()));
        for path in [Path::Answering, Path::Unclear, Path::Answering, Path::Silent] {
            assert_eq!(paths.note(&[Socket { local, client, path }]), path == Path::Silent);
            assert_eq!(paths.lock().is_in_doubt, path != Path::Answering);
        }
    }
}
