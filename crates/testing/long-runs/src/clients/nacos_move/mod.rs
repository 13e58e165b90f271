//! Moves of a ring of Nacos's Java clients between old servers and an ensemble, with the commands of the manual.

pub(super) mod large;
mod ring;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::rnacos::Rnacos;
use conclave_e2e::nacos::{free_addresses_of_a_server, grpc_address};
use conclave_e2e::process::{output_of, run, run_within};
use conclave_e2e::{binary, free_addresses};
use serde_json::Value;
use tempfile::TempDir;
use test_kit::Relay;

use self::ring::{Fault, PASSWORD, Programs, Publisher, Ring, service};
use crate::command_line::say;

const APPLICATIONS: usize = 20;
/// The client 1.4 reads its list every 10 seconds, so each one reads it during an outage of this length.
const OUTAGE: Duration = Duration::from_secs(12);
/// The pause between two calls of `conclave status`.
const STATUS_PAUSE: Duration = Duration::from_secs(1);
/// Thousands of configurations take minutes on a busy machine.
const COPY_TIMEOUT: Duration = Duration::from_secs(900);
/// `token.secret.key` of the old servers.
const TOKEN_KEY: &str = "VGhlIGtleSBvZiB0aGUgb2xkIHNlcnZlcnMgaW4gdGhpcyB0ZXN0IG9ubHku";

/// A load balancer of TCP before both ports of one server.
struct Proxy([Relay; 2]);

impl Proxy {
    fn start(target: &str) -> anyhow::Result<Proxy> {
        let [main, grpc] = free_addresses_of_a_server()?;
        let relay = |address, target| Relay::delaying(address, target, Duration::ZERO);
        Ok(Proxy([relay(&main, target.to_owned())?, relay(&grpc, grpc_address(target)?)?]))
    }

    fn address(&self) -> &str {
        &self.0[0].address
    }

    fn switch_to(&self, target: &str) -> anyhow::Result<()> {
        self.0[0].switch_to(target);
        self.0[1].switch_to(&grpc_address(target)?);
        Ok(())
    }

    /// Closes all connections, and each new one at once.
    fn cut(&self) {
        let [nobody] = free_addresses();
        self.0.iter().for_each(|relay| relay.switch_to(&nobody));
    }
}

/// Runs a command that reads all data of the old servers, and returns its standard output. It must succeed.
fn copy_all(command: &mut Command) -> anyhow::Result<String> {
    let ended = run_within(command, "", COPY_TIMEOUT)?;
    ensure!(ended.success, "{command:?} failed:\n{}{}", ended.output, ended.errors);
    Ok(ended.output)
}

/// An ensemble whose clients must log in.
struct Cluster {
    ensemble: Ensemble,
    secrets: TempDir,
}

impl Cluster {
    /// With `has_token_key`, the members sign and accept tokens as Nacos does with [`TOKEN_KEY`].
    fn start(members: usize, has_token_key: bool) -> anyhow::Result<Cluster> {
        Cluster::start_by(PASSWORD, has_token_key.then_some(TOKEN_KEY), |settings| {
            Ensemble::start_with(members, settings)
        })
    }

    /// `start` gets the settings for this password of the user `nacos`, and for this key of the old servers.
    fn start_by(
        admin_password: &str,
        token_key: Option<&str>,
        start: impl FnOnce(&[&str]) -> anyhow::Result<Ensemble>,
    ) -> anyhow::Result<Cluster> {
        let secrets = tempfile::tempdir()?;
        let [password, key] = ["password", "key"].map(|name| secrets.path().join(name));
        std::fs::write(&password, admin_password)?;
        let mut settings = vec![format!("nacos.admin_password_file={}", password.display())];
        if let Some(token_key) = token_key {
            std::fs::write(&key, token_key)?;
            let last_day = output_of(Command::new("date").args(["--utc", "--date=+2 days", "+%F"]), "")?;
            settings.push(format!("nacos.previous_token_key_file={}", key.display()));
            settings.push(format!("nacos.previous_token_key_until={}", last_day.trim()));
        }
        let ensemble = start(&settings.iter().map(String::as_str).collect::<Vec<_>>())?;
        Ok(Cluster { ensemble, secrets })
    }

