//! Members in this process, with the protocol's ports open.

use std::time::Duration;

use conclave_rocketmq::FRONT_END;
use frontend::ProtocolView;
use node::{Handle, Limits};
use test_kit::{Cluster, Member, Wait, patient_limits};

use super::Client;

/// How long anything may take before the test fails. It is shorter than the kit's timeout, in which a broker's lease could end.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn wait_until(event: &str, holds: impl AsyncFnMut() -> bool) {
    Wait::new(event).timeout(TEST_TIMEOUT).eventually(holds).await.unwrap();
}

pub(crate) struct Ensemble {
    members: Vec<Member>,
}

impl Ensemble {
    /// Starts members and waits for a leader.
    pub(crate) async fn start(members: usize) -> Ensemble {
        Ensemble::start_with(members, &[]).await
    }

    /// The same with these keys and their values.
    pub(crate) async fn start_with(members: usize, keys: &[(&str, &str)]) -> Ensemble {
        Ensemble::start_within(members, keys, patient_limits()).await
    }

    /// The same with other limits of the members.
    pub(crate) async fn start_within(members: usize, keys: &[(&str, &str)], limits: Limits) -> Ensemble {
        Ensemble { members: Cluster::of(members).serving(&FRONT_END, keys).limits(limits).start().await }
    }

    /// The first member.
    pub(crate) fn handle(&self) -> Handle {
        self.members[0].handle()
    }

    /// The typed view of the first member.
    pub(crate) fn view(&self) -> &dyn ProtocolView {
        &*self.members[0].views[0]
    }

    /// Where brokers and clients reach the members.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.members.iter().map(|member| member.address(0)).collect()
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
            last = member.handle().barrier().await.unwrap().index.max(last);
        }
        last
    }

    /// Stops all members but the leader, which is the first member from then on.
    pub(crate) async fn isolate_leader(&mut self) {
        let leader = self.handle().status().leader;
        for member in std::mem::take(&mut self.members) {
            if leader == Some(member.plan.options.id) {
                self.members.push(member);
            } else {
                member.stop().await;
            }
        }
    }

    pub(crate) async fn restart(&mut self) {
        let mut plans = Vec::new();
        for member in self.members.drain(..) {
            plans.push(member.stop().await);
        }
        self.members = Cluster { plans }.start().await;
    }

    pub(crate) async fn stop(self) {
        for member in self.members {
            member.stop().await;
        }
    }
}
