//! The members that stop during an operation. A request may fail if its client's own member, or the majority, has stopped.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use anyhow::Context as _;

use super::site::{NODES, Site};
use crate::faults::meter::Failure;
use crate::faults::network::MEMBERS;

/// A stopping member closes the ports of its clients first, and a starting one opens them last.
const ETCD_PORT: u16 = 2379;
const POLL: Duration = Duration::from_millis(100);
/// A client can notice a stop this long before the probe does.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The probes of one operation.
pub(super) struct Probes {
    running: Vec<(Sender<()>, JoinHandle<Option<Instant>>)>,
}

/// The machines whose member has stopped, each with the first time.
pub(super) struct Absences(BTreeMap<u8, Instant>);

impl Probes {
    pub(super) fn start(site: &Site) -> anyhow::Result<Probes> {
        let mut running = Vec::new();
        for node in NODES {
            let address: SocketAddr = site.host(node).address(ETCD_PORT).parse()?;
            let (sender, ended) = channel();
            let probe = move || {
                while ended.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                    if TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_err() {
                        return Instant::now().checked_sub(PROBE_TIMEOUT + POLL);
                    }
                }
                None
            };
            running.push((sender, spawn(probe)));
        }
        Ok(Probes { running })
    }

    pub(super) fn finish(self) -> anyhow::Result<Absences> {
        let mut absences = BTreeMap::new();
        for (node, (sender, probe)) in NODES.into_iter().zip(self.running) {
            drop(sender);
            absences.extend(probe.join().ok().context("a probe has panicked")?.map(|since| (node, since)));
        }
        Ok(Absences(absences))
    }
}

impl Absences {
    /// Whether the failure may come from a stopped member. A client without a member of its own can use any.
    pub(super) fn explain(&self, failure: &Failure) -> bool {
        let stopped: Vec<u8> =
            self.0.iter().filter(|(_, since)| **since <= failure.at).map(|(node, _)| *node).collect();
        let own = NODES.into_iter().zip(MEMBERS).find(|(_, host)| failure.service.ends_with(&format!(" of {host}")));
        match own {
            Some((node, _)) => stopped.contains(&node) || stopped.len() > NODES.len() / 2,
            None => !stopped.is_empty(),
        }
    }
}
