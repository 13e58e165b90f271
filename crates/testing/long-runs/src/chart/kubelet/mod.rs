//! A stand-in for the scheduler and the kubelet of one node, which runs each pod as a process. Knows no application.
//!
//! | module | job |
//! |---|---|
//! | [`pod`] | the life of a pod: start, probes, restarts, status and deletion |
//! | [`container`] | the root folder, the user and the command of a container |
//! | [`inputs`] | variables and files from ConfigMaps, Secrets and the pod's own fields |
//! | [`traffic`] | the names of pods and Services, and network policies |
//!
//! It has no cgroups, no seccomp, no DNS server and no virtual addresses: the name of a Service leads straight to its pods.

mod container;
mod inputs;
mod pod;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use conclave_e2e::process::{CommandOutput, run};
use serde_json::Value;

use self::container::Container;
pub(super) use self::container::Image;
use super::api::{Api, name, uid};
use crate::faults::network::Host;

/// The pause between two looks at the pods.
const TICK: Duration = Duration::from_millis(200);

pub(super) struct Kubelet {
    api: Api,
    /// The images by their names, without a tag.
    images: BTreeMap<String, Image>,
    /// Has the volumes, and the root folders of containers.
    folder: PathBuf,
    logs: PathBuf,
    events: File,
    begin: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The pods of the API server, by UID.
    wanted: BTreeMap<String, Value>,
    /// The pods that have an address, by UID.
    running: BTreeMap<String, Running>,
    services: Vec<Value>,
    policies: Vec<Value>,
    /// The hosts file, as it was last written.
    hosts: String,
    /// No address is used twice.
    addresses_used: u8,
    /// The names of pods that must not start.
    held: BTreeSet<String>,
    /// The first error of the stand-in itself.
    failure: Option<String>,
}

struct Running {
    pod: Value,
    host: Host,
    is_ready: bool,
    container: Option<Arc<Container>>,
    /// The packet filter, as it was last set.
    rules: Vec<String>,
}

impl Kubelet {
    /// Runs the pods of the namespace until this process ends.
    pub(super) fn start(
        api: Api,
        images: BTreeMap<String, Image>,
        folder: PathBuf,
        logs: &Path,
    ) -> anyhow::Result<Arc<Kubelet>> {
        std::fs::create_dir_all(folder.join("names"))?;
        let events = File::options().create(true).append(true).open(logs.join("events.log"))?;
        let (logs, begin, state) = (logs.to_owned(), Instant::now(), Mutex::default());
        let kubelet = Arc::new(Kubelet { api, images, folder, logs, events, begin, state });
        kubelet.spawn(Kubelet::follow);
        Ok(kubelet)
    }

    fn spawn(self: &Arc<Self>, work: impl FnOnce(&Arc<Kubelet>) -> anyhow::Result<()> + Send + 'static) {
        let kubelet = Arc::clone(self);
        std::thread::spawn(move || {
            if let Err(error) = work(&kubelet) {
                kubelet.fail(&format!("{error:#}"));
            }
        });
    }

    /// Gives each new pod a thread.
    fn follow(self: &Arc<Self>) -> anyhow::Result<()> {
        loop {
            let pods = self.api.list("pods")?;
            let (services, policies) =
                (self.api.list("services")?, self.api.list("networking.k8s.io/networkpolicies")?);
            let mut state = self.state();
            let known = std::mem::replace(
                &mut state.wanted,
                pods.iter().map(|pod| (uid(pod).to_owned(), pod.clone())).collect(),
            );
            (state.services, state.policies) = (services, policies);
            traffic::publish(&mut state, &self.folder)?;
            drop(state);
            for pod in pods.into_iter().filter(|pod| !known.contains_key(uid(pod))) {
                self.spawn(move |kubelet| pod::run(kubelet, &pod).with_context(|| format!("pod {}", name(&pod))));
            }
            std::thread::sleep(TICK);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a line to `events.log`.
    pub(super) fn note(&self, event: &str) {
        // A lost line decides nothing.
        let _ = (&self.events).write_all(format!("{:6.1} s  {event}\n", self.begin.elapsed().as_secs_f64()).as_bytes());
    }

    /// Records a failure, unless there is one: later ones follow from the first.
    pub(super) fn fail(&self, reason: &str) {
        self.state().failure.get_or_insert_with(|| {
            self.note(reason);
            reason.to_owned()
        });
    }

    /// Fails once the stand-in could not run a pod.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        match &self.state().failure {
            Some(failure) => bail!("the stand-in for the kubelet failed: {failure}"),
            None => Ok(()),
        }
    }

    /// From now on, new pods with these names stay pending, as if their nodes were down. All others start.
    pub(super) fn hold(&self, names: &[String]) {
        self.state().held = names.iter().cloned().collect();
    }

    /// The UID and the address of the running pod with this name.
    pub(super) fn find(&self, pod: &str) -> Option<(String, Host)> {
        let state = self.state();
        let found =
            state.running.iter().find(|(uid, running)| name(&running.pod) == pod && state.wanted.contains_key(*uid));
        found.map(|(uid, running)| (uid.clone(), running.host))
    }

    /// Whether a pod of this name still runs, even a deleted one.
    pub(super) fn has_process(&self, pod: &str) -> bool {
        self.state().running.values().any(|running| name(&running.pod) == pod)
    }

    /// The pods behind a Service.
    pub(super) fn endpoints(&self, service: &str) -> Vec<Host> {
        let state = self.state();
        let services = state.services.iter().filter(|candidate| name(candidate) == service);
        services.flat_map(|service| traffic::endpoints(&state, service)).map(|running| running.host).collect()
    }

    /// Runs a command in the container of a pod, as `kubectl exec` does.
    pub(super) fn exec(&self, pod: &str, words: &[&str]) -> anyhow::Result<CommandOutput> {
        let container = self.find(pod).and_then(|(uid, _)| self.state().running.get(&uid)?.container.clone());
        run(container.with_context(|| format!("{pod} does not run"))?.command().args(words), "")
    }

    /// The file with the output of all pods of this name.
    fn log(&self, pod: &str) -> PathBuf {
        self.logs.join(format!("{pod}.log"))
    }
}