    fn publishers(&self) -> anyhow::Result<Vec<Publisher>> {
        self.ensemble.members().iter().map(|member| Publisher::log_in(&member.nacos)).collect()
    }

    fn import(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(["import", "follow", "nacos"]).args(arguments);
        command.arg("--config").arg(&self.ensemble.member("m1").config);
        command
    }

    /// Makes a dry run, and starts the bridge.
    fn follow(&self, old: &str) -> anyhow::Result<()> {
        for options in [&["--dry-run"][..], &[]] {
            let mut command = self.import(&[old, "--username", "nacos"]);
            copy_all(command.arg("--password-file").arg(self.secrets.path().join("password")).args(options))?;
        }
        Ok(())
    }

    /// The open problem of this kind in `conclave status`, as JSON. It is empty if there is none.
    fn problem(&self, kind: &str) -> anyhow::Result<String> {
        let shown = run(Command::new(binary()).args(["status", "--json", "--data"]).arg(self.ensemble.data()), "")?;
        let status: Value = serde_json::from_str(&shown.output).with_context(|| shown.errors.clone())?;
        let problems = status["problems"].as_array().context("the status has no problems")?;
        Ok(problems.iter().filter(|problem| problem["kind"] == kind).map(Value::to_string).collect())
    }

    fn wait_for_problem(&self, ring: &mut Ring, kind: &str, is_wanted: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        let mut due = Instant::now();
        let mut last = Ok(String::new());
        let waited = ring.wait(&format!("a change of {kind} in the status"), |_| {
            if Instant::now() < due {
                return false;
            }
            last = self.problem(kind);
            due = Instant::now() + STATUS_PAUSE;
            last.as_deref().is_ok_and(&is_wanted)
        });
        waited.with_context(|| format!("the last status has {last:?}"))
    }

    /// Waits until the status names exactly these applications as clients of the old servers.
    fn wait_for_old_side(&self, ring: &mut Ring, is_there: impl Fn(usize) -> bool) -> anyhow::Result<()> {
        self.wait_for_problem(ring, "applications_on_old_servers", |problem| {
            (0..APPLICATIONS).all(|application| problem.contains(&service(application)) == is_there(application))
        })
    }

    /// Kills the leader, and returns its name.
    fn kill_leader(&mut self) -> anyhow::Result<String> {
        let leader = self.ensemble.leader_known_by("m1")?;
        self.ensemble.kill(&leader)?;
        Ok(leader)
    }

    /// Moves every second application from `first` on, one by one. The leader is killed before the move of `kill_at`.
    fn redeploy(&mut self, ring: &mut Ring, first: usize, servers: &str, kill_at: Option<usize>) -> anyhow::Result<()> {
        let mut killed = None;
        for application in (first..APPLICATIONS).step_by(2) {
            if kill_at == Some(application) {
                killed = Some(self.kill_leader()?);
            }
            ring.redeploy(application, servers)?;
        }
        ring.finish_deployments()?;
        if let Some(name) = killed {
            self.ensemble.restart(&name)?;
            self.ensemble.leader_known_by(&name)?;
        }
        Ok(())
    }
}

/// Shows that the ring reports each fault, with each version of the client. A member without a bridge causes them.
fn provoke_faults(programs: &Programs) -> anyhow::Result<()> {
    let old = Rnacos::start(Some(PASSWORD))?;
    let apart = Cluster::start(1, false)?;
    let mut ring = Ring::new(programs, APPLICATIONS, vec![Publisher::log_in(&old.address)?])?;
    ring.patience = Duration::ZERO;
    for application in [0, 2] {
        ring.start(application, &apart.ensemble.nacos(), PASSWORD)?;
    }
    ring.wait_for_fault(Fault::EmptyList)?;
    ring.wait_for_fault(Fault::MissedConfiguration)?;
    for application in [4, 6] {
        ring.start(application, &apart.ensemble.nacos(), "another-password")?;
    }
    ring.wait_for_fault(Fault::RefusedLogin)
}

