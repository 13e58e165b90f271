//! The life of one pod: volumes, address, containers, probes, restarts, status and deletion.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::admin;
use conclave_e2e::process::{self, output_of};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::container::{self, Container};
use super::inputs::{self, Files, Missing};
use super::{Kubelet, Running, TICK, traffic};
use crate::chart::api::{is_deleted, items, name, text, uid};
use crate::faults::network::{self, CLIENTS, Host};

/// The pause before a restart. The real kubelet starts at 10 s and doubles it.
const BACK_OFF: Duration = Duration::from_secs(1);

/// How often mounted ConfigMaps and Secrets are read again. The real kubelet takes up to a minute.
const REFRESH: Duration = Duration::from_secs(3);

/// The exit code of a process that a signal has ended.
const KILLED: i32 = 137;

struct Pod<'a> {
    kubelet: &'a Kubelet,
    object: Value,
    host: Host,
    /// The files of each volume, as they were last written.
    written: BTreeMap<String, Files>,
}

/// Runs a pod until it is deleted.
pub(super) fn run(kubelet: &Kubelet, object: &Value) -> anyhow::Result<()> {
    let spec = &object["spec"];
    ensure!(items(&spec["containers"]).len() == 1, "only one container for each pod is supported");
    let mut pod = Pod { kubelet, object: object.clone(), host: CLIENTS, written: BTreeMap::new() };
    // A pod has no node while it waits, so it does not keep a deleted claim alive.
    if pod.retry(Pod::schedule)?.is_some() {
        pod.connect()?;
        let mut code = 0;
        for container in items(&spec["initContainers"]).iter().chain(items(&spec["containers"])) {
            if code == 0 {
                code = pod.run_container(container)?;
            }
        }
        let mut state = kubelet.state();
        state.running.remove(uid(object));
        traffic::publish(&mut state, &kubelet.folder)?;
        drop(state);
        network::remove(pod.host)?;
        pod.report(
            if code == 0 { "Succeeded" } else { "Failed" },
            false,
            &json!({ "terminated": { "exitCode": code } }),
        )?;
    }
    while pod.grace().is_none() {
        std::thread::sleep(TICK);
    }
    let options = json!({ "gracePeriodSeconds": 0, "preconditions": { "uid": uid(object) } });
    kubelet.api.send("DELETE", &format!("pods/{}", name(object)), &options).map(drop)
}

