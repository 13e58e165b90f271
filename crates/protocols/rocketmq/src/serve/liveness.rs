//! Liveness of brokers after their connections close. A closed connection is no proof: the network may have reset it. A port that
//! refuses connections is one, and every member finds that out by itself.
//!
//! A port that answers nothing may be cut off from this member alone. So the member only suspects the broker, which shortens the lease
//! of its route. A member that has a connection of the broker objects, and the lease has its full time again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::requests::decide;
use super::{Shared, brokers};
use crate::command::{BrokerDown, Kind, Refute, Suspect};
use crate::tables;

/// How long a broker may take to accept a connection, and again to answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the leader is told of a dead broker, and the time between. Afterwards, missing heartbeats tell it.
const ATTEMPTS: usize = 20;
const PAUSE: Duration = Duration::from_millis(100);

/// The most brokers that are noted for one connection. The brokers of a container share theirs. Further ones are left to their leases.
const BROKERS_MAX: usize = 64;

/// The brokers that are connected to this member.
#[derive(Clone, Default)]
pub(super) struct Presence {
    /// The number of connections, by the address of the broker.
    connected: Arc<Mutex<BTreeMap<String, usize>>>,
    /// Suspicions share it and objections hold it alone, so that an objection never overtakes the later suspicion of the same member.
    telling: Arc<tokio::sync::RwLock<()>>,
}

/// A connection that brokers use.
pub(super) struct ConnectedBrokers {
    presence: Presence,
    addresses: BTreeSet<String>,
}

impl Presence {
    /// The connection that has `sign` so far is one of the broker with this address.
    pub(super) fn note(&self, sign: &mut Option<ConnectedBrokers>, address: &str) {
        let ConnectedBrokers { addresses, .. } =
            sign.get_or_insert_with(|| ConnectedBrokers { presence: self.clone(), addresses: BTreeSet::new() });
        if !addresses.contains(address) && addresses.len() < BROKERS_MAX && tables::is_name(address) {
            addresses.insert(address.to_owned());
            *self.connected().entry(address.to_owned()).or_default() += 1;
        }
    }

    fn is_connected(&self, address: &str) -> bool {
        self.connected().contains_key(address)
    }

    fn connected(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, usize>> {
        self.connected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectedBrokers {
    /// The connection ended. Returns the addresses of the brokers without any other.
    pub(super) fn end(self) -> BTreeSet<String> {
        let (presence, mut addresses) = (self.presence.clone(), self.addresses.clone());
        drop(self);
        addresses.retain(|address| !presence.is_connected(address));
        addresses
    }
}

impl Drop for ConnectedBrokers {
    fn drop(&mut self) {
        let mut connected = self.presence.connected();
        for address in std::mem::take(&mut self.addresses) {
            let left = connected.get(&address).map_or(0, |count| count - 1);
            if left == 0 {
                connected.remove(&address);
            } else {
                connected.insert(address, left);
            }
        }
    }
}

/// A broker's last connection ended. If its port refuses connections, the broker is dead. If it does not answer, it is suspected.
pub(super) async fn examine(shared: &Shared, address: &str) {
    if !tables::is_known(&shared.member.view(), address) {
        return;
    }
    // The connection closes at once: a broker with few threads must be free for the question.
    let connected = timeout(CONNECT_TIMEOUT, async { TcpStream::connect(address).await.map(drop) }).await;
    match connected {
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => lose(shared, address).await,
        Ok(Ok(())) if brokers::responds(address, CONNECT_TIMEOUT).await => {}
        _ => suspect(shared, address).await,
    }
}

async fn lose(shared: &Shared, address: &str) {
    if shared.presence.is_connected(address) {
        return;
    }
    let cause = format!("the connection of broker {address} broke, and its port refuses connections");
    info!("broker is dead: {cause}");
    let view = shared.member.view();
    let living = tables::live_replicas(&view);
    let sets = living.iter().filter(|(_, _, known, _)| known == address).map(|(set, ..)| set);
    let candidates = sets.flat_map(|set| shared.heartbeats.candidates(&view, set)).collect();
    report(shared, address, Kind::BrokerDown(BrokerDown { address: address.to_owned(), cause, candidates })).await;
}

async fn suspect(shared: &Shared, address: &str) {
    let time = shared.settings.disconnect_timeout;
    info!(
        "the connection of broker {address} broke, and it does not answer: its route ends in {time:?} unless a member has another"
    );
    let timeout_milliseconds = u64::try_from(time.as_millis()).expect("the key has a limit");
    let _turn = shared.presence.telling.read().await;
    report(shared, address, Kind::Suspect(Suspect { address: address.to_owned(), timeout_milliseconds })).await;
}

/// Tells the leader. It may have died with the broker: then the next one hears of it, unless the broker comes back first.
async fn report(shared: &Shared, address: &str, kind: Kind) {
    for _ in 0..ATTEMPTS {
        if shared.presence.is_connected(address) || decide(&shared.member, kind.clone()).await.1.is_some() {
            return;
        }
        sleep(PAUSE).await;
    }
}

/// Objects whenever a suspected broker has a connection to this member. Runs on every member.
pub(super) async fn refute_suspicions(shared: &Shared) {
    let (mut changes, mut suspected) = (0, Vec::<String>::new());
    loop {
        sleep(PAUSE).await;
        let view = shared.member.view();
        if changes != tables::changes(&view) {
            changes = tables::changes(&view);
            let brokers = tables::all_brokers(&view).into_iter().map(|(_, _, broker)| broker);
            suspected = brokers.filter(|broker| broker.is_suspected).map(|broker| broker.address).collect();
        }
        drop(view);
        if suspected.iter().any(|address| shared.presence.is_connected(address)) {
            object(shared, &suspected).await;
        }
    }
}

/// All objections go at once. One after the other, the last of many would come after the end of its lease.
async fn object(shared: &Shared, suspected: &[String]) {
    let _turn = shared.presence.telling.write().await;
    let mut objections = JoinSet::new();
    for address in suspected.iter().filter(|address| shared.presence.is_connected(address)) {
        let (member, objection) = (shared.member.clone(), Kind::Refute(Refute { address: address.clone() }));
        objections.spawn(async move { decide(&member, objection).await.0 });
    }
    objections.join_all().await;
}
