//! Three nodes with real kubelets, their scheduler and CoreDNS.
//!
//! | module | job |
//! |---|---|
//! | [`node`] | the kubelet and containerd of one node |
//! | [`control_group`] | the only control group that the nodes see |
//! | [`volumes`] | a local volume for each claim |
//! | [`policies`] | network policies as packet filters |
//!
//! Invariant: the volume of a StatefulSet's pod N is on the node in place N modulo 3. So the first three pods share no node.

pub(super) mod control_group;
mod node;
mod policies;
mod volumes;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::process::{Process, output_of};
use test_kit::Wait;

use self::node::Node;
pub(super) use self::node::Setup;
use super::api::{Api, is_ready};
use crate::faults::network::{self, CLIENTS, Host};

const PLACES: usize = 3;

/// The pause between two looks at the claims and pods.
const TICK: Duration = Duration::from_millis(500);

pub(super) struct Nodes {
    api: Api,
    setup: Setup,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The living nodes, by their places.
    nodes: BTreeMap<usize, Node>,
    /// No name and no address is used twice.
    started: u8,
    servers: Vec<(&'static str, Process)>,
    failure: Option<String>,
}

impl Nodes {
    /// Returns when all nodes are ready. They run until this process ends.
    pub(super) fn start(api: Api, setup: Setup) -> anyhow::Result<Arc<Nodes>> {
        fs::create_dir_all(&setup.folder)?;
        fs::create_dir_all(setup.logs.join("pods"))?;
        // This setting belongs to the run's network namespace, which routes between the nodes.
        fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;
        volumes::create_class(&api)?;
        let state = Mutex::new(State { servers: start_servers(&setup)?, ..State::default() });
        let nodes = Arc::new(Nodes { api, setup, state });
        let own = Arc::clone(&nodes);
        std::thread::spawn(move || {
            let failure = loop {
                match own.serve() {
                    Ok(()) => std::thread::sleep(TICK),
                    Err(error) => break format!("{error:#}"),
                }
            };
            own.state().failure = Some(failure);
        });
        nodes.fill()?;
        Ok(nodes)
    }

    /// Starts a new node in each empty place, and waits until all are ready.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        for place in (0..PLACES).filter(|place| self.name(*place).is_err()) {
            let mut state = self.state();
            state.started += 1;
            let node = Node::start(&self.setup, Host(state.started))?;
            state.nodes.insert(place, node);
        }
        (0..PLACES).try_for_each(|place| self.wait_for(&self.name(place)?, true))
    }

    /// The name of the node of the pod with this number.
    pub(super) fn name(&self, number: usize) -> anyhow::Result<String> {
        Ok(self.state().nodes.get(&(number % PLACES)).context("the node is dead")?.name.clone())
    }

    /// Unplugs the node of the pod with this number, and kills all its processes. Returns when Kubernetes has noticed.
    pub(super) fn kill(&self, number: usize) -> anyhow::Result<()> {
        let node = self.state().nodes.remove(&(number % PLACES)).context("the node is dead")?;
        network::remove(node.host)?;
        drop(node.process);
        self.wait_for(&node.name, false)
    }

    fn wait_for(&self, name: &str, ready: bool) -> anyhow::Result<()> {
        let query = || {
            self.check()?;
            Ok(self.api.get(&format!("/api/v1/nodes/{name}"))?.as_ref().is_some_and(is_ready))
        };
        Wait::new(&format!("Ready={ready} of {name}")).interval(TICK).poll(query, |found| *found == ready).map(drop)
    }

    /// Fails once a node or a server has failed by itself.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        match &self.state().failure {
            Some(failure) => bail!("Kubernetes failed: {failure}"),
            None => Ok(()),
        }
    }

    /// Brings volumes, packet filters and logs up to date.
    fn serve(&self) -> anyhow::Result<()> {
        let claims = self.api.list("persistentvolumeclaims")?;
        let filter = policies::filter(&self.api.list("networking.k8s.io/networkpolicies")?, &self.api.list("pods")?);
        let mut state = self.state();
        for claim in claims.iter().filter(|claim| claim["status"]["phase"] == "Pending") {
            if let Some(node) = state.nodes.get(&(volumes::number(claim)? % PLACES)) {
                volumes::provide(&self.api, claim, node)?;
            }
        }
        for (name, process) in &state.servers {
            ensure!(!process.is_gone_within(Duration::ZERO)?, "{name} has exited: see its log");
        }
        for node in state.nodes.values_mut() {
            ensure!(!node.process.is_gone_within(Duration::ZERO)?, "{} has exited: see its log", node.name);
            node.keep_logs(&self.setup.logs.join("pods"));
            if node.filter != filter {
                output_of(node.host.command("nft").args(["-f", "-"]), &filter)?;
                node.filter.clone_from(&filter);
            }
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the scheduler and CoreDNS. As in kubeadm's Corefile, the cache keeps an answer for 30 seconds.
fn start_servers(setup: &Setup) -> anyhow::Result<Vec<(&'static str, Process)>> {
    let kubeconfig = &setup.kubeconfig;
    let zone = format!("kubernetes cluster.local {{\nkubeconfig {kubeconfig} trial\nttl 30\n}}");
    fs::write(setup.folder.join("Corefile"), format!(".:53 {{\nbind {}\n{zone}\ncache 30\n}}\n", CLIENTS.ip()))?;
    let start = |name: &'static str, arguments: &[&str]| {
        let mut command = Command::new(name);
        command.args(arguments).current_dir(&setup.folder).env_clear().env("PATH", setup.programs.path()?);
        command.stderr(fs::File::create(setup.logs.join(format!("{name}.log")))?);
        anyhow::Ok((name, Process::start(name, &mut command)?))
    };
    let scheduler = ["--kubeconfig", kubeconfig, "--secure-port=0", "--leader-elect=false"];
    Ok(vec![start("kube-scheduler", &scheduler)?, start("coredns", &[])?])
}

/// The processes in the containers of a pod, even of a deleted one. `/proc` has only the processes of the run.
pub(super) fn processes(pod: &str) -> anyhow::Result<Vec<u32>> {
    let variable = format!("HOSTNAME={pod}");
    let is_inside = |number: &u32| {
        let variables = fs::read(format!("/proc/{number}/environ")).unwrap_or_default();
        variables.split(|byte| *byte == 0).any(|found| found == variable.as_bytes())
    };
    let numbers = fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    Ok(numbers.filter(is_inside).collect())
}