impl Pod<'_> {
    fn note(&self, event: &str) {
        self.kubelet.note(&format!("{}: {event}", name(&self.object)));
    }

    /// The time that the pod has to stop, once it is deleted.
    fn grace(&self) -> Option<Duration> {
        match self.kubelet.state().wanted.get(uid(&self.object)) {
            Some(pod) => pod["metadata"]["deletionGracePeriodSeconds"].as_u64().map(Duration::from_secs),
            None => Some(Duration::ZERO),
        }
    }

    /// Repeats a step while an object is [`Missing`]. Returns `None` if the pod is deleted first.
    fn retry<T>(&mut self, mut step: impl FnMut(&mut Self) -> anyhow::Result<T>) -> anyhow::Result<Option<T>> {
        let (mut last, mut reported) = (String::new(), Instant::now());
        while self.grace().is_none() {
            match step(self) {
                Err(error) if error.is::<Missing>() => {
                    if std::mem::replace(&mut last, error.to_string()) != last {
                        self.note(&last);
                    }
                    // The StatefulSet's controller creates a missing claim only after a change of the pod.
                    if reported.elapsed() >= REFRESH {
                        self.report("Pending", false, &json!({ "waiting": { "message": last } }))?;
                        reported = Instant::now();
                    }
                }
                result => return result.map(Some),
            }
            std::thread::sleep(TICK);
        }
        Ok(None)
    }

    fn schedule(&mut self) -> anyhow::Result<()> {
        let name = name(&self.object);
        ensure!(!self.kubelet.state().held.contains(name), Missing("its node".to_owned()));
        self.volumes()?;
        let binding = json!({ "metadata": { "name": name, "uid": uid(&self.object) }, "target": { "name": "node" } });
        let bound = self.kubelet.api.send("POST", &format!("pods/{name}/binding"), &binding)?;
        ensure!(bound.is_some(), Missing("its deletion".to_owned()));
        self.object["spec"]["nodeName"] = json!("node");
        Ok(())
    }

    /// Gives the pod an address that no pod had before.
    fn connect(&mut self) -> anyhow::Result<()> {
        let mut state = self.kubelet.state();
        state.addresses_used += 1;
        self.host = Host(state.addresses_used);
        ensure!(self.host < CLIENTS, "all {} addresses are used", CLIENTS.id());
        network::add(self.host)?;
        self.object["status"]["podIP"] = json!(self.host.ip());
        let running =
            Running { pod: self.object.clone(), host: self.host, is_ready: false, container: None, rules: Vec::new() };
        state.running.insert(uid(&self.object).to_owned(), running);
        traffic::publish(&mut state, &self.kubelet.folder)
    }

    fn folder(&self) -> PathBuf {
        self.kubelet.folder.join(uid(&self.object))
    }

    fn group(&self) -> Option<u32> {
        self.object["spec"]["securityContext"]["fsGroup"].as_u64().and_then(|group| u32::try_from(group).ok())
    }

    /// The folder of each volume, and whether it is read-only. A claim keeps its folder as long as its UID.
    fn volumes(&self) -> anyhow::Result<BTreeMap<&str, (PathBuf, bool)>> {
        let mut volumes = BTreeMap::new();
        for volume in items(&self.object["spec"]["volumes"]) {
            let mut folder = self.folder().join("volumes").join(text(&volume["name"]));
            if let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str() {
                let path = format!("persistentvolumeclaims/{claim}");
                let claim = self.kubelet.api.get(&path)?.filter(|claim| !is_deleted(claim)).ok_or(Missing(path))?;
                folder = self.kubelet.folder.join(uid(&claim));
                // A new file system of the usual kind is not empty.
                fs::create_dir_all(folder.join("lost+found"))?;
                if self.group().is_some() {
                    chown(&folder, None, self.group())?;
                    fs::set_permissions(&folder, Permissions::from_mode(0o2775))?;
                }
            } else if !volume["emptyDir"].is_null() {
                fs::create_dir_all(&folder)?;
                fs::set_permissions(&folder, Permissions::from_mode(0o777))?;
            }
            volumes.insert(text(&volume["name"]), (folder, has_files(volume)));
        }
        Ok(volumes)
    }

    /// Writes the files of the volumes that have changed. A token is issued only once.
    fn refresh(&mut self) -> anyhow::Result<()> {
        for volume in items(&self.object["spec"]["volumes"]).iter().filter(|volume| has_files(volume)) {
            let name = text(&volume["name"]);
            let has_token =
                items(&volume["projected"]["sources"]).iter().any(|it| !it["serviceAccountToken"].is_null());
            if has_token && self.written.contains_key(name) {
                continue;
            }
            let files = inputs::files(&self.kubelet.api, &self.object, volume)?;
            if self.written.get(name) != Some(&files) {
                inputs::write(&self.folder().join("volumes").join(name), &files, self.group())?;
                self.written.insert(name.to_owned(), files);
            }
        }
        Ok(())
    }

    /// Runs a container as often as the restart policy says, and returns its last exit code.
    fn run_container(&mut self, spec: &Value) -> anyhow::Result<i32> {
        let kubelet = self.kubelet;
        let title = text(&spec["image"]);
        let image = kubelet
            .images
            .get(title.split(':').next().unwrap_or(title))
            .with_context(|| format!("no image {title}"))?;
        ensure!(spec["lifecycle"].is_null(), "lifecycle hooks are not supported");
        let prepared = self.retry(|pod| {
            pod.refresh()?;
            let variables = inputs::variables(&kubelet.api, &pod.object, spec, image.variables.clone())?;
            let (root, identity) =
                (pod.folder().join(text(&spec["name"])), container::identity(&pod.object, spec, image)?);
            let container = Container { root, host: pod.host, variables, identity };
            container.mount(spec, image, &kubelet.folder.join("names"), &pod.volumes()?)?;
            Ok(Arc::new(container))
        })?;
        let Some(container) = prepared else { return Ok(KILLED) };
        if let Some(running) = kubelet.state().running.get_mut(uid(&self.object)) {
            running.container = Some(Arc::clone(&container));
        }
        let (policy, is_main) =
            (self.object["spec"]["restartPolicy"].clone(), self.object["spec"]["containers"][0] == *spec);
        let code = loop {
            self.note(&format!("starts {} at {}", text(&spec["name"]), self.host.ip()));
            let mut child = container.start(spec, image, &kubelet.log(name(&self.object)))?;
            let code = self.supervise(spec, &container, &mut child, is_main)?;
            self.note(&format!("exits with code {code}"));
            if policy == "Never" || (code == 0 && !(is_main && policy == "Always")) || self.grace().is_some() {
                break code;
            }
            self.report(
                if is_main { "Running" } else { "Pending" },
                false,
                &json!({ "waiting": { "reason": "CrashLoopBackOff" } }),
            )?;
            std::thread::sleep(BACK_OFF);
            if self.grace().is_some() {
                break code;
            }
        };
        container.unmount()?;
        Ok(code)
    }

    /// Probes a container until it exits, and returns its exit code.
    fn supervise(
        &mut self,
        spec: &Value,
        container: &Container,
        child: &mut Child,
        is_main: bool,
    ) -> anyhow::Result<i32> {
        let [mut startup, mut liveness, mut readiness] =
            ["startupProbe", "livenessProbe", "readinessProbe"].map(|key| Probe::new(&spec[key]));
        let (mut reported, mut refreshed) = (None, Instant::now());
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status.code().unwrap_or(KILLED));
            }
            if let Some(grace) = self.grace() {
                self.set_ready(false)?;
                return stop(child, grace);
            }
            let has_started = startup.verdict == Some(true) || startup.run(&self.object, container)? == Some(true);
            if startup.verdict == Some(false) || (has_started && liveness.run(&self.object, container)? == Some(false))
            {
                self.note("fails its startup or liveness probe");
                return stop(
                    child,
                    Duration::from_secs(self.object["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(0)),
                );
            }
            let is_ready = has_started && readiness.run(&self.object, container)? == Some(true);
            if is_main && reported.replace(is_ready) != Some(is_ready) {
                self.note(if is_ready { "is ready" } else { "is not ready" });
                self.report("Running", is_ready, &json!({ "running": {} }))?;
            }
            if refreshed.elapsed() >= REFRESH {
                // The files of a deleted object stay as they are.
                self.refresh().or_else(|error| error.downcast::<Missing>().map(drop))?;
                refreshed = Instant::now();
            }
            std::thread::sleep(TICK);
        }
    }

    fn set_ready(&self, is_ready: bool) -> anyhow::Result<()> {
        let mut state = self.kubelet.state();
        if let Some(running) = state.running.get_mut(uid(&self.object)) {
            running.is_ready = is_ready;
        }
        traffic::publish(&mut state, &self.kubelet.folder)
    }

    /// Writes the pod's status, unless the pod is gone.
    fn report(&self, phase: &str, is_ready: bool, state: &Value) -> anyhow::Result<()> {
        self.set_ready(is_ready)?;
        let now = output_of(Command::new("date").args(["--utc", "+%FT%TZ"]), "")?;
        let condition = json!({ "type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": now.trim() });
        let main = &self.object["spec"]["containers"][0];
        let container = json!({ "name": main["name"], "image": main["image"], "ready": is_ready, "state": state });
        let path = format!("pods/{}", name(&self.object));
        // A conflict means that a controller has written to the pod since it was read.
        while let Some(mut pod) = self.kubelet.api.get(&path)?.filter(|pod| uid(pod) == uid(&self.object)) {
            let class = pod["status"]["qosClass"].take();
            pod["status"] = json!({
                "phase": phase, "qosClass": class, "podIP": self.object["status"]["podIP"],
                "conditions": [condition], "containerStatuses": [container],
            });
            if self.kubelet.api.send("PUT", &format!("{path}/status"), &pod)?.is_some() {
                break;
            }
        }
        Ok(())
    }
}

