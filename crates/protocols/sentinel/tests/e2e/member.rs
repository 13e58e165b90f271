//! Members on loopback that serve Sentinel's port.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_sentinel::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, ProtocolView, Serving, bind};
use node::{Handle, Limits, MemberAddress, NodeId, Options, Running, Timing, start};
use tempfile::TempDir;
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

/// Timeouts that no stall of a busy machine reaches.
const PATIENT: [(&str, &str); 2] = [("sentinel.read_timeout", "1h"), ("sentinel.request_timeout", "1h")];

/// The password in the file `password`, which each member has in its folder.
pub(crate) const PASSWORD: &str = "correct-horse";

/// A member that does not run, with its data.
pub(crate) struct Stopped {
    folder: TempDir,
    id: NodeId,
    members: Vec<MemberAddress>,
    keys: Vec<(String, String)>,
    /// It listens on this address, also if `members` lacks it.
    address: String,
    client_memory_bytes: usize,
}

pub(crate) struct Member {
    pub(crate) id: NodeId,
    pub(crate) address: String,
    pub(crate) view: Arc<dyn ProtocolView>,
    running: Running,
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
    plan: Stopped,
}

impl Stopped {
    /// Each member for which `has_locks` is true also has a `redis` address. Nothing listens there.
    fn ensemble<const COUNT: usize>(keys: &[(&str, &str)], has_locks: [bool; COUNT]) -> [Stopped; COUNT] {
        let address = |(id, has_locks): (u64, bool)| {
            let ports = ["sentinel"].into_iter().chain(has_locks.then_some("redis"));
            let client: BTreeMap<_, _> = ports.map(|port| (port.to_owned(), test_kit::free_address())).collect();
            MemberAddress {
                id: NodeId(id),
                name: format!("m{id}"),
                peer: test_kit::free_address(),
                client,
                priority: 0,
            }
        };
        let members: Vec<MemberAddress> = (1..).zip(has_locks).map(address).collect();
        let usual = PATIENT.iter().filter(|(usual, _)| keys.iter().all(|(key, _)| key != usual));
        let keys: Vec<_> = usual.chain(keys).map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        std::array::from_fn(|place| {
            let folder = tempfile::tempdir().unwrap();
            std::fs::write(folder.path().join("password"), PASSWORD).unwrap();
            let (id, address) = (members[place].id, members[place].client["sentinel"].clone());
            let client_memory_bytes = Limits::default().client_memory_bytes;
            Stopped { folder, id, members: members.clone(), keys: keys.clone(), address, client_memory_bytes }
        })
    }

    fn address(&self, port: &str) -> &str {
        &self.members.iter().find(|member| member.id == self.id).unwrap().client[port]
    }

    /// Does not wait for a leader. The port is the same after each start.
    pub(crate) async fn start(self) -> Member {
        let (base, mut settings) = (self.folder.path(), FRONT_END.settings());
        for (key, value) in &self.keys {
            settings.read(key, value).unwrap();
        }
        let options = Options {
            ensemble: "test".into(),
            id: self.id,
            members: self.members.clone(),
            join: false,
            listen_peer: None,
            encryption: None,
            data: base.join("data"),
            timing: STEADY,
            limits: Limits {
                request_timeout: TEST_TIMEOUT,
                client_memory_bytes: self.client_memory_bytes,
                ..Limits::default()
            },
        };
        let address = self.address.clone();
        let ports = vec![bind(&Listen::at(&address)).await.unwrap()];
        let opening = OpenContext { settings: &settings, base, data: base, ports, encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, vec![FRONT_END.protocol(&settings)]).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let Serving { work, view, .. } = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
        Member { id: self.id, address, view, running, shutdown, served: tokio::spawn(work), plan: self }
    }
}

impl Member {
    /// The only member of an ensemble, with these keys and their values. It has no `redis` address.
    pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
        let [member] = Member::ensemble(keys, [false]).await;
        member
    }

    /// The only member of an ensemble, with this `limits.client_memory_bytes`.
    pub(crate) async fn with_memory(client_memory_bytes: usize) -> Member {
        let [stopped] = Stopped::ensemble(&[], [false]);
        let member = Stopped { client_memory_bytes, ..stopped }.start().await;
        member.is_ready().await;
        member
    }

    /// A leader that has no `sentinel` address in the list of members.
    pub(crate) async fn unlisted() -> Member {
        let [mut stopped] = Stopped::ensemble(&[], [false]);
        stopped.members[0].client.clear();
        let member = stopped.start().await;
        member.is_ready().await;
        member
    }

    /// Members that are connected with each other. Each one for which `has_locks` is true has a `redis` address.
    pub(crate) async fn ensemble<const COUNT: usize>(
        keys: &[(&str, &str)],
        has_locks: [bool; COUNT],
    ) -> [Member; COUNT] {
        let mut members = Vec::new();
        for stopped in Stopped::ensemble(keys, has_locks) {
            members.push(stopped.start().await);
        }
        for member in &members {
            member.is_ready().await;
            eventually(async || member.handle().status().members.iter().all(|other| other.connected)).await;
        }
        members.try_into().ok().unwrap()
    }

    pub(crate) fn handle(&self) -> Handle {
        self.running.handle()
    }

    pub(crate) fn lock_address(&self) -> &str {
        self.plan.address("redis")
    }

    /// Waits until there is a leader, and this member has caught up.
    pub(crate) async fn is_ready(&self) {
        let handle = self.handle();
        eventually(async || handle.status().can_commit && handle.barrier().await.is_ok()).await;
        within(handle.until_caught_up()).await;
    }

    pub(crate) async fn stop(self) -> Stopped {
        self.shutdown.send_replace(true);
        within(self.served).await.unwrap();
        self.running.stop().await;
        self.plan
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
