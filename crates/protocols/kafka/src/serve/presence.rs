//! Connections of brokers to this member, and the brokers that have just lost their last one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::time::Instant;

/// The brokers that were connected since the epoch began.
#[derive(Default)]
pub(super) struct Presences {
    brokers: Mutex<BTreeMap<i32, Connected>>,
    changed: Notify,
}

#[derive(Clone, Copy, Debug)]
struct Connected {
    connections: usize,
    /// The address of the newest connection.
    address: IpAddr,
    /// When the last connection ended, if there is none.
    gone: Option<Instant>,
}

/// A broker without connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gone {
    pub(super) broker: i32,
    /// The address that its connections came from.
    pub(super) address: IpAddr,
    pub(super) since: Instant,
}

/// One connection of a broker, for as long as this value lives.
pub(super) struct Presence {
    presences: Arc<Presences>,
    broker: i32,
}

impl Presences {
    /// Notes a connection of a registered broker.
    pub(super) fn connect(self: &Arc<Presences>, broker: i32, address: IpAddr) -> Presence {
        let mut brokers = self.lock();
        let connections = brokers.get(&broker).map_or(0, |connected| connected.connections);
        brokers.insert(broker, Connected { connections: connections + 1, address, gone: None });
        Presence { presences: Arc::clone(self), broker }
    }

    /// The brokers without connections, as soon as there is one that is not `known`.
    pub(super) async fn lost(&self, known: &[Gone]) -> Vec<Gone> {
        loop {
            let changed = self.changed.notified();
            let gone = self.gone();
            if gone.iter().any(|gone| !known.contains(gone)) {
                return gone;
            }
            changed.await;
        }
    }

    /// The brokers that are without connections at present.
    pub(super) fn gone(&self) -> Vec<Gone> {
        let brokers = self.lock();
        let gone = brokers.iter().filter_map(|(&broker, connected)| {
            Some(Gone { broker, address: connected.address, since: connected.gone? })
        });
        gone.collect()
    }

    pub(super) fn is_connected(&self, broker: i32) -> bool {
        self.lock().get(&broker).is_some_and(|connected| connected.connections > 0)
    }

    /// Forgets the brokers that are gone: a new epoch keeps no suspicion.
    pub(super) fn forget_gone(&self) {
        self.lock().retain(|_, connected| connected.connections > 0);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Connected>> {
        self.brokers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        let mut brokers = self.presences.lock();
        if let Some(connected) = brokers.get_mut(&self.broker) {
            connected.connections -= 1;
            if connected.connections == 0 {
                connected.gone = Some(Instant::now());
                self.presences.changed.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[tokio::test]
    async fn a_broker_is_gone_with_its_last_connection() {
        let presences = Arc::new(Presences::default());
        let (first, second) = (presences.connect(7, HOST), presences.connect(7, HOST));
        drop(first);
        assert!(presences.is_connected(7) && presences.gone().is_empty());
        drop(second);
        let gone = presences.lost(&[]).await;
        assert_eq!((gone[0].broker, gone.len()), (7, 1));
        let back = presences.connect(7, HOST);
        assert!(presences.gone().is_empty());
        drop(back);
        assert_eq!(presences.lost(&gone).await.len(), 1, "it is gone again");
        presences.forget_gone();
        assert!(presences.gone().is_empty());
    }
}
