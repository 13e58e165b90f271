//! Fences a broker whose process is gone, long before its session times out. Two signs together say so: all its connections are
//! closed, and its ports refuse new ones. A port refuses only if nothing listens there, so a broker that is slow, paused or behind a
//! broken network never looks like that.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::fencing_log::Cause;
use super::presence::Gone;
use super::shared::Shared;
use crate::command::{Command, FenceReason};
use crate::records::RegisterBrokerRecord;
use crate::tables::Tables;

/// How long a port may take to accept or refuse a connection. A longer silence says nothing.
const ANSWER: Duration = Duration::from_millis(500);

/// The pause between two looks at a broker.
const PAUSE: Duration = Duration::from_millis(50);

/// How often a broker's ports must refuse, one time after the other. A broker that lives connects again in between.
const REFUSALS: usize = 3;

/// How long after its last connection a broker is looked at. The system closes the ports of a large process late.
const ATTENTION: Duration = Duration::from_secs(3);

/// What the ports of a broker say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Each of them refuses connections.
    Refused,
    /// One accepts, does not answer, or cannot be found.
    Unclear,
}

/// Watches the brokers for as long as this future lives.
pub(super) async fn fence_the_dead(shared: &Arc<Shared>) {
    if !shared.settings.fast_fencing {
        return;
    }
    let mut watched = JoinSet::new();
    let mut known = Vec::new();
    loop {
        tokio::select! {
            gone = shared.presences.lost(&known) => {
                for &lost in gone.iter().filter(|lost| !known.contains(lost)) {
                    let shared = Arc::clone(shared);
                    watched.spawn(async move { watch(&shared, lost).await });
                }
                known = gone;
            }
            Some(_) = watched.join_next() => {}
        }
    }
}

/// Looks at a broker without connections until it is fenced, is back, or seems to live.
async fn watch(shared: &Shared, gone: Gone) {
    let mut refusals = 0;
    while gone.since.elapsed() < ATTENTION {
        let Some(broker) = suspect(shared, gone) else { return };
        refusals = if look(&broker, gone.address).await == Verdict::Refused { refusals + 1 } else { 0 };
        if refusals == REFUSALS {
            return fence(shared, gone, &broker).await;
        }
        sleep(PAUSE).await;
    }
    info!(broker = gone.broker, "a broker closed its connections, and its ports do not refuse: its session decides");
}

/// The broker, if it should live and does not: it is registered and unfenced, and has no connection.
fn suspect(shared: &Shared, gone: Gone) -> Option<RegisterBrokerRecord> {
    let lost = shared.presences.gone();
    if !shared.is_active() || !lost.contains(&gone) {
        return None;
    }
    let view = shared.member.view();
    let brokers = Tables(&view).brokers();
    let living = brokers.iter().filter(|broker| !broker.fenced);
    let connected = living.clone().filter(|broker| shared.presences.is_connected(broker.broker_id)).count();
    let missing = living.filter(|broker| lost.iter().any(|lost| lost.broker == broker.broker_id)).count();
    if missing > connected {
        // The common cause may be on this side. Besides, too few brokers are left to take over.
        warn!(missing, connected, "most brokers lost their connections at once: their sessions decide");
        return None;
    }
    brokers.into_iter().find(|broker| broker.broker_id == gone.broker && !broker.fenced)
}

/// Tries each port at its advertised address, and at the one from which the broker connected: something between may refuse in the
/// broker's place.
async fn look(broker: &RegisterBrokerRecord, address: IpAddr) -> Verdict {
    for listener in &broker.endpoints {
        let Ok(Ok(found)) = timeout(ANSWER, lookup_host((&*listener.host, listener.port))).await else {
            return Verdict::Unclear;
        };
        let mut targets: Vec<SocketAddr> = found.collect();
        targets.push(SocketAddr::new(address, listener.port));
        targets.sort_unstable();
        targets.dedup();
        for target in targets {
            if !refuses(target).await {
                return Verdict::Unclear;
            }
        }
    }
    Verdict::Refused
}

async fn refuses(target: SocketAddr) -> bool {
    match timeout(ANSWER, TcpStream::connect(target)).await {
        Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
        Ok(Ok(_)) | Err(_) => false,
    }
}

async fn fence(shared: &Shared, gone: Gone, broker: &RegisterBrokerRecord) {
    let command = Command::Fence { broker: gone.broker, epoch: broker.broker_epoch, reason: FenceReason::Refused };
    let milliseconds = gone.since.elapsed().as_millis();
    shared.fence_causes.note(gone.broker, broker.broker_epoch, Cause::Gone);
    match shared.submit(&command).await {
        Ok(_) => info!(
            broker = gone.broker,
            "broker fenced {milliseconds} ms after its last connection: all its ports refuse connections"
        ),
        Err(error) => {
            shared.fence_causes.take(gone.broker, broker.broker_epoch);
            warn!(broker = gone.broker, "cannot fence a dead broker, its session decides: {error}");
        }
    }
}
