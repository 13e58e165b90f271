//! Fast fencing: a broker whose process is gone is fenced long before its session times out. This is Kafka's part of the
//! [failure detector](frontend::liveness::failure_detector): the policy, the probes for this member and for others, and the command.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use frontend::liveness::failure_detector::{
    Evidence, Finding, Monitor, Outcome, Policy, Probe, ProbeResult, Verdict, Witness, Witnesses, probe_port,
};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use super::fencing_log::Cause;
use super::shared::Shared;
use crate::command::Command;
use crate::error::shown;
use crate::explain::broker_subject;
use crate::prepare::partition_at_risk_without;
use crate::records::Endpoint;
use crate::settings::Settings;
use crate::tables::Tables;

/// The time in which a name must resolve, and a port must accept or refuse a connection.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The wait for the probes of other members.
pub(super) const WITNESS_TIMEOUT: Duration = Duration::from_millis(1500);

/// The pause between two looks for the successors of a dead broker. After [`SUCCESSOR_TIME`] they are late, and the pause is longer.
const SUCCESSOR_INTERVALS: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(100)];
const SUCCESSOR_TIME: Duration = Duration::from_secs(1);

/// With a broker's ID, the subject that asks other members for its ports. `broker/ID` asks whether the broker reaches them.
const PORTS: &str = "ports";

/// The most addresses that the evidence names.
const ADDRESSES_SHOWN: usize = 4;

/// Only refusals count: a broker that does not answer may be paused, and its session decides.
pub(super) fn policy(settings: &Settings) -> Policy {
    Policy {
        is_enabled: settings.fast_fencing,
        refusals: 3,
        timeouts: None,
        interval: Duration::from_millis(50),
        window: Duration::from_secs(3),
        // Also for the only broker: no other one could take over.
        mass_loss: Some(1),
        // Missed heartbeats are left to the session.
        repeat_after: Duration::ZERO,
    }
}

impl Monitor for Shared {
    type Key = i32;

    /// A leader that no majority has lately confirmed may be cut off from the brokers too.
    fn may_probe(&self) -> bool {
        self.is_active()
    }

    fn live(&self) -> BTreeSet<i32> {
        let brokers = Tables(&self.member.view()).brokers();
        brokers.iter().filter(|broker| !broker.fenced).map(|broker| broker.broker_id).collect()
    }

    async fn probe(&self, probe: &Probe<i32>) -> ProbeResult {
        let listeners = Tables(&self.member.view()).broker(probe.key).map(|broker| broker.endpoints);
        probe_listeners(&listeners.unwrap_or_default(), probe.source).await
    }

    fn witnesses(&self, broker: &i32) -> Option<(&Witnesses, String)> {
        Some((&self.witnesses, format!("{PORTS}/{broker}")))
    }

    async fn conclude(&self, Verdict { key: broker, finding, evidence }: Verdict<i32>) {
        match finding {
            Finding::Refused => fence(self, broker, &evidence).await,
            Finding::MassLoss { lost, connected } => {
                warn!(missing = lost, connected, "most brokers lost their connections at once: their sessions decide");
            }
            Finding::Unresponsive | Finding::Inconclusive => {
                info!(broker, %evidence, "a broker closed its connections, and may be alive: its session decides");
            }
        }
    }
}

/// Brokers connect to controllers, so their fetches decide about a hand-over. An open port says nothing about that direction.
impl Witness for Shared {
    async fn observe(&self, subject: &str) -> Option<Outcome> {
        let (kind, broker) = subject.split_once('/')?;
        let broker = Tables(&self.member.view()).broker(broker.parse().ok()?)?;
        if kind == PORTS {
            return Some(probe_listeners(&broker.endpoints, None).await.outcome);
        }
        if is_reached_by(self, broker.broker_id) {
            return Some(Outcome::Answered);
        }
        let has_led = self.contacts().has_led_lately(Instant::now());
        (has_led || *self.active.borrow()).then_some(Outcome::Unanswered)
    }

    fn unreached(&self) -> Vec<String> {
        let brokers = Tables(&self.member.view()).brokers().into_iter().map(|broker| broker.broker_id);
        brokers.filter(|&broker| self.is_active() && !is_reached_by(self, broker)).map(broker_subject).collect()
    }
}

