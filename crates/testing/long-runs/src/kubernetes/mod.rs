//! `cargo xtask kubernetes`: a real kube-apiserver and kube-controller-manager keep their data in three members, while
//! leaders are killed, all members restart one after the other, and one of them stays alone for a while.
//!
//! What is written is there, a watch by kubectl sees it, and the API server never lists its storage again: that is what it
//! does once a watch on etcd has ended, and in a large cluster every kubelet and controller then lists again, too.
//!
//! Then the manual's recipe brings back a deleted namespace ([`undo`]).
//!
//! The last step is [`lists`]. `--lists N` runs it alone, on one member and without the controllers.

mod lists;
mod undo;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::process::{self, CommandOutput, Process, output_of, run};
use rustix::process::Signal;
use test_kit::Wait;

use crate::command_line::{numbers, say};

/// How often the leader is killed.
const KILLS: usize = 5;

/// How long one member is alone: longer than the API server keeps a cache whose watch it cannot renew.
const ALONE: Duration = Duration::from_secs(40);

/// Pods that a deployment asks for. There is no node, so they wait.
const PODS: usize = 3;

/// The lists of the last step, unless it runs alone.
const LISTS: u64 = 2000;

/// Asks the API server whether it is ready, which includes its storage.
const READY: [&str; 3] = ["get", "--raw", "/readyz"];

/// The token of the user who may do anything.
const TOKEN: &str = "secret";

pub(crate) fn main() -> anyhow::Result<()> {
    let programs = std::env::var_os("CONCLAVE_KUBERNETES").context("CONCLAVE_KUBERNETES names the programs' folder")?;
    match numbers([("--lists", 0)])? {
        [0] => all_steps(programs.into()),
        [count] => lists_alone(programs.into(), count),
    }
}

fn lists_alone(programs: PathBuf, count: u64) -> anyhow::Result<()> {
    let ensemble = Ensemble::start_as_shipped(1, &[])?;
    let [address] = free_addresses();
    let cluster = Cluster::start_api_server(programs, &address, &ensemble.etcd())?;
    lists::run(&cluster, &ensemble.etcd(), count)?;
    drop(cluster);
    ensemble.stop()
}

fn all_steps(programs: PathBuf) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_as_shipped(3, &[])?;
    let [address] = free_addresses();
    let mut cluster = Cluster::start(programs, &address, &ensemble.etcd())?;
    let begun = cluster.caches_begun()?;
    cluster.deploy()?;
    let mut watch = cluster.watch()?;
    for kill in 1..=KILLS {
        let leader = ensemble.leader_known_by("m1")?;
        ensemble.kill(&leader)?;
        cluster.write(&mut watch, &format!("after-kill-{kill}"))?;
        ensemble.restart(&leader)?;
        ensemble.leader_known_by(&leader)?;
    }
    say(&format!("{KILLS} leaders killed, each write was accepted and seen"))?;
    let names: Vec<String> = ensemble.members().iter().map(|member| member.name.clone()).collect();
    for name in &names {
        process::send(ensemble.member(name).pid, Signal::TERM)?;
        cluster.write(&mut watch, &format!("without-{name}"))?;
        ensemble.forget(name)?;
        ensemble.restart(name)?;
        ensemble.leader_known_by(name)?;
    }
    say("all members restarted, each write was accepted and seen")?;
    names.iter().try_for_each(|name| ensemble.kill(name))?;
    let (first, others) = names.split_first().context("an ensemble has members")?;
    ensemble.restart(first)?;
    std::thread::sleep(ALONE);
    ensemble.restart_together(&others.iter().map(String::as_str).collect::<Vec<_>>())?;
    cluster.until("a ready API server", &READY, |answer| answer == "ok")?;
    cluster.write(&mut watch, "after-outage")?;
    say(&format!("{first} was alone for {ALONE:?}, then a write was accepted and seen"))?;
    let since = cluster.caches_begun()? - begun;
    ensure!(since == 0, "the API server listed its storage {since} times again, because its watches had ended");
    drop(watch);
    undo::run(&mut cluster, &ensemble)?;
    cluster.call(&["delete", "namespace", "trial"])?;
    say("the namespace is deleted with all that was in it")?;
    lists::run(&cluster, &ensemble.etcd(), LISTS)?;
    drop(cluster);
    ensemble.stop()
}

