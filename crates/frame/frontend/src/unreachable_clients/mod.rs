//! Notices that the network drops the packets of most clients. Knows no protocol.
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

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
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
        let Paths { ports, arrivals, had_sockets, hosts, .. } = &mut *self.lock();
        let is_own = |local: SocketAddr| {
            ports
                .iter()
                .any(|port| port.port() == local.port() && (port.ip().is_unspecified() || port.ip() == local.ip()))
        };
        let own = sockets.iter().filter(|socket| is_own(socket.local)).map(|socket| (socket.client, socket.path));
        *had_sockets = own.clone().next().is_some();
        hosts.note(own.chain(std::mem::take(arrivals).into_iter().map(|host| (host, Path::Answering))), Instant::now());
        hosts.has_lost()
    }

    fn encode(&self) -> String {
        let answering = &self.lock().hosts.answering;
        answering.iter().take(HOSTS_MAX).map(|(host, count)| format!("{host} {count}\n")).collect()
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
        sleep(SAMPLE_INTERVAL).await;
        let is_used = protocols.iter().any(|(_, scope)| scope.connections.open() > 0 || scope.paths.lock().had_sockets);
        let sockets = if is_used { spawn_blocking(sockets::read).await.unwrap_or_default() } else { Vec::new() };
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
