//! The installed chart: its upgrades, and the checks of its members.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::admin;
use conclave_e2e::s3::{self, S3Server};
use serde_json::{Value, json};
use test_kit::Wait;

use super::api::{self, Api, NAMESPACE, items};
use super::nodes::Nodes;
use super::operator::{Operator, manual};
use super::writer::Writer;

pub(super) const ADMIN_PORT: u16 = 7281;

/// The number of writes by which a cluster shows that it works.
const WRITES: usize = 20;

/// No upgrade may pause the writes for longer.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// In an upgrade, each of five pods may wait for the cache of CoreDNS.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Release {
    pub(super) api: Api,
    pub(super) nodes: Arc<Nodes>,
    pub(super) operator: Operator,
    pub(super) writer: Writer,
    pub(super) s3: Option<S3Server>,
    pub(super) replicas: usize,
    pub(super) ignores_backup: bool,
}

/// The name of a member and of its pod.
pub(super) fn pod(number: usize) -> String {
    format!("conclave-{number}")
}

pub(super) fn upgrade_command(setting: &str) -> String {
    format!("helm upgrade conclave packaging/helm/conclave --reuse-values --set {setting}")
}

impl Release {
    /// Creates the namespace, with the profile `restricted`. Its quota refuses each pod without a CPU limit.
    pub(super) fn new(
        api: Api,
        nodes: Arc<Nodes>,
        operator: Operator,
        s3: Option<S3Server>,
    ) -> anyhow::Result<Release> {
        let profile = "pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted";
        operator.run(&format!(
            "kubectl create namespace {NAMESPACE}\n\
             kubectl label namespace {NAMESPACE} {profile}\n\
             kubectl config set-context --current --namespace {NAMESPACE}\n\
             kubectl create quota team --hard=limits.cpu=16"
        ))?;
        let writer = Writer::start(api.clone(), "conclave-clients");
        let release = Release { api, nodes, operator, writer, s3, replicas: 0, ignores_backup: false };
        release.until("the quota and the default service account", || {
            let quota = release.api.get("resourcequotas/team")?.context("no quota")?;
            ensure!(quota["status"]["used"].is_object(), "the quota is not in force");
            release.api.get("serviceaccounts/default")?.context("no account")
        })?;
        Ok(release)
    }

    /// Runs the commands below a heading of the manual, as they are.
    pub(super) fn follow_manual(&self, heading: &str) -> anyhow::Result<()> {
        self.operator.run(&manual(heading)?)
    }

    /// From now on, the successors of these pods stay pending.
    pub(super) fn cordon(&self, pods: &[usize]) -> anyhow::Result<()> {
        self.change_nodes("cordon", pods)
    }

    pub(super) fn uncordon(&self, pods: &[usize]) -> anyhow::Result<()> {
        self.change_nodes("uncordon", pods)
    }

    fn change_nodes(&self, verb: &str, pods: &[usize]) -> anyhow::Result<()> {
        let names = pods.iter().map(|number| self.nodes.name(*number)).collect::<anyhow::Result<Vec<_>>>()?;
        self.operator.run(&format!("kubectl {verb} {}", names.join(" ")))
    }

    pub(super) fn install(&mut self, replicas: usize, one_per_node: bool) -> anyhow::Result<()> {
        let mut values =
            json!({ "replicas": replicas, "onePerNode": one_per_node, "minReadySeconds": 0, "cpuLimit": 2 });
        if let Some(server) = &self.s3 {
            let keys = format!(
                "--from-literal=AWS_ACCESS_KEY_ID={} --from-literal=AWS_SECRET_ACCESS_KEY={}",
                s3::ACCESS_KEY,
                s3::SECRET_KEY
            );
            self.operator.run(&format!("kubectl create secret generic backup-keys {keys}"))?;
            let url = format!("s3://{}/{NAMESPACE}", s3::BUCKET);
            values["backup"] = json!({ "url": url, "endpoint": server.endpoint(), "credentialsSecret": "backup-keys", "recipients": [s3::RECIPIENT] });
        }
        fs::write(self.operator.folder.join("values.yaml"), values.to_string())?;
        self.operator.run("helm install conclave packaging/helm/conclave --values values.yaml")?;
        self.replicas = replicas;
        self.settle()
    }

    fn upgrade(&self, setting: &str) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.operator.run(&upgrade_command(setting))?;
        self.settle()?;
        self.check_pause(begin)
    }

    /// Checks that the writes went on during an upgrade that started at `begin`.
    pub(super) fn check_pause(&self, begin: Instant) -> anyhow::Result<()> {
        let pause = self.writer.longest_pause(begin);
        ensure!(pause <= LONGEST_PAUSE, "the upgrade paused writes for {pause:.1?}; the limit is {LONGEST_PAUSE:?}");
        Ok(())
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
            ensure!(self.api.endpoints("conclave-clients")?.len() == self.replicas, "a pod is not ready");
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
        self.wait_for_writes()?;
        self.check_writes()
    }

    pub(super) fn wait_for_writes(&self) -> anyhow::Result<()> {
        let goal = self.writer.record().keys.len() + WRITES;
        self.until("acknowledged writes", || (self.writer.record().keys.len() >= goal).then_some(()).context("too few"))
    }

    pub(super) fn check_writes(&self) -> anyhow::Result<()> {
        (0..self.replicas).try_for_each(|number| self.writer.check(self.address(number)?).with_context(|| pod(number)))
    }

    /// Repeats a check until it succeeds, or Kubernetes has failed.
    pub(super) fn until<T>(&self, event: &str, mut check: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.operator.note(&format!("waiting for {event}"));
        let wait = Wait::new(event).timeout(TIMEOUT).interval(Duration::from_millis(500));
        wait.until(|| self.nodes.check().map_or_else(|failure| Ok(Err(failure)), |()| check().map(Ok)))?
    }

    /// The pod with this number.
    pub(super) fn find(&self, number: usize) -> anyhow::Result<Value> {
        self.api.get(&format!("pods/{}", pod(number)))?.with_context(|| format!("{} is missing", pod(number)))
    }

    pub(super) fn address(&self, number: usize) -> anyhow::Result<Ipv4Addr> {
        api::address(&self.find(number)?).with_context(|| format!("{} has no address", pod(number)))
    }

    pub(super) fn uids(&self) -> anyhow::Result<Vec<String>> {
        (0..self.replicas).map(|number| Ok(api::uid(&self.find(number)?).to_owned())).collect()
    }

    /// A member's status. The timeout is short, because the address of a deleted pod never answers.
    pub(super) fn status(&self, number: usize) -> anyhow::Result<Value> {
        let url = format!("http://{}:{ADMIN_PORT}/status", self.address(number)?);
        let mut response = admin::agent(Duration::from_secs(5)).get(url).call()?;
        let body = response.body_mut().read_to_string()?;
        ensure!(response.status() == 200, "{}: {body}", pod(number));
        Ok(serde_json::from_str(&body)?)
    }
}
