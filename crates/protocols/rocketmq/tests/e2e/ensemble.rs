//! Members in this process, with the protocol's ports open.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use conclave_rocketmq::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, ProtocolView, Serving, bind};
use node::{Handle, Limits, MemberAddress, NodeId, Options, Running, Timing, start};
use settings::Section;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::Client;

/// How long anything may take before the test fails.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// No stall of a busy machine makes another member the leader, so no outcome is unknown.
const STEADY: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(2),
    election_max: Duration::from_secs(3),
};

struct Member {
    running: Running,
    shutdown: watch::Sender<bool>,
    served: JoinHandle<()>,
    view: Arc<dyn ProtocolView>,
}

pub(crate) struct Ensemble {
    folder: TempDir,
    addresses: Vec<MemberAddress>,
    members: Vec<Member>,
    settings: Section,
    limits: Limits,
}

impl Ensemble {
    /// Starts members and waits for a leader.
    pub(crate) async fn start(members: u64) -> Ensemble {
        Ensemble::start_with(members, &[]).await
    }

    /// The same with these keys and their values.
    pub(crate) async fn start_with(members: u64, keys: &[(&str, &str)]) -> Ensemble {
        Ensemble::start_within(members, keys, Limits::default()).await
    }

    /// The same with other limits of the members.
    pub(crate) async fn start_within(members: u64, keys: &[(&str, &str)], limits: Limits) -> Ensemble {
        let mut settings = FRONT_END.settings();
        for (key, value) in keys {
            settings.read(key, value).unwrap();
        }
        let address = |id| MemberAddress {
            id: NodeId(id),
            name: format!("m{id}"),
            peer: test_kit::free_address(),
            client: BTreeMap::from([("rocketmq".to_owned(), test_kit::free_address())]),
            priority: 0,
        };
        let addresses = (1..=members).map(address).collect();
        let mut ensemble =
            Ensemble { folder: tempfile::tempdir().unwrap(), addresses, members: Vec::new(), settings, limits };
        ensemble.run().await;
        ensemble
    }

    async fn run(&mut self) {
        for address in &self.addresses {
            self.members.push(member(self.folder.path(), &self.addresses, address, &self.settings, self.limits).await);
        }
        for member in &self.members {
            let others = self.members.len() - 1;
            let mut changes = member.running.handle().status_changes();
            let ready = changes.wait_for(|status| {
                status.can_commit
                    && status.members.iter().filter(|m| m.connected && m.id != status.id).count() == others
            });
            assert!(timeout(TEST_TIMEOUT, ready).await.is_ok(), "{:?}", member.running.handle().status());
        }
    }

    /// The first member.
    pub(crate) fn handle(&self) -> Handle {
        self.members[0].running.handle()
    }

    /// The typed view of the first member.
    pub(crate) fn view(&self) -> &dyn ProtocolView {
        &*self.members[0].view
    }

    /// Where brokers and clients reach the members.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.addresses.iter().map(|member| member.client["rocketmq"].clone()).collect()
    }

    /// A connection to each member.
    pub(crate) async fn clients(&self) -> Vec<Client> {
        let mut clients = Vec::new();
        for address in self.addresses() {
            clients.push(Client::of(&address).await);
        }
        clients
    }

    /// The last entry of the log, applied on all members.
    pub(crate) async fn settled(&self) -> u64 {
        let mut last = 0;
        for member in &self.members {
            last = member.running.handle().barrier().await.unwrap().index.max(last);
        }
        last
    }

    /// Stops all members but the leader, which is the first member from then on.
    pub(crate) async fn isolate_leader(&mut self) {
        let leader = self.handle().status().leader;
        for (member, address) in std::mem::take(&mut self.members).into_iter().zip(std::mem::take(&mut self.addresses))
        {
            if leader == Some(address.id) {
                self.members.push(member);
                self.addresses.push(address);
            } else {
                end(member).await;
            }
        }
    }

    pub(crate) async fn restart(&mut self) {
        for member in self.members.drain(..) {
            end(member).await;
        }
        self.run().await;
    }

    pub(crate) async fn stop(self) {
        for member in self.members {
            end(member).await;
        }
    }
}

async fn member(
    data: &Path,
    members: &[MemberAddress],
    address: &MemberAddress,
    settings: &Section,
    limits: Limits,
) -> Member {
    let options = Options {
        ensemble: "test".into(),
        id: address.id,
        members: members.to_vec(),
        join: false,
        listen_peer: None,
        encryption: None,
        data: data.join(&address.name),
        timing: STEADY,
        limits,
    };
    let ports = vec![bind(&Listen::at(&address.client["rocketmq"])).await.unwrap()];
    let opening = OpenContext { settings, base: data, data, ports, encrypted_peers: false };
    let opened = FRONT_END.open(opening).await.unwrap();
    let running = start(options, vec![FRONT_END.protocol(settings)]).await.unwrap();
    let shutdown = watch::Sender::new(false);
    let Serving { work, view, .. } = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
    Member { running, shutdown, served: tokio::spawn(work), view }
}

async fn end(member: Member) {
    member.shutdown.send_replace(true);
    timeout(TEST_TIMEOUT, member.served).await.unwrap().unwrap();
    member.running.stop().await;
}
