//! Liveness of brokers: the policy, the probe and the actions for [`frontend::liveness::failure_detector`]. Every member runs it.
//!
//! A broker whose port refuses the connections of most members is dead. A broker that answers nothing is only suspected, which shortens
//! the lease of its route. A member that has a connection of the broker refutes the suspicion, and the lease has its full time again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use frontend::is_stopping;
use frontend::liveness::failure_detector::{
    ConnectionGuard, Evidence, FailureDetector, Finding, Monitor, Outcome, Policy, Probe, ProbeResult, Trigger,
    Verdict, Witness, Witnesses, probe_port,
};
use node::Handle;
use state::{LeaseId, State};
use tokio::sync::{RwLock, Semaphore};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::info;

use super::requests::decide;
use super::{Shared, brokers};
use crate::command::{BrokerDown, Kind, Objection, Refute, Suspect};
use crate::explain::{BROKER_PREFIX, broker_subject};
use crate::prepare::PROTOCOL;
use crate::settings::RocketMqSettings;
use crate::tables;

/// How long a broker may take to accept a connection, and again to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the other members may take for their probes.
const WITNESS_TIMEOUT: Duration = Duration::from_millis(2600);
/// How long routes stay when all brokers have vanished together. Producers may still reach them.
const VANISHED_TIMEOUT: Duration = Duration::from_secs(120);
/// The most probes under way after a mass loss.
const PROBES_MAX: usize = 256;

/// How often the leader is told of a dead broker, and the time between. Afterwards, missing heartbeats tell it.
const ATTEMPTS: usize = 20;
const PAUSE: Duration = Duration::from_millis(100);

/// The most brokers that are noted for one connection. The brokers of a container share theirs. Further ones are left to their leases.
const BROKERS_MAX: usize = 64;

/// The brokers that this member watches, by their addresses.
pub(super) struct Liveness {
    pub(super) detector: FailureDetector<String>,
    pub(super) witnesses: Witnesses,
    /// Suspicions share it and refutations hold it alone, so that a refutation never overtakes a later suspicion of the same member.
    order: RwLock<()>,
    probes: Semaphore,
}

/// The brokers that use one connection.
#[derive(Default)]
pub(super) struct ConnectedBrokers(BTreeMap<String, ConnectionGuard<String>>);

impl ConnectedBrokers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn policy(settings: &RocketMqSettings) -> Policy {
    Policy {
        is_enabled: settings.fast_failover,
        refusals: 3,
        timeouts: Some(1),
        // The two pauses outlast a short refusal, and let the loss of further brokers show before an election.
        interval: Duration::from_millis(50),
        // The probe asks for an answer, which a dying process does not give although its port is still open.
        window: Duration::ZERO,
        // A single broker is always the majority.
        mass_loss: Some(2),
        repeat_after: settings.probe_after.max(PROBE_TIMEOUT),
    }
}

impl Liveness {
    pub(super) fn new(settings: &RocketMqSettings, member: &Handle) -> Liveness {
        Liveness {
            detector: FailureDetector::new(policy(settings)),
            witnesses: Witnesses::new(member.clone(), PROTOCOL, WITNESS_TIMEOUT),
            order: RwLock::new(()),
            probes: Semaphore::new(PROBES_MAX),
        }
    }

    /// Takes a heartbeat of the broker with this address, from the connection that has `brokers`.
    pub(super) fn note(&self, ConnectedBrokers(brokers): &mut ConnectedBrokers, address: &str) {
        if let Some((known, _)) = brokers.get_key_value(address) {
            self.detector.heartbeat(known);
        } else if brokers.len() < BROKERS_MAX && tables::is_name(address) {
            brokers.insert(address.to_owned(), self.detector.connect(address.to_owned(), None));
        }
    }
}

impl Monitor for Shared {
    type Key = String;

    fn live(&self) -> BTreeSet<String> {
        if is_stopping(&self.stopping) { BTreeSet::new() } else { tables::live_addresses(&self.member.view()) }
    }

    async fn probe(&self, request: &Probe<String>) -> ProbeResult {
        ProbeResult { outcome: probe(&request.key).await, target: request.key.clone() }
    }

    fn witnesses(&self, address: &String) -> Option<(&Witnesses, String)> {
        Some((&self.liveness.witnesses, address.clone()))
    }

