//! Fast fencing: a broker whose process is gone is fenced long before its session times out. This is Kafka's part of the
//! [failure detector](frontend::failure_detector): the policy, the probe of a broker's listeners, and the command.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use frontend::failure_detector::{
    Evidence, Finding, Monitor, Outcome, Policy, Probe, ProbeResult, Verdict, probe_port,
};
use tokio::net::lookup_host;
use tokio::time::timeout;
use tracing::{info, warn};

use super::fencing_log::Cause;
use super::shared::{Shared, SubmitError};
use crate::command::Command;
use crate::error::shown;
use crate::records::Endpoint;
use crate::settings::Settings;
use crate::tables::Tables;

/// The time in which a name must resolve, and a port must accept or refuse a connection.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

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

    async fn conclude(&self, Verdict { key: broker, finding, evidence }: Verdict<i32>) {
        match finding {
            Finding::Refused => fence(self, broker, &evidence).await,
            Finding::MassLoss { lost, connected } => {
                warn!(missing = lost, connected, "most brokers lost their connections at once: their sessions decide");
            }
            Finding::Unresponsive | Finding::Inconclusive => {
                info!(broker, %evidence, "a broker closed its connections, and its ports do not refuse: its session decides");
            }
        }
    }
}

/// Tries each port at its advertised address, and at the one from which the broker connected: a proxy may refuse in the broker's
/// place. The outcome is a refusal only if all of them refuse.
async fn probe_listeners(listeners: &[Endpoint], source: Option<IpAddr>) -> ProbeResult {
    let mut refused = Vec::new();
    for Endpoint { host, port, .. } in listeners {
        let Ok(Ok(found)) = timeout(PROBE_TIMEOUT, lookup_host((&**host, *port))).await else {
            return ProbeResult { outcome: Outcome::Unanswered, target: format!("{:?}", shown(host)) };
        };
        let addresses: BTreeSet<SocketAddr> = found.chain(source.map(|source| (source, *port).into())).collect();
        for address in addresses {
            match probe_port(address, PROBE_TIMEOUT).await {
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

async fn fence(shared: &Shared, broker: i32, evidence: &Evidence) {
    let known = Tables(&shared.member.view()).broker(broker).filter(|known| !known.fenced);
    // In this order: a new process is unfenced only by a heartbeat, and then it has a connection.
    let Some(epoch) = known.map(|known| known.broker_epoch).filter(|_| !shared.detector.is_connected(&broker)) else {
        return;
    };
    shared.fence_causes.note(broker, epoch, Cause::Gone);
    let mut fenced = shared.submit(&Command::Fence { broker, epoch, evidence: Some(evidence.to_string()) }).await;
    if matches!(fenced, Err(SubmitError::Malformed)) {
        // The leader has an older version, which knows the command only without evidence.
        fenced = shared.submit(&Command::Fence { broker, epoch, evidence: None }).await;
    }
    let milliseconds = evidence.elapsed.as_millis();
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
