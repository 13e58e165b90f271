//! A leader whose core thread stands still, while its connections go on.

use std::sync::{Arc, RwLock};

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId, StreamId};
use state::{LeaseId, TableSpec, Transaction};
use test_kit::{eventually, within};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::client::{CLUSTER_ID, Member, cluster, fetch, registration};

const STALLING: ProtocolId = ProtocolId(9);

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
    let mut members = members.iter().cycle();
    eventually("an active controller", async || {
        let member = members.next().unwrap();
        let mut client = member.connect().await;
        client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await;
        let registered = client.ask(&registration(CLUSTER_ID, 1, member.address), 4).await;
        let epoch = registered.broker_epoch;
        (registered.error_code == 0 && client.heartbeat(1, epoch).await.error_code == 0).then_some(epoch)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::await_holding_lock, reason = "only the core thread waits for the lock")]
async fn a_leader_that_no_majority_confirms_is_not_the_active_controller() {
    let lock = Arc::new(RwLock::new(()));
    let (entered, mut stalled) = unbounded_channel();
    let mut cluster = cluster(3, &[("kafka.session_timeout", "10m"), ("kafka.fast_fencing", "false")]);
    for (place, plan) in cluster.plans.iter_mut().enumerate() {
        plan.set_protocol(Arc::new(Stalling { place, entered: entered.clone(), lock: Arc::clone(&lock) }));
    }
    let members = cluster.quick_elections().start_array::<3>().await.map(Member::new);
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
        eventually("NOT_CONTROLLER", async || client.heartbeat(1, epoch).await.error_code == 41).await;
        let partition = client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await.responses[0].partitions[0].clone();
        let again = client.ask(&fetch(CLUSTER_ID, 1, 0, partition.current_leader.leader_epoch), 17).await;
        let has_successor = again.responses[0].partitions[0].current_leader.leader_id.0 >= 0;
        assert!(has_successor || again.error_code == 8, "only BROKER_NOT_AVAILABLE sends a broker to other members");
        partition.error_code
    };
    assert_eq!(within(refused).await, 6);
}