fn has_files(volume: &Value) -> bool {
    volume["persistentVolumeClaim"].is_null() && volume["emptyDir"].is_null()
}

/// Sends SIGTERM, and SIGKILL after the grace period. Returns the exit code.
fn stop(child: &mut Child, grace: Duration) -> anyhow::Result<i32> {
    let (begin, mut is_told, mut is_killed) = (Instant::now(), false, false);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status.code().filter(|_| !is_killed).unwrap_or(KILLED));
        }
        if begin.elapsed() >= grace {
            is_killed |= container::signal(child, Signal::KILL);
        } else if !is_told {
            is_told = container::signal(child, Signal::TERM);
        }
        std::thread::sleep(TICK / 4);
    }
}

/// A probe with its last results. The API server has filled in the defaults.
struct Probe<'a> {
    spec: &'a Value,
    due: Instant,
    /// The last result, and how often it came in a row.
    streak: (bool, u64),
    /// The last result that reached its threshold.
    verdict: Option<bool>,
}

impl Probe<'_> {
    fn new(spec: &Value) -> Probe<'_> {
        let due = Instant::now() + Duration::from_secs(spec["initialDelaySeconds"].as_u64().unwrap_or(0));
        Probe { spec, due, streak: (false, 0), verdict: spec.is_null().then_some(true) }
    }

    /// Probes if it is time, and returns the verdict.
    fn run(&mut self, pod: &Value, container: &Container) -> anyhow::Result<Option<bool>> {
        let spec = self.spec;
        if spec.is_null() || Instant::now() < self.due {
            return Ok(self.verdict);
        }
        let number = |key: &str| spec[key].as_u64().unwrap_or(1);
        self.due = Instant::now() + Duration::from_secs(number("periodSeconds"));
        let timeout = Duration::from_secs(number("timeoutSeconds"));
        let address = |action: &Value| {
            traffic::port(pod, &action["port"])
                .map(|port| container.host.address(port))
                .with_context(|| format!("no port for {action}"))
        };
        let passed = if let Some(get) = spec.get("httpGet").filter(|get| get["scheme"] == "HTTP") {
            let response = admin::agent(timeout).get(format!("http://{}{}", address(get)?, text(&get["path"]))).call();
            response.is_ok_and(|response| response.status().as_u16() < 400)
        } else if let Some(socket) = spec.get("tcpSocket") {
            TcpStream::connect_timeout(&address(socket)?.parse()?, timeout).is_ok()
        } else if let Some(exec) = spec.get("exec") {
            process::run(container.command().args(items(&exec["command"]).iter().map(text)), "")?.success
        } else {
            bail!("the probe {spec} is not supported")
        };
        self.streak = (passed, if self.streak.0 == passed { self.streak.1 + 1 } else { 1 });
        if self.streak.1 >= number(if passed { "successThreshold" } else { "failureThreshold" }) {
            self.verdict = Some(passed);
        }
        Ok(self.verdict)
    }
}