    async fn conclude(&self, verdict: Verdict<String>) {
        let Verdict { key: address, finding, evidence } = verdict;
        match (finding, evidence.trigger) {
            (Finding::Inconclusive, _) => {}
            (_, Trigger::MissedHeartbeats) => report_silent(self, &address, &evidence).await,
            (Finding::Refused, Trigger::Disconnected) => {
                let cause = format!("the connection of broker {address} closed, and its port refused connections");
                report(self, &address, broker_down(self, &address, cause, &evidence)).await;
            }
            (Finding::Unresponsive, Trigger::Disconnected) => {
                suspect(self, &address, self.settings.disconnect_timeout).await;
            }
            // Masters keep their heartbeat timeouts. A suspicion is safe, since each other member can refute it.
            (Finding::MassLoss { lost, connected }, Trigger::Disconnected) => {
                info!(broker = ?address, lost, connected, "most brokers lost their connections: heartbeat timeouts decide on masters");
                let permit = self.liveness.probes.acquire().await;
                let outcome = probe(&address).await;
                drop(permit);
                match outcome {
                    Outcome::Answered | Outcome::Unresolved => {}
                    Outcome::Unanswered if connected == 0 => suspect(self, &address, VANISHED_TIMEOUT).await,
                    Outcome::Unanswered | Outcome::Refused => {
                        suspect(self, &address, self.settings.disconnect_timeout).await;
                    }
                }
            }
        }
    }
}

/// A subject is the address of a broker, to probe it. With [`BROKER_PREFIX`], it asks whether the broker's heartbeats arrive.
impl Witness for Shared {
    async fn observe(&self, subject: &str) -> Option<Outcome> {
        if let Some(address) = subject.strip_prefix(BROKER_PREFIX) {
            let (set, id, ..) =
                tables::live_replicas(&self.member.view()).into_iter().find(|(_, _, known, _)| known == address)?;
            let is_heard = self.heartbeats.hears(&set, id) == Some(true);
            return Some(if is_heard { Outcome::Answered } else { Outcome::Unanswered });
        }
        let address = self.live().take(subject)?;
        Some(match probe(&address).await {
            // A dead process keeps no connection, so a firewall refuses in its place.
            Outcome::Refused if self.liveness.detector.is_connected(&address) => Outcome::Answered,
            outcome => outcome,
        })
    }

    /// Brokers send their requests to the leader alone. A master that cannot reach it cannot drop a slave from the sync state set.
    fn unreached(&self) -> Vec<String> {
        let replicas = tables::live_replicas(&self.member.view()).into_iter();
        let silent = replicas.filter(|(set, id, ..)| self.heartbeats.hears(set, *id) == Some(false));
        silent.map(|(_, _, address, _)| broker_subject(&address)).collect()
    }
}

/// This member's objections to the replicas of a set. They are read before the candidates, so each other replica has its offset there.
pub(super) fn objections(shared: &Shared, state: &State, name: &str) -> Vec<Objection> {
    let Some(set) = tables::replica_set(state, name) else { return Vec::new() };
    let is_connected = |address: &str| shared.liveness.detector.is_connected(&address.to_owned());
    // A heartbeat since the loss of the master is enough: not every broker of a large container is noted for its connection.
    let is_up =
        |id| tables::live_replica(state, name, id).is_some_and(|(_, address)| set.is_vacant() || is_connected(address));
    let leads = shared.member.is_confirmed_leader();
    let reasons = shared.heartbeats.with_progress(name, |progress, now| progress.objections(&set, is_up, leads, now));
    reasons.into_iter().map(|(id, reason)| Objection { set: name.to_owned(), id, reason }).collect()
}

/// The system accepts connections for a stopped process, so only an answer proves that a broker works.
async fn probe(address: &str) -> Outcome {
    // The first connection closes at once: a broker with few threads must be free for the request.
    match probe_port(address, PROBE_TIMEOUT).await {
        Outcome::Answered if brokers::responds(address, PROBE_TIMEOUT).await => Outcome::Answered,
        // The system may have closed the port of a dead process meanwhile.
        Outcome::Answered if probe_port(address, PAUSE).await == Outcome::Refused => Outcome::Refused,
        Outcome::Answered => Outcome::Unanswered,
        outcome => outcome,
    }
}

/// Logs the death of a broker, and returns the command for the leader.
fn broker_down(shared: &Shared, address: &str, cause: String, evidence: &Evidence) -> Kind {
    info!("broker is dead: {cause} ({evidence})");
    let view = shared.member.view();
    let replicas = tables::live_replicas(&view);
    let sets = replicas.iter().filter(|(_, _, known, _)| known == address).map(|(set, ..)| set);
    let objections = sets.clone().flat_map(|set| objections(shared, &view, set)).collect();
    let candidates = sets.flat_map(|set| shared.heartbeats.candidates(&view, set)).collect();
    Kind::BrokerDown(BrokerDown {
        address: address.to_owned(),
        cause,
        candidates,
        evidence: evidence.to_string(),
        objections,
    })
}

