//! Members on loopback that serve Sentinel's port.

use conclave_sentinel::FRONT_END;
use node::{Limits, NodeId};
use test_kit::{Cluster, free_address, patient_limits};

use crate::client::Client;

/// The password in the file `password`, which each member has in its folder.
pub(crate) const PASSWORD: &str = "correct-horse";

test_kit::protocol_member!(cluster, id: NodeId = |running| running.plan.options.id);

fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::of(count).serving(&FRONT_END, keys);
    for plan in &cluster.plans {
        std::fs::write(plan.folder().join("password"), PASSWORD).unwrap();
    }
    cluster
}

impl Member {
    /// The only member of an ensemble, with this `limits.client_memory_bytes`.
    pub(crate) async fn with_memory(client_memory_bytes: usize) -> Member {
        Member::new(cluster(1, &[]).limits(Limits { client_memory_bytes, ..patient_limits() }).start_one().await)
    }

    /// Two members, of which only the second has a `sentinel` address in the list of members.
    pub(crate) async fn first_unlisted() -> [Member; 2] {
        let mut cluster = cluster(2, &[]);
        cluster.advertise(0, "sentinel", None);
        cluster.start_array().await.map(Member::new)
    }

    /// Members that are connected with each other. Each one for which `has_locks` is true has a `redis` address.
    pub(crate) async fn ensemble<const COUNT: usize>(
        keys: &[(&str, &str)],
        has_locks: [bool; COUNT],
    ) -> [Member; COUNT] {
        let mut cluster = cluster(COUNT, keys);
        for (place, has_locks) in has_locks.into_iter().enumerate() {
            cluster.advertise(place, "redis", has_locks.then(free_address).as_deref());
        }
        cluster.start_array().await.map(Member::new)
    }

    /// Its `redis` address. Nothing listens there.
    pub(crate) fn lock_address(&self) -> &str {
        &self.plan.options.own().unwrap().client["redis"]
    }

    pub(crate) async fn client(&self) -> Client {
        Client::connect(&self.address).await
    }

    /// A client that has subscribed to the channels of a pattern.
    pub(crate) async fn subscriber(&self, pattern: &str) -> Client {
        let mut client = self.client().await;
        assert!(!client.call(&format!("PSUBSCRIBE {pattern}")).await.is_error());
        client
    }
}
