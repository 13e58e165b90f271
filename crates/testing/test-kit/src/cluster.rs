//! Configuration of a cluster in the test's process, with real files and sockets. It knows front ends only by their descriptions.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use frontend::FrontEnd;
use node::{Limits, MemberAddress, NodeId, Options, Protocol, Timing};
use settings::Section;
use tempfile::TempDir;

use crate::patience::patient_keys;
use crate::{Member, PATIENT_TIMEOUT, Relay, free_address, wait_for_status};

/// Half of [`STEADY`](crate::STEADY), because each test waits that long for its first leader.
const STEADY: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_secs(2),
    election_max: Duration::from_secs(3),
};

/// The default limits with the timeouts of [`PATIENT`](crate::PATIENT). A test's own limits start from these.
#[must_use]
pub fn patient_limits() -> Limits {
    Limits { request_timeout: PATIENT_TIMEOUT, ..Limits::default() }
}

/// The entry of the member `m{id}` in a list of members, without client addresses.
#[must_use]
pub fn member_address(id: u64, peer: &str) -> MemberAddress {
    MemberAddress { id: NodeId(id), name: format!("m{id}"), peer: peer.into(), client: BTreeMap::new(), priority: 0 }
}

/// The options of a founding member, with patient timeouts.
#[must_use]
pub fn member_options(id: u64, data: &Path, members: &[MemberAddress]) -> Options {
    Options {
        ensemble: "test".into(),
        id: NodeId(id),
        members: members.to_vec(),
        join: false,
        listen_peer: None,
        encryption: None,
        data: data.to_owned(),
        timing: STEADY,
        limits: patient_limits(),
    }
}

/// A front end of one member.
#[derive(Clone)]
pub struct PlannedFrontEnd {
    /// Its description.
    pub front_end: &'static FrontEnd,
    /// An address for each of its ports. They are the same after each start.
    pub addresses: Vec<String>,
    pub(crate) settings: Section,
}

/// A member that does not run. Its folder is removed with the last clone.
#[derive(Clone)]
pub struct Plan {
    /// The options of its next start.
    pub options: Options,
    /// The protocols by which it decides.
    pub protocols: Vec<Arc<dyn Protocol>>,
    /// The front ends that it serves.
    pub front_ends: Vec<PlannedFrontEnd>,
    folder: Arc<TempDir>,
}

impl Plan {
    /// The base of relative paths in its settings.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Adds a protocol, or replaces the one with its ID.
    pub fn set_protocol(&mut self, protocol: Arc<dyn Protocol>) {
        self.protocols.retain(|other| other.id() != protocol.id());
        self.protocols.push(protocol);
    }

    /// Replaces the settings of the last front end by the patient defaults and these keys. The last value of a key wins.
    pub fn set_keys(&mut self, keys: &[(&str, &str)]) {
        let planned = self.front_ends.last_mut().expect("the member has a front end");
        planned.settings = (planned.front_end.settings)();
        let section = format!("{}.", planned.front_end.name);
        let mut all: Vec<(&str, &str)> = patient_keys().filter(|(key, _)| key.starts_with(&section)).collect();
        all.extend(keys);
        for (key, value) in all {
            planned.settings.read(key, value).unwrap_or_else(|error| panic!("{key} = {value}: {error}"));
        }
        let protocol = (planned.front_end.protocol)(&planned.settings);
        self.set_protocol(protocol);
    }
}

/// The members of an ensemble before their start.
#[must_use]
pub struct Cluster {
    /// The members. A test can change or start each one by itself.
    pub plans: Vec<Plan>,
}

impl Cluster {
    /// Members with the IDs `1..=count`, empty folders and no protocol.
    pub fn of(count: usize) -> Cluster {
        let members: Vec<_> = (1..=count as u64).map(|id| member_address(id, &free_address())).collect();
        let plan = |own: &MemberAddress| {
            let folder = Arc::new(tempfile::tempdir().expect("the temporary folder is writable"));
            let options = member_options(own.id.0, &folder.path().join("data"), &members);
            Plan { options, protocols: Vec::new(), front_ends: Vec::new(), folder }
        };
        Cluster { plans: members.iter().map(plan).collect() }
    }

    /// Adds a front end and its protocols to all members, with these keys and their values.
    pub fn serving(mut self, front_end: &'static FrontEnd, keys: &[(&str, &str)]) -> Cluster {
        for place in 0..self.plans.len() {
            let addresses: Vec<_> = front_end.ports.iter().map(|_| free_address()).collect();
            self.advertise(place, front_end.name, Some(&addresses[0]));
            let plan = &mut self.plans[place];
            plan.front_ends.push(PlannedFrontEnd { front_end, addresses, settings: (front_end.settings)() });
            plan.set_keys(keys);
            if let Some(shared) = front_end.shared {
                plan.set_protocol((shared.protocol)());
            }
        }
        self
    }

    /// Sets or removes a client address of the member at `place`, in the lists of all members. It opens and closes no port.
    pub fn advertise(&mut self, place: usize, protocol: &str, address: Option<&str>) {
        for plan in &mut self.plans {
            let client = &mut plan.options.members[place].client;
            client.remove(protocol);
            client.extend(address.map(|address| (protocol.to_owned(), address.to_owned())));
        }
    }

    /// Puts a relay before the peer port of the member at `place`. It carries all messages to that member.
    #[must_use]
    pub fn relay(&mut self, place: usize, delay: Duration) -> Relay {
        let port = free_address();
        let options = &mut self.plans[place].options;
        options.listen_peer = Some(port.clone());
        Relay::delaying(&options.members[place].peer, port, delay).expect("the peer address is free")
    }

    /// Replaces the protocols of all members.
    pub fn protocols(mut self, protocols: &[Arc<dyn Protocol>]) -> Cluster {
        self.plans.iter_mut().for_each(|plan| plan.protocols = protocols.to_vec());
        self
    }

    /// Sets the limits of all members. Derive them from [`patient_limits`].
    pub fn limits(mut self, limits: Limits) -> Cluster {
        self.plans.iter_mut().for_each(|plan| plan.options.limits = limits);
        self
    }

    /// Uses the product's election timeouts, for a test that allows the leader to change at any time.
    pub fn quick_elections(mut self) -> Cluster {
        self.plans.iter_mut().for_each(|plan| plan.options.timing = Timing::default());
        self
    }

    /// Starts all members. Waits until each one is connected with all others, uses all features, and is [ready](Member::until_ready).
    pub async fn start(self) -> Vec<Member> {
        let mut members = Vec::new();
        for plan in &self.plans {
            members.push(plan.start().await);
        }
        for member in &members {
            let handle = member.handle();
            wait_for_status(&handle, "all peers", |status| status.members.iter().all(|peer| peer.connected)).await;
            // The founding entry brings the level. A follower can serve reads before it has applied that entry.
            let newest = member.plan.options.of_member(false).peer_version;
            wait_for_status(&handle, "the newest level", |status| status.peer_version == newest).await;
            member.until_ready().await;
        }
        members
    }

    /// [`Cluster::start`] for a test that names each member. `COUNT` must be their number.
    pub async fn start_array<const COUNT: usize>(self) -> [Member; COUNT] {
        self.start().await.try_into().unwrap_or_else(|_| panic!("the cluster does not have {COUNT} members"))
    }

    /// [`Cluster::start`] for an ensemble of one.
    pub async fn start_one(self) -> Member {
        let [member] = self.start_array().await;
        member
    }
}