/// The API server and the controllers. Stopped when dropped.
pub(crate) struct Cluster {
    /// The processes are dropped before the folder that they write to.
    controllers: Option<Process>,
    api_server: Option<Process>,
    programs: PathBuf,
    folder: tempfile::TempDir,
    server: String,
}

impl Cluster {
    /// Starts the API server at `address`, and all controllers.
    pub(crate) fn start(programs: PathBuf, address: &str, etcd: &[String]) -> anyhow::Result<Cluster> {
        let mut cluster = Cluster::start_api_server(programs, address, etcd)?;
        cluster.start_controllers()?;
        Ok(cluster)
    }

    fn start_controllers(&mut self) -> anyhow::Result<()> {
        let key = self.path("accounts.key");
        let plugins = self.path("volume-plugins");
        let kubeconfig = self.kubeconfig()?;
        let controllers = [
            ("kubeconfig", kubeconfig.as_str()),
            ("bind-address", "127.0.0.1"),
            ("secure-port", "0"),
            // It creates this folder, by default below /usr.
            ("flex-volume-plugin-dir", &plugins),
            // A kubelet reports every 10 seconds.
            ("node-monitor-grace-period", "30s"),
            // There is one. With elections it ends when the storage is away for longer than its lease.
            ("leader-elect", "false"),
            ("service-account-private-key-file", &key),
        ]
        .map(|(name, value)| format!("--{name}={value}"));
        self.controllers = Some(self.begin("kube-controller-manager", &controllers)?);
        Ok(())
    }

    fn stop_controllers(&mut self) {
        self.controllers = None;
    }

    fn start_api_server(programs: PathBuf, address: &str, etcd: &[String]) -> anyhow::Result<Cluster> {
        let folder = tempfile::tempdir()?;
        let server = format!("https://{address}");
        let mut cluster = Cluster { controllers: None, api_server: None, programs, folder, server };
        let key = cluster.path("accounts.key");
        let tokens = cluster.path("tokens");
        let certificates = cluster.path("certificates");
        output_of(Command::new("openssl").args(["genrsa", "-out", &key, "2048"]), "")?;
        std::fs::write(&tokens, format!("{TOKEN},admin,1,\"system:masters\"\n"))?;
        let (host, port) = address.rsplit_once(':').context("an address has a port")?;
        let urls: Vec<String> = etcd.iter().map(|address| format!("http://{address}")).collect();
        let api = [
            ("etcd-servers", urls.join(",").as_str()),
            ("bind-address", host),
            ("advertise-address", host),
            ("endpoint-reconciler-type", "none"),
            ("kubelet-preferred-address-types", "InternalIP"),
            ("secure-port", port),
            ("cert-dir", &certificates),
            ("token-auth-file", &tokens),
            ("authorization-mode", "RBAC"),
            ("service-account-issuer", "https://trial"),
            ("service-account-key-file", &key),
            ("service-account-signing-key-file", &key),
            ("service-cluster-ip-range", "10.0.0.0/24"),
        ]
        .map(|(name, value)| format!("--{name}={value}"));
        cluster.api_server = Some(cluster.begin("kube-apiserver", &api)?);
        cluster.until("a ready API server", &READY, |answer| answer == "ok")?;
        let version = cluster.call(&["version"])?;
        say(version.lines().last().unwrap_or_default())?;
        Ok(cluster)
    }

    /// A file in the cluster's folder, for a command line.
    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Starts a program whose log goes to a file. It ends with the thread that starts it, even if that is killed outright.
    fn begin(&self, name: &str, arguments: &[String]) -> anyhow::Result<Process> {
        let log = std::fs::File::create(self.folder.path().join(name).with_extension("log"))?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(self.programs.join(name)).args(arguments).stderr(log);
        Process::start(name, &mut command)
    }

