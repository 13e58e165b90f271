//! A leader whose core thread stands still, while its connections go on.

use std::sync::{Arc, RwLock};
use std::time::Duration;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId, StreamId};
use state::{LeaseId, TableSpec, Transaction};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{sleep, timeout};

use crate::client::{CLUSTER_ID, Member, TEST_TIMEOUT, fetch, registration};

const STALLING: ProtocolId = ProtocolId(9);
pub(crate) const PAUSE: Duration = Duration::from_millis(10);

/// A protocol whose decision tells the place of its member, and then waits for a lock.
struct Stalling {
    place: usize,
    entered: UnboundedSender<usize>,
    lock: Arc<RwLock<()>>,
}

impl Protocol for Stalling {
    fn id(&self) -> ProtocolId {
        STALLING
    }

    fn tables(&self) -> &'static [TableSpec] {
        &[]
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        _ = self.entered.send(self.place);
        drop(self.lock.read());
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

/// Registers and unfences broker 1 at the active controller, and returns its epoch.
pub(crate) async fn start_broker(members: &[Member]) -> i64 {
    for member in members.iter().cycle() {
        let mut client = member.connect().await;
        client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await;
        let registered = client.ask(&registration(CLUSTER_ID, 1, member.address), 4).await;
        if registered.error_code == 0 && client.heartbeat(1, registered.broker_epoch).await.error_code == 0 {
            return registered.broker_epoch;
        }
        sleep(PAUSE).await;
    }
    unreachable!("there are members")
}

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::await_holding_lock, reason = "only the core thread waits for the lock")]
async fn a_leader_that_no_majority_confirms_is_not_the_active_controller() {
    let (lock, (entered, mut stalled)) = (Arc::new(RwLock::new(())), unbounded_channel());
    let stalling = |place| -> Arc<dyn Protocol> {
        Arc::new(Stalling { place, entered: entered.clone(), lock: Arc::clone(&lock) })
    };
    let members =
        Member::start_three(&[("kafka.session_timeout", "10m"), ("kafka.fast_fencing", "false")], stalling).await;
    let refused = async {
        let epoch = start_broker(&members).await;
        let mut clients = Vec::new();
        for member in &members {
            clients.push(member.connect().await);
        }
        let _stall = lock.write().unwrap();
        // A change of the leader can lose the request.
        let place = loop {
            tokio::select! {
                biased;
                place = stalled.recv() => break place.unwrap(),
                _ = members[0].running.handle().submit(STALLING, StreamId::NONE, Bytes::new()) => {}
            }
        };
        let client = &mut clients[place];
        while client.heartbeat(1, epoch).await.error_code != 41 {
            sleep(PAUSE).await;
        }
        client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await.responses[0].partitions[0].error_code
    };
    assert_eq!(timeout(TEST_TIMEOUT, refused).await.unwrap(), 6);
}
