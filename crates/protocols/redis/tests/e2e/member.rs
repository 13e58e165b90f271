//! Members on loopback.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_redis::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, ProtocolView, Serving, bind};
use node::{Handle, Limits, MemberAddress, NodeId, Options, Running, Timing, start};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::Client;
use crate::{TEST_TIMEOUT, eventually, within};

/// No stall of a busy machine makes another member the leader, so no outcome is unknown.
const STEADY: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(2),
    election_max: Duration::from_secs(3),
};

/// A timeout that no stall of a busy machine reaches. A test that needs it sets it.
const PATIENT: (&str, &str) = ("redis.request_timeout", "1h");

pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) view: Arc<dyn ProtocolView>,
    running: Running,
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
    _folder: TempDir,
}

fn addresses(count: u64) -> Vec<MemberAddress> {
    let address = |id| MemberAddress {
        id: NodeId(id),
        name: format!("m{id}"),
        peer: test_kit::free_address(),
        client: BTreeMap::from([("redis".to_owned(), test_kit::free_address())]),
        priority: 0,
    };
    (1..=count).map(address).collect()
}

/// Limits with a timeout that no stall reaches.
pub(crate) fn patient() -> Limits {
    Limits { request_timeout: TEST_TIMEOUT, ..Limits::default() }
}

impl Member {
    /// The only member of an ensemble, with these keys and their values.
    pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
        let [member] = Member::ensemble(keys, patient()).await;
        member
    }

    pub(crate) async fn three(keys: &[(&str, &str)]) -> [Member; 3] {
        Member::ensemble(keys, patient()).await
    }

    /// Members that have a leader and are connected with each other.
    pub(crate) async fn ensemble<const COUNT: usize>(keys: &[(&str, &str)], limits: Limits) -> [Member; COUNT] {
        let (addresses, mut members) = (addresses(COUNT as u64), Vec::new());
        for own in &addresses {
            members.push(Member::start(own, &addresses, keys, limits).await);
        }
        for handle in members.iter().map(Member::handle) {
            let is_connected = |other: &node::MemberStatus| other.connected || other.id == handle.status().id;
            eventually(async || handle.status().members.iter().all(is_connected)).await;
            eventually(async || handle.status().can_commit && handle.barrier().await.is_ok()).await;
            within(handle.until_caught_up()).await;
        }
        std::array::from_fn(|_| members.remove(0))
    }

    async fn start(own: &MemberAddress, members: &[MemberAddress], keys: &[(&str, &str)], limits: Limits) -> Member {
        let (folder, mut settings) = (tempfile::tempdir().unwrap(), FRONT_END.settings());
        for (key, value) in [PATIENT].iter().chain(keys) {
            settings.read(key, value).unwrap();
        }
        let (base, address) = (folder.path(), own.client["redis"].clone());
        let options = Options {
            ensemble: "test".into(),
            id: own.id,
            members: members.to_vec(),
            join: false,
            listen_peer: None,
            encryption: None,
            data: base.join("data"),
            timing: STEADY,
            limits,
        };
        let ports = vec![bind(&Listen::at(&address)).await.unwrap()];
        let opening = OpenContext { settings: &settings, base, data: base, ports, encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, vec![FRONT_END.protocol(&settings)]).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let Serving { work, view, .. } = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
        Member { address, view, running, shutdown, served: tokio::spawn(work), _folder: folder }
    }

    pub(crate) fn handle(&self) -> Handle {
        self.running.handle()
    }

    pub(crate) async fn client(&self) -> Client {
        Client::new(TcpStream::connect(&self.address).await.unwrap())
    }

    /// The bytes that the connections hold of `limits.client_memory_bytes`.
    pub(crate) fn held_bytes(&self) -> usize {
        self.handle().memory().uses().values().map(|used| used.bytes).sum()
    }

    pub(crate) async fn stop(self) {
        self.shutdown.send_replace(true);
        within(self.served).await.unwrap();
        self.running.stop().await;
    }
}
