//! Liveness of servers: the policy and the probe for [`frontend::liveness::failure_detector`]. A verdict goes to the server's controller.
//!
//! Only a port that refuses connections gives a verdict. Silence is left to `down-after-milliseconds`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use frontend::liveness::failure_detector::{
    ConnectionGuard, FailureDetector, Finding, Monitor, Outcome, Policy, Probe, ProbeResult, Verdict,
};
use node::LogThrottle;
use tokio::sync::mpsc::Sender;
use tracing::info;

use super::Dialer;
use crate::controller::{Address, Input};

const POLICY: Policy = Policy {
    is_enabled: true,
    refusals: 3,
    timeouts: None,
    interval: Duration::from_millis(10),
    // If the port closes late, the first refused poll begins another examination.
    window: Duration::ZERO,
    // In a single set, a dead master and a dead replica are already the majority.
    mass_loss: Some(8),
    repeat_after: Duration::ZERO,
};

/// The failure detector of one term, for the servers of all sets.
pub(super) struct Liveness {
    detector: FailureDetector<u64>,
    /// The servers that are not known to be dead.
    live: Mutex<BTreeMap<u64, Target>>,
    last_key: AtomicU64,
    mass_loss_lines: LogThrottle,
}

/// A server, the dialer of its set, and the queue of its controller.
#[derive(Clone)]
struct Target {
    address: Address,
    dialer: Dialer,
    inputs: Sender<Input>,
}

/// One server in the failure detector, until this value is dropped.
pub(super) struct Watch {
    liveness: Arc<Liveness>,
    key: u64,
    target: Target,
    guard: Option<ConnectionGuard<u64>>,
    is_refusing: bool,
}

impl Liveness {
    pub(super) fn new() -> Arc<Liveness> {
        Arc::new(Liveness {
            detector: FailureDetector::new(POLICY),
            live: Mutex::default(),
            last_key: AtomicU64::new(0),
            mass_loss_lines: LogThrottle::default(),
        })
    }

    /// Probes and concludes for as long as this future lives.
    pub(super) async fn run(self: &Arc<Self>) {
        self.detector.run(Arc::clone(self)).await;
    }

    pub(super) fn watch(self: &Arc<Self>, address: Address, dialer: Dialer, inputs: Sender<Input>) -> Watch {
        let key = self.last_key.fetch_add(1, Ordering::Relaxed);
        Watch {
            liveness: Arc::clone(self),
            key,
            target: Target { address, dialer, inputs },
            guard: None,
            is_refusing: false,
        }
    }

    fn targets(&self) -> MutexGuard<'_, BTreeMap<u64, Target>> {
        self.live.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Monitor for Liveness {
    type Key = u64;

    fn live(&self) -> BTreeSet<u64> {
        self.targets().keys().copied().collect()
    }

    async fn probe(&self, probe: &Probe<u64>) -> ProbeResult {
        let target = self.targets().get(&probe.key).cloned();
        match target {
            Some(Target { address, dialer, .. }) => {
                ProbeResult { outcome: dialer.probe(&address).await, target: address.to_string() }
            }
            None => ProbeResult { outcome: Outcome::Unanswered, target: String::new() },
        }
    }

    async fn conclude(&self, verdict: Verdict<u64>) {
        match verdict.finding {
            Finding::Refused => {
                // A dead server must not count for a later mass loss. The lock orders this with `Watch::connect`.
                let target = {
                    let mut targets = self.targets();
                    if self.detector.is_connected(&verdict.key) { None } else { targets.remove(&verdict.key) }
                };
                if let Some(Target { address, inputs, .. }) = target {
                    // It fails only if the set is gone.
                    let _ = inputs.send(Input::Dead(address, verdict.evidence.to_string())).await;
                }
            }
            Finding::MassLoss { lost, connected } if self.mass_loss_lines.allows(Instant::now()) => {
                info!(lost, connected, "most Redis servers lost their connections: down-after-milliseconds decides");
            }
            _ => {}
        }
    }
}

impl Watch {
    /// The server has answered.
    pub(super) fn answered(&mut self) {
        self.is_refusing = false;
        if self.guard.is_none() {
            self.guard = Some(self.connect());
        }
    }

    /// The connection has closed. That begins an examination.
    pub(super) fn closed(&mut self) {
        self.guard = None;
    }

    /// A request has failed. The first refusal of a series begins an examination: the last one may have found the port still open.
    pub(super) fn failed(&mut self, is_refused: bool) {
        if is_refused && !self.is_refusing {
            drop(self.connect());
        }
        self.guard = None;
        self.is_refusing = is_refused;
    }

    fn connect(&self) -> ConnectionGuard<u64> {
        let mut targets = self.liveness.targets();
        targets.insert(self.key, self.target.clone());
        self.liveness.detector.connect(self.key, None)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.liveness.targets().remove(&self.key);
    }
}
