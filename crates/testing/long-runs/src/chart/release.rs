//! The installed chart, and an operator's tools: Helm, kubectl and the commands of the manual.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::admin;
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::s3::{self, S3Server};
use serde_json::{Value, json};
use test_kit::Wait;

use super::api::{Api, NAMESPACE, items};
use super::kubelet::Kubelet;
use super::writer::Writer;
use crate::faults::network::Host;

pub(super) const ADMIN_PORT: u16 = 7281;
const MANUAL: &str = "docs/kubernetes.md";

/// The number of writes by which a cluster shows that it works.
const WRITES: usize = 20;

pub(super) struct Release {
    pub(super) kubelet: Arc<Kubelet>,
    pub(super) writer: Writer,
    pub(super) s3: Option<S3Server>,
    pub(super) replicas: usize,
    pub(super) ignores_backup: bool,
    api: Api,
    /// The operator's home and working folder.
    folder: PathBuf,
    path: OsString,
}

/// The name of a member and of its pod.
pub(super) fn pod(number: usize) -> String {
    format!("conclave-{number}")
}

impl Release {
    /// Creates the namespace, with the profile `restricted`.
    pub(super) fn new(
        api: Api,
        kubelet: Arc<Kubelet>,
        s3: Option<S3Server>,
        kubeconfig: &str,
        programs: &[PathBuf],
        folder: PathBuf,
    ) -> anyhow::Result<Release> {
        fs::create_dir_all(folder.join(".kube"))?;
        fs::copy(kubeconfig, folder.join(".kube/config"))?;
        symlink(std::path::absolute("packaging")?, folder.join("packaging"))?;
        fs::write(folder.join("identity.txt"), format!("{}\n", s3::IDENTITY))?;
        let path = std::env::join_paths(programs.iter().chain(&["/usr/bin".into(), "/bin".into()]))?;
        let writer = Writer::start(Arc::clone(&kubelet), "conclave-clients");
        let release = Release { kubelet, writer, s3, replicas: 0, ignores_backup: false, api, folder, path };
        let profile = "pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted";
        release
            .shell(&format!("kubectl create namespace {NAMESPACE}\nkubectl label namespace {NAMESPACE} {profile}"))?;
        release.shell(&format!("kubectl config set-context --current --namespace {NAMESPACE}"))?;
        release
            .until("the default service account", || release.api.get("serviceaccounts/default")?.context("none yet"))?;
        Ok(release)
    }