fn is_reached_by(shared: &Shared, broker: i32) -> bool {
    let view = shared.member.view();
    let now = Instant::now();
    let is_active = *shared.active.borrow();
    if is_active {
        shared.contacts().is_following(Tables(&view), broker, now)
    } else {
        shared.contacts().is_searching(Tables(&view), broker, now)
    }
}

/// Tries each port at its advertised address, and at the one from which the broker connected: a proxy may refuse in the broker's
/// place. The outcome is a refusal only if all of them refuse.
async fn probe_listeners(listeners: &[Endpoint], source: Option<IpAddr>) -> ProbeResult {
    let mut refused = Vec::new();
    for Endpoint { host, port, .. } in listeners {
        let Ok(found) = node::resolve(&format!("{host}:{port}"), PROBE_TIMEOUT).await else {
            return ProbeResult { outcome: Outcome::Unresolved, target: format!("{:?}", shown(host)) };
        };
        let addresses: BTreeSet<SocketAddr> =
            found.into_iter().chain(source.map(|source| (source, *port).into())).collect();
        for address in addresses {
            match probe_port(&address.to_string(), PROBE_TIMEOUT).await {
                Outcome::Refused => refused.push(address.to_string()),
                outcome => return ProbeResult { outcome, target: address.to_string() },
            }
        }
    }
    let target = match refused.len() {
        // A broker without listeners has no port that could refuse.
        0 => return ProbeResult { outcome: Outcome::Unanswered, target: "a broker without listeners".to_owned() },
        1..=ADDRESSES_SHOWN => refused.join(" and "),
        count => format!("{} and {} more", refused[..ADDRESSES_SHOWN].join(", "), count - ADDRESSES_SHOWN),
    };
    ProbeResult { outcome: Outcome::Refused, target }
}

/// Waits until each partition of the broker has a successor that was heard after `lost_at`. An open connection proves no life, since that
/// of a dead host stays open. `false`: the broker is back, its session has ended, or this member is no longer the controller.
async fn await_successors(shared: &Shared, broker: i32, lost_at: Instant) -> bool {
    let began = Instant::now();
    let session = Tables(&shared.member.view()).session(broker);
    shared.end_fetches.notify_waiters();

    let mut searched = None;
    let mut at_risk = None;
    let mut is_late = false;
    loop {
        sleep(SUCCESSOR_INTERVALS[usize::from(is_late)]).await;
        let has_session = session.is_some() && Tables(&shared.member.view()).session(broker) == session;
        if !has_session || !*shared.active.borrow() || shared.detector.is_connected(&broker) {
            return false;
        }

        let mut alive = shared.contacts().heard_since(lost_at);
        alive.retain(|other| shared.detector.is_connected(other));
        if searched.as_ref() != Some(&alive) {
            searched = Some(alive.clone());
            let view = shared.member.view();
            let rules = shared.settings.rules.clone();
            let search = move || partition_at_risk_without(Tables(&view), &rules, broker, |id| alive.contains(&id));
            let Ok(found) = spawn_blocking(search).await else { return false };
            at_risk = found;
        }

        let Some(partition) = &at_risk else { return true };
        if !is_late && began.elapsed() >= SUCCESSOR_TIME {
            is_late = true;
            warn!(
                broker,
                partition, "a broker seems dead, but no other replica in sync is known to live: it keeps its session"
            );
        }
    }
}

async fn fence(shared: &Shared, broker: i32, evidence: &Evidence) {
    let now = Instant::now();
    // A broker that returns within its session keeps its records.
    if !await_successors(shared, broker, now.checked_sub(evidence.elapsed).unwrap_or(now)).await {
        return;
    }

    let known = Tables(&shared.member.view()).broker(broker).filter(|known| !known.fenced);
    let Some(epoch) = known.map(|known| known.broker_epoch) else { return };
    // In this order: a new process is unfenced only by a heartbeat, and then it has a connection.
    if shared.detector.is_connected(&broker) {
        return;
    }

    shared.fence_causes.note(broker, epoch, Cause::Gone);
    let fenced = shared.submit(&Command::Fence { broker, epoch, evidence: evidence.to_string() }).await;
    let milliseconds = (evidence.elapsed + now.elapsed()).as_millis();
    match fenced {
        Ok(_) => {
            info!(
                broker,
                "broker fenced {milliseconds} ms after its last connection: all its ports refuse connections"
            );
        }
        Err(error) => {
            shared.fence_causes.take(broker, epoch);
            warn!(broker, "cannot fence a dead broker, its session decides: {error}");
        }
    }
}