/// Applications move from `rnacos` by new deployments, and back, and again. With the even ones moved, each call crosses the bridge.
pub(crate) fn by_deployments() -> anyhow::Result<()> {
    let programs = Programs::compile()?;
    provoke_faults(&programs).context("the ring does not report a fault")?;
    let rnacos = Rnacos::start(Some(PASSWORD))?;
    let mut cluster = Cluster::start(3, false)?;
    let old = &rnacos.address;
    let new = &cluster.ensemble.nacos();
    let link = Proxy::start(&rnacos.address)?;
    let ring = &mut Ring::new(&programs, APPLICATIONS, vec![Publisher::log_in(old)?])?;
    ring.deploy_all(old)?;
    ring.change_configurations()?;

    cluster.follow(link.address())?;
    cluster.wait_for_old_side(ring, |_| true)?;
    ring.publishers.extend(cluster.publishers()?);
    cluster.redeploy(ring, 0, new, Some(10)).context("the even applications move")?;
    ring.settle()?;
    cluster.wait_for_old_side(ring, |application| application % 2 == 1)?;
    let early = run(&mut cluster.import(&["--finish"]), "")?;
    ensure!(early.code == Some(1), "--finish does not refuse while applications are on the old side: {early:?}");

    link.cut();
    let end = Instant::now() + OUTAGE;
    cluster.wait_for_problem(ring, "bridge_broken", |problem| !problem.is_empty())?;
    ring.wait("the end of the bridge's outage", |_| Instant::now() >= end)?;
    link.switch_to(old)?;
    cluster.wait_for_problem(ring, "bridge_broken", str::is_empty)?;
    ring.change_configurations()?;

    cluster.redeploy(ring, 1, new, Some(1)).context("the odd applications move")?;
    cluster.redeploy(ring, 0, old, Some(10)).context("the even applications move back")?;
    cluster.redeploy(ring, 1, old, Some(1)).context("the odd applications move back")?;
    cluster.wait_for_old_side(ring, |_| true)?;
    for first in [0, 1] {
        cluster.redeploy(ring, first, new, None).context("the applications move again")?;
    }
    cluster.wait_for_old_side(ring, |_| false)?;

    ring.publishers.remove(0);
    output_of(&mut cluster.import(&["--finish"]), "")?;
    drop(rnacos);
    ring.change_configurations().and_then(|()| ring.settle()).context("the old server has stopped")?;
    cluster.wait_for_problem(ring, "bridge_broken", str::is_empty)?;
    say(&format!("  {}", ring.summary()))?;
    cluster.ensemble.stop()
}

/// Running applications move by a switch of their load balancer, and back, with the tokens that they have.
/// The tokens of `rnacos` have no signature, so the old server is a member that signs as Nacos does.
pub(crate) fn by_a_switch() -> anyhow::Result<()> {
    const SIZE: usize = 8;
    let programs = Programs::compile()?;
    let old = Cluster::start(1, true)?;
    let new = Cluster::start(1, true)?;
    let before = old.ensemble.nacos();
    let after = new.ensemble.nacos();
    let balancer = Proxy::start(&before)?;
    let ring = &mut Ring::new(&programs, SIZE, old.publishers()?)?;
    ring.deploy_all(balancer.address())?;
    new.follow(&before)?;
    ring.publishers.extend(new.publishers()?);
    for (target, on_old_side) in [(&after, 0), (&before, SIZE)] {
        balancer.switch_to(target)?;
        ring.change_configurations().with_context(|| format!("{on_old_side} applications use the old server"))?;
        new.wait_for_old_side(ring, |application| application < on_old_side)?;
        let end = Instant::now() + OUTAGE;
        ring.wait("a new list for each application", |_| Instant::now() >= end)?;
        ring.settle()?;
    }
    say(&format!("  {}", ring.summary()))?;
    new.ensemble.stop().and_then(|()| old.ensemble.stop())
}