/// The time since any member heard a replica, if it is `rocketmq.probe_after` or longer. The leader knows it.
pub(super) async fn overdue(shared: &Shared, lease: LeaseId) -> Option<Duration> {
    let left = shared.member.remaining(lease).await.ok()??;
    let silence = Duration::from_millis(left.granted_milliseconds.saturating_sub(left.ttl_milliseconds));
    (silence >= shared.settings.probe_after).then_some(silence)
}

/// A silent broker failed its probe. It is dead, unless a member has heard it meanwhile.
async fn report_silent(shared: &Shared, address: &str, evidence: &Evidence) {
    let replicas = tables::live_replicas(&shared.member.view());
    let Some((.., lease)) = replicas.into_iter().find(|(_, _, known, _)| known == address) else { return };
    if overdue(shared, lease).await.is_some() {
        let seconds = shared.settings.probe_after.as_secs_f64();
        let cause = format!("broker {address} sent no heartbeat for {seconds} seconds and does not answer");
        decide(&shared.member, broker_down(shared, address, cause, evidence)).await;
    }
}

async fn suspect(shared: &Shared, address: &str, time: Duration) {
    info!(
        "the connection of broker {address} closed, and it does not answer: its route ends in {time:?} unless a member has another"
    );
    let timeout_milliseconds = u64::try_from(time.as_millis()).expect("the key has a limit");
    let _turn = shared.liveness.order.read().await;
    report(shared, address, Kind::Suspect(Suspect { address: address.to_owned(), timeout_milliseconds })).await;
}

/// Tells the leader. It may have died with the broker: then the next one hears of it, unless the broker comes back first.
async fn report(shared: &Shared, address: &str, kind: Kind) {
    let key = address.to_owned();
    for _ in 0..ATTEMPTS {
        if shared.liveness.detector.is_connected(&key) || decide(&shared.member, kind.clone()).await.1.is_some() {
            return;
        }
        sleep(PAUSE).await;
    }
}

/// Refutes each suspicion of a broker that has a connection to this member.
pub(super) async fn refute_suspicions(shared: &Shared) {
    let mut changes = 0;
    let mut suspected = Vec::<String>::new();
    loop {
        sleep(PAUSE).await;
        let view = shared.member.view();
        if changes != tables::changes(&view) {
            changes = tables::changes(&view);
            let brokers = tables::all_brokers(&view).into_iter().map(|(_, _, broker)| broker);
            suspected = brokers.filter(|broker| broker.is_suspected).map(|broker| broker.address).collect();
        }
        drop(view);
        if suspected.iter().any(|address| shared.liveness.detector.is_connected(address)) {
            refute(shared, &suspected).await;
        }
    }
}

/// All refutations go at once. One after the other, the last of many would come after the end of its lease.
async fn refute(shared: &Shared, suspected: &[String]) {
    let _turn = shared.liveness.order.write().await;
    let mut refutations = JoinSet::new();
    for address in suspected.iter().filter(|address| shared.liveness.detector.is_connected(address)) {
        let member = shared.member.clone();
        let refutation = Kind::Refute(Refute { address: address.clone() });
        refutations.spawn(async move { decide(&member, refutation).await.0 });
    }
    refutations.join_all().await;
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use frontend::liveness::failure_detector::{Action, Detector};

    use super::*;

    /// The finding for a master that loses its connection at time 0, and the time of that finding. All times are milliseconds.
    fn examine_master(refuses_until: u64, slave_lost_at: Option<u64>) -> Option<(Finding, u64)> {
        let mut detector = Detector::new(policy(&RocketMqSettings::default()));
        let live = BTreeSet::from(["master", "slave"]);
        let began = Instant::now();
        detector.connected("master", None);
        detector.connected("slave", None);
        detector.disconnected(&"master", began);
        for time in 0..1000 {
            let now = began + Duration::from_millis(time);
            if slave_lost_at == Some(time) {
                detector.disconnected(&"slave", now);
            }
            let outcome = if time < refuses_until { Outcome::Refused } else { Outcome::Answered };
            while let Some(action) = detector.poll(&live, 1, now).pop() {
                match action {
                    Action::Probe(request) => {
                        detector.probed(&request, ProbeResult { outcome, target: String::new() }, None, now);
                    }
                    Action::Verdict(Verdict { key: "master", finding, .. }) => return Some((finding, time)),
                    Action::Verdict(_) => {}
                }
            }
        }
        None
    }

    #[test]
    fn a_master_outlasts_a_short_refusal_and_a_staggered_mass_loss() {
        assert_eq!(examine_master(u64::MAX, None), Some((Finding::Refused, 100)));
        assert_eq!(examine_master(99, None), Some((Finding::Inconclusive, 100)));
        assert_eq!(examine_master(u64::MAX, Some(99)), Some((Finding::MassLoss { lost: 2, connected: 0 }, 100)));
    }
}
