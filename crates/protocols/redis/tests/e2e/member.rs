//! Members on loopback.

use conclave_redis::FRONT_END;
use node::Limits;
use test_kit::Cluster;
use tokio::net::TcpStream;

use crate::client::Client;

test_kit::protocol_member!(cluster);

pub(crate) fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, keys)
}

impl Member {
    /// Members that have a leader and are connected with each other.
    pub(crate) async fn ensemble<const COUNT: usize>(keys: &[(&str, &str)], limits: Limits) -> [Member; COUNT] {
        cluster(COUNT, keys).limits(limits).start_array().await.map(Member::new)
    }

    pub(crate) async fn client(&self) -> Client {
        Client::new(TcpStream::connect(&self.address).await.unwrap())
    }

    /// The bytes that the connections hold of `limits.client_memory_bytes`.
    pub(crate) fn held_bytes(&self) -> usize {
        self.handle().memory().uses().values().map(|used| used.bytes).sum()
    }
}