    /// Runs each line as a command of the operator. Each must succeed.
    pub(super) fn shell(&self, script: &str) -> anyhow::Result<()> {
        for line in script.lines() {
            self.kubelet.note(&format!("$ {line}"));
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("exec {line}")]).current_dir(&self.folder);
            let ended = run(shell.env_clear().env("PATH", &self.path).env("HOME", &self.folder), "");
            self.kubelet.check()?;
            let CommandOutput { success, output, errors, .. } = ended?;
            ensure!(success && !errors.contains("PodSecurity"), "`{line}` failed:\n{output}{errors}");
        }
        Ok(())
    }

    /// Runs the `sh` blocks below a heading of the manual, as they are. Only `kubectl logs` is left out: it asks a kubelet.
    pub(super) fn follow_manual(&self, heading: &str) -> anyhow::Result<()> {
        let page = fs::read_to_string(MANUAL)?;
        let (_, rest) = page
            .split_once(&format!("# {heading}\n"))
            .with_context(|| format!("{MANUAL} has no heading {heading:?}"))?;
        let section = rest.split("\n##").next().unwrap_or_default();
        let blocks = section.split("```sh\n").skip(1).filter_map(|block| block.split("```").next());
        let lines = blocks.flat_map(str::lines).filter(|line| !line.starts_with("kubectl logs "));
        let script = lines.collect::<Vec<_>>().join("\n");
        ensure!(!script.is_empty(), "{MANUAL} has no commands below {heading:?}");
        self.shell(&script)
    }

    pub(super) fn install(&mut self, replicas: usize) -> anyhow::Result<()> {
        let mut values = json!({ "replicas": replicas, "minReadySeconds": 0 });
        if let Some(server) = &self.s3 {
            let keys = format!(
                "--from-literal=AWS_ACCESS_KEY_ID={} --from-literal=AWS_SECRET_ACCESS_KEY={}",
                s3::ACCESS_KEY,
                s3::SECRET_KEY
            );
            self.shell(&format!("kubectl create secret generic backup-keys {keys}"))?;
            let url = format!("s3://{}/{NAMESPACE}", s3::BUCKET);
            values["backup"] = json!({ "url": url, "endpoint": server.endpoint(), "credentialsSecret": "backup-keys", "recipients": [s3::RECIPIENT] });
        }
        fs::write(self.folder.join("values.yaml"), values.to_string())?;
        self.shell("helm install conclave packaging/helm/conclave --values values.yaml")?;
        self.replicas = replicas;
        self.settle()
    }

    fn upgrade(&self, setting: &str) -> anyhow::Result<()> {
        self.shell(&format!("helm upgrade conclave packaging/helm/conclave --reuse-values --set {setting}"))?;
        self.settle()
    }

    /// Sets the key `bootstrap.ignore_backup`. Like any change of the configuration, that must restart each pod.
    pub(super) fn ignore_backup(&mut self, ignores: bool) -> anyhow::Result<()> {
        if ignores != self.ignores_backup {
            let before = self.uids()?;
            self.ignores_backup = ignores;
            self.upgrade(&format!("config.bootstrap.ignore_backup={ignores}"))?;
            ensure!(
                self.uids()?.iter().all(|uid| !before.contains(uid)),
                "a pod still runs with the old configuration"
            );
        }
        Ok(())
    }

    /// Changes the number of members. The pods that stay must not restart.
    pub(super) fn scale(&mut self, replicas: usize) -> anyhow::Result<()> {
        if replicas != self.replicas {
            let before = self.uids()?;
            self.replicas = replicas;
            self.upgrade(&format!("replicas={replicas}"))?;
            ensure!(before.iter().zip(&self.uids()?).all(|(old, new)| old == new), "scaling has restarted a pod");
        }
        Ok(())
    }

    /// Waits until each pod is current, ready and a voter, and no other member is left. Each must then have all acknowledged writes.
    pub(super) fn settle(&self) -> anyhow::Result<()> {
        let names: Vec<String> = (0..self.replicas).map(pod).collect();
        self.until(&format!("{} ready voters", self.replicas), || {
            let set = self.api.get("apps/statefulsets/conclave")?.context("no StatefulSet")?;
            let status = &set["status"];
            let is_complete =
                ["replicas", "updatedReplicas", "readyReplicas"].iter().all(|count| status[count] == self.replicas);
            ensure!(
                is_complete && status["observedGeneration"] == set["metadata"]["generation"],
                "the StatefulSet has {status}"
            );
            ensure!(self.kubelet.endpoints("conclave-clients").len() == self.replicas, "a pod is not ready");
            (0..self.replicas).try_for_each(|number| {
                let status = self.status(number)?;
                let members = items(&status["members"]);
                let votes =
                    |name: &String| members.iter().any(|member| member["name"] == *name && member["voter"] == true);
                let is_linked = |member: &Value| member["connected"] == true || member["name"] == status["name"];
                let is_whole = members.len() == names.len() && names.iter().all(votes) && members.iter().all(is_linked);
                ensure!(is_whole && status["can_commit"] == true, "{} knows {}", pod(number), status["members"]);
                Ok(())
            })
        })?;
        self.writer.resume();
        let goal = self.writer.record().keys.len() + WRITES;
        self.until("acknowledged writes", || {
            (self.writer.record().keys.len() >= goal).then_some(()).context("too few")
        })?;
        self.check_writes()
    }

    pub(super) fn check_writes(&self) -> anyhow::Result<()> {
        (0..self.replicas).try_for_each(|number| self.writer.check(self.host(number)?).with_context(|| pod(number)))
    }

    /// Repeats a check until it succeeds, or the kubelet has failed.
    pub(super) fn until<T>(&self, event: &str, mut check: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let wait = Wait::new(event).interval(Duration::from_millis(250));
        wait.until(|| self.kubelet.check().map_or_else(|failure| Ok(Err(failure)), |()| check().map(Ok)))?
    }

    fn find(&self, number: usize) -> anyhow::Result<(String, Host)> {
        self.kubelet.find(&pod(number)).with_context(|| format!("{} does not run", pod(number)))
    }

    pub(super) fn host(&self, number: usize) -> anyhow::Result<Host> {
        Ok(self.find(number)?.1)
    }

    fn uids(&self) -> anyhow::Result<Vec<String>> {
        (0..self.replicas).map(|number| Ok(self.find(number)?.0)).collect()
    }

    /// A member's status. The timeout is short, because the address of a deleted pod never answers.
    pub(super) fn status(&self, number: usize) -> anyhow::Result<Value> {
        let url = format!("http://{}/status", self.host(number)?.address(ADMIN_PORT));
        let mut response = admin::agent(Duration::from_secs(5)).get(url).call()?;
        let body = response.body_mut().read_to_string()?;
        ensure!(response.status() == 200, "{}: {body}", pod(number));
        Ok(serde_json::from_str(&body)?)
    }
}

impl Drop for Release {
    fn drop(&mut self) {
        self.kubelet.fail("the run ends");
    }
}
