//! The driver of the failure detector: it runs probes and verdicts as tasks, and keeps the time. Decides nothing.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::{Action, Detector, Outcome, Policy, Probe, ProbeResult, Verdict, Witnesses};

/// The most probes under way. Further ones wait.
const PROBES_MAX: usize = 256;

/// The pause after a poll. Each poll reads all live processes, so events that come together share one.
const POLL_PAUSE: Duration = Duration::from_millis(5);

/// The pause between two calls of [`Monitor::may_probe`] while it is false.
const SUSPENDED_PAUSE: Duration = Duration::from_millis(20);

/// The part of a protocol in the detection of failures.
pub trait Monitor: Send + Sync + 'static {
    /// Identifies a process, such as its ID or its address.
    type Key: Ord + Clone + Send + Sync + 'static;

    /// Whether this member may probe and conclude now. Otherwise examinations wait, and lost connections still count for a mass loss.
    fn may_probe(&self) -> bool {
        true
    }

    /// The processes that the replicated state takes for alive. Only these are examined. It is called only during examinations.
    fn live(&self) -> BTreeSet<Self::Key>;

    /// Probes a process once, within a timeout of its own.
    fn probe(&self, probe: &Probe<Self::Key>) -> impl Future<Output = ProbeResult> + Send;

    /// The members that must confirm a death, and their name for this process. `None`: this member decides alone.
    fn witnesses(&self, _key: &Self::Key) -> Option<(&Witnesses, String)> {
        None
    }

    /// Acts on a verdict, in a task of its own.
    fn conclude(&self, verdict: Verdict<Self::Key>) -> impl Future<Output = ()> + Send;
}

/// A [`Detector`] that the connections of a protocol share. Clones are the same detector.
#[derive(Clone)]
pub struct FailureDetector<K>(Arc<Inner<K>>);

struct Inner<K> {
    detector: Mutex<Detector<K>>,
    /// Notified when an examination begins.
    began: Notify,
}

/// One connection of a process, until this value is dropped.
#[must_use = "dropping the guard counts as the end of the connection"]
pub struct ConnectionGuard<K: Ord + Clone> {
    detector: FailureDetector<K>,
    key: K,
}

impl<K: Ord + Clone> FailureDetector<K> {
    /// A detector that knows no process. It probes only while [`FailureDetector::run`] runs.
    #[must_use]
    pub fn new(policy: Policy) -> FailureDetector<K> {
        FailureDetector(Arc::new(Inner { detector: Mutex::new(Detector::new(policy)), began: Notify::new() }))
    }

    /// Counts a connection of a process. That ends its examination, and the end of its last connection begins one.
    pub fn connect(&self, key: K, source: Option<IpAddr>) -> ConnectionGuard<K> {
        self.lock().connected(key.clone(), source);
        ConnectionGuard { detector: self.clone(), key }
    }

    /// Whether a process has a connection to this member.
    #[must_use]
    pub fn is_connected(&self, key: &K) -> bool {
        self.lock().is_connected(key)
    }

    /// A heartbeat came. That ends an examination for missed heartbeats.
    pub fn heartbeat(&self, key: &K) {
        self.lock().heartbeat(key);
    }

    /// A process has sent no heartbeat for the time `silence`. [`Policy::repeat_after`] limits the examinations that follow.
    pub fn missed_heartbeats(&self, key: K, silence: Duration) {
        if self.lock().missed_heartbeats(key, silence, Instant::now()) {
            self.0.began.notify_one();
        }
    }

    /// Forgets all processes without a connection.
    pub fn forget_disconnected(&self) {
        self.lock().forget_disconnected();
    }

    fn lock(&self) -> MutexGuard<'_, Detector<K>> {
        self.0.detector.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Ord + Clone + Send + Sync + 'static> FailureDetector<K> {
    /// Probes and concludes for as long as this future lives.
    pub async fn run<M: Monitor<Key = K>>(&self, monitor: Arc<M>) {
        let mut probes = JoinSet::<()>::new();
        let mut verdicts = JoinSet::<()>::new();
        loop {
            while probes.try_join_next().or_else(|| verdicts.try_join_next()).is_some() {}
            let due = if probes.len() < PROBES_MAX { self.lock().next_due() } else { None };
            if due.is_none_or(|due| due > Instant::now()) {
                tokio::select! {
                    () = self.0.began.notified() => {}
                    Some(_) = probes.join_next() => {}
                    () = sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => {}
                }
                continue;
            }

            if !monitor.may_probe() {
                sleep(SUSPENDED_PAUSE).await;
                continue;
            }

            let live = monitor.live();
            let actions = self.lock().poll(&live, PROBES_MAX - probes.len(), Instant::now());
            for action in actions {
                let detector = self.clone();
                let monitor = Arc::clone(&monitor);
                match action {
                    Action::Probe(probe) => probes.spawn(async move {
                        let result = monitor.probe(&probe).await;
                        let is_decisive = detector.lock().is_decisive(&probe, result.outcome);
                        let testimony = match monitor.witnesses(&probe.key) {
                            Some((witnesses, subject)) if is_decisive => {
                                Some(witnesses.confirm(&subject, result.outcome).await)
                            }
                            _ => None,
                        };
                        detector.lock().probed(&probe, result, testimony, Instant::now());
                    }),
                    Action::Verdict(verdict) => verdicts.spawn(async move { monitor.conclude(verdict).await }),
                };
            }

            sleep(POLL_PAUSE).await;
        }
    }
}

impl<K: Ord + Clone> Drop for ConnectionGuard<K> {
    fn drop(&mut self) {
        if self.detector.lock().disconnected(&self.key, Instant::now()) {
            self.detector.0.began.notify_one();
        }
    }
}

/// Opens a TCP connection to `host:port` and closes it at once. The look-up of a name may add half of `timeout`.
pub async fn probe_port(address: &str, timeout: Duration) -> Outcome {
    let Ok(found) = node::resolve(address, timeout / 2).await else { return Outcome::Unresolved };
    match tokio::time::timeout(timeout, node::connect_to_any(&found)).await {
        Ok(Ok(_)) => Outcome::Answered,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Outcome::Refused,
        Ok(Err(_)) | Err(_) => Outcome::Unanswered,
    }
}