    /// Where the API server is, and as whom the controllers speak to it.
    pub(crate) fn kubeconfig(&self) -> anyhow::Result<String> {
        let file = self.path("kubeconfig");
        let cluster = format!("--certificate-authority={}", self.authority().display());
        let server = format!("--server={}", self.server);
        for arguments in [
            &["set-cluster", "trial", &server, &cluster, "--embed-certs"][..],
            &["set-credentials", "admin", "--token", TOKEN],
            &["set-context", "trial", "--cluster=trial", "--user=admin"],
            &["use-context", "trial"],
        ] {
            let mut command = Command::new(self.programs.join("kubectl"));
            output_of(command.args(["--kubeconfig", &file, "config"]).args(arguments), "")?;
        }
        Ok(file)
    }

    /// The API server's certificate is its own authority.
    fn authority(&self) -> PathBuf {
        self.folder.path().join("certificates/apiserver.crt")
    }

    pub(crate) fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.programs.join("kubectl"));
        command.args(["--kubeconfig", "/dev/null", "--server", &self.server, "--token", TOKEN]);
        command.arg("--certificate-authority").arg(self.authority());
        command.arg("--cache-dir").arg(self.folder.path().join("cache")).args(arguments);
        command
    }

    /// Runs kubectl; what it printed.
    fn call(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let CommandOutput { success, output, errors, .. } = run(&mut self.kubectl(arguments), "")?;
        ensure!(success, "kubectl {arguments:?}: {errors}{}", self.log("kube-apiserver"));
        Ok(output)
    }

    /// Runs kubectl until it succeeds and its answer is `wanted`.
    fn until(&self, what: &str, arguments: &[&str], wanted: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        let answered = Wait::new(what)
            .interval(Duration::from_millis(100))
            .poll(|| run(&mut self.kubectl(arguments), ""), |answer| answer.success && wanted(&answer.output));
        answered.map(drop).with_context(|| self.log("kube-apiserver"))
    }

    /// The end of a program's log, for the report of a failure.
    fn log(&self, name: &str) -> String {
        let text = read(&self.folder.path().join(name).with_extension("log"));
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('I')).collect();
        format!("\n--- the log of {name}:\n{}", lines[lines.len().saturating_sub(10)..].join("\n"))
    }

    /// The controllers make pods of a deployment.
    fn deploy(&self) -> anyhow::Result<()> {
        self.call(&["create", "namespace", "trial"])?;
        let replicas = format!("--replicas={PODS}");
        self.call(&["create", "deployment", "web", "--image=none", "--namespace=trial", &replicas])?;
        self.until("pods", &["get", "pods", "--namespace=trial", "--output=name"], |pods| {
            pods.lines().count() == PODS
        })?;
        say(&format!("the controllers made {PODS} pods of a deployment"))
    }

    fn watch(&self) -> anyhow::Result<Process> {
        let arguments = ["get", "configmaps", "--namespace=trial", "--watch", "--output=name"];
        let mut watch = Process::start("kubectl get --watch", self.kubectl(&arguments).stderr(Stdio::inherit()))?;
        self.write(&mut watch, "first")?;
        Ok(watch)
    }

    /// Creates a configuration map at the first attempt, and waits until the watch has seen it.
    fn write(&self, watch: &mut Process, name: &str) -> anyhow::Result<()> {
        self.call(&["create", "configmap", name, "--namespace=trial"])?;
        watch.wait_for_line(name, |line| line == format!("configmap/{name}"))?;
        Ok(())
    }

    /// How often the API server has listed its storage to begin one of its caches.
    fn caches_begun(&self) -> anyhow::Result<u64> {
        let metrics = self.call(&["get", "--raw", "/metrics"])?;
        let counters = metrics.lines().filter(|line| line.starts_with("apiserver_watch_cache_initializations_total"));
        let counts = counters.map(|line| line.rsplit(' ').next().unwrap_or_default().parse::<u64>());
        let sum = counts.sum::<Result<u64, _>>().context("a counter is a number")?;
        ensure!(sum > 0, "the API server counts no caches");
        Ok(sum)
    }
}

fn read(file: &Path) -> String {
    std::fs::read(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
}
