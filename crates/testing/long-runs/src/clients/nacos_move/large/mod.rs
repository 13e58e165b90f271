//! The move of 2,000 configurations and 300 services by the manual, under edits, deployments, a restart of Nacos and a killed leader.
//!
//! | variable | meaning |
//! |---|---|
//! | `CONCLAVE_TEST_NACOS` | `HOST:PORT` of a Nacos with authentication that serves only this run. Without it, the old server is `rnacos`. |
//! | `CONCLAVE_TEST_NACOS_PASSWORD` | The password of its user `nacos`. |
//! | `CONCLAVE_TEST_NACOS_TOKEN_KEY_FILE` | A file with its `token.secret.key`. It is optional. |
//! | `CONCLAVE_TEST_NACOS_RESTART` | A shell command that restarts it. Without it, the run has no restart. |
//! | `CONCLAVE_SEED` | The seed of the edits and deployments. Their timing still varies. |

mod fleet;
mod meter;
mod model;
mod observer;
mod server;

use std::fmt;
use std::net::ToSocketAddrs as _;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::rnacos::Rnacos;
use conclave_e2e::process::run;
use test_kit::{Random, Wait};

use self::fleet::{Fleet, SERVICES};
use self::meter::Meter;
use self::model::Model;
use self::observer::{Observer, catalog_ports, queried_ports};
use self::server::Server;
use super::ring::PASSWORD;
use super::{Cluster, STATUS_PAUSE, copy_all};
use crate::command_line::say;

const EDIT_PAUSE: Duration = Duration::from_millis(100);
/// The pause between two rounds of deployments during a fault.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// The time in which the last changes take effect.
const CALM: Duration = Duration::from_secs(4);
/// The time in which the requests of the idle bridge are counted.
const IDLE: Duration = Duration::from_secs(15);
/// The requests that an idle Nacos may get in a second.
const IDLE_REQUESTS_MAX: f64 = 26.0;
/// Nacos may need minutes to start on a busy machine.
const RESTART_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Old,
    Members,
}

impl Side {
    const BOTH: [Side; 2] = [Side::Old, Side::Members];
}

impl fmt::Display for Side {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if *self == Side::Old { "the old server" } else { "the members" })
    }
}

/// Milliseconds on the clock that the JVMs use too.
fn now() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// Repeats `step` in another thread while `work` runs.
fn repeating<T>(pause: Duration, mut step: impl FnMut() + Send, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, end) = channel::<()>();
        scope.spawn(move || {
            while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                step();
            }
        });
        work()
    })
}

/// The old server.
struct Origin {
    address: String,
    password: String,
    token_key: Option<String>,
    restart: Option<String>,
    stand_in: Option<Rnacos>,
}

impl Origin {
    fn from_environment() -> anyhow::Result<Origin> {
        let Ok(address) = std::env::var("CONCLAVE_TEST_NACOS") else {
            say("  CONCLAVE_TEST_NACOS is not set: the old server is rnacos, without users, variants and history")?;
            let rnacos = Rnacos::start(Some(PASSWORD))?;
            let address = rnacos.address.clone();
            return Ok(Origin {
                address,
                password: PASSWORD.to_owned(),
                token_key: None,
                restart: None,
                stand_in: Some(rnacos),
            });
        };
        let key_file = std::env::var_os("CONCLAVE_TEST_NACOS_TOKEN_KEY_FILE");
        let resolved = address.to_socket_addrs().ok().and_then(Iterator::min);
        Ok(Origin {
            address: resolved.context("CONCLAVE_TEST_NACOS is no HOST:PORT")?.to_string(),
            password: std::env::var("CONCLAVE_TEST_NACOS_PASSWORD")
                .context("CONCLAVE_TEST_NACOS_PASSWORD is not set")?,
            token_key: key_file.map(std::fs::read_to_string).transpose().context("cannot read the token key")?,
            restart: std::env::var("CONCLAVE_TEST_NACOS_RESTART").ok(),
            stand_in: None,
        })
    }
}

struct Move {
    fleet: Fleet,
    cluster: Cluster,
    meter: Meter,
    origin: Origin,
    begin: u64,
    /// The time at which the restart of the old server began.
    restarted: Option<u64>,
}

impl Move {
    fn note(&self, text: &str) -> anyhow::Result<()> {
        say(&format!("  {:>3} s  {text}", now().saturating_sub(self.begin) / 1000))
    }

    /// Steps 2 and 3 of the manual, between two measurements of the idle bridge.
    fn move_applications(&mut self, old: &Server, members: &[Server], model: &mut Model) -> anyhow::Result<()> {
        self.measure_idle("before any service has moved")?;
        repeating(EDIT_PAUSE, || model.edit(old, members), || self.deploy_under_faults(old))?;
        let on_old_side = || self.cluster.problem("applications_on_old_servers");
        Wait::new("a status without applications on the old server")
            .interval(STATUS_PAUSE)
            .poll(on_old_side, String::is_empty)?;
        self.measure_idle("after all services have moved")?;
        self.wait_for_exact_lists(old, Side::Old)
    }

    fn measure_idle(&self, moment: &str) -> anyhow::Result<()> {
        sleep(CALM);
        let [requests, bytes] = self.meter.measure(IDLE);
        self.note(&format!("idle bridge {moment}: {requests:.1} requests and {:.0} KiB a second", bytes / 1024.0))?;
        // `rnacos` needs a request for each service.
        ensure!(
            self.origin.stand_in.is_some() || requests <= IDLE_REQUESTS_MAX,
            "the idle bridge sends more than {IDLE_REQUESTS_MAX} requests a second"
        );
        Ok(())
    }

    fn deploy_under_faults(&mut self, old: &Server) -> anyhow::Result<()> {
        self.note("half of the services move")?;
        self.fleet.shift(SERVICES / 2, Side::Old, Side::Members)?;
        self.kill_leader()?;
        self.restart_old_server(old)?;
        self.note("some services move back")?;
        self.fleet.shift(SERVICES / 10, Side::Members, Side::Old)?;
        self.note("all services move")?;
        self.fleet.shift(SERVICES, Side::Old, Side::Members)
    }

    fn deploy_rounds(&mut self, rounds: usize) -> anyhow::Result<()> {
        for _ in 0..rounds {
            sleep(ROUND_PAUSE);
            self.fleet.advance()?;
            self.fleet.deploy_everywhere()?;
        }
        Ok(())
    }

    fn kill_leader(&mut self) -> anyhow::Result<()> {
        self.deploy_rounds(2)?;
        let leader = self.cluster.kill_leader()?;
        self.fleet.deploy_everywhere()?;
        self.note(&format!("the leader {leader} is killed"))?;
        self.deploy_rounds(12)?;
        self.cluster.ensemble.restart(&leader)?;
        self.cluster.ensemble.leader_known_by(&leader)?;
        self.fleet.settle()
    }

    fn restart_old_server(&mut self, old: &Server) -> anyhow::Result<()> {
        let Some(script) = self.origin.restart.clone() else {
            return self.note("the old server does not restart: that needs a Nacos, and CONCLAVE_TEST_NACOS_RESTART");
        };
        self.deploy_rounds(2)?;
        self.note("the old server restarts")?;
        self.restarted = Some(now());
        let mut command = Command::new("sh").args(["-c", &script]).spawn()?;
        self.deploy_rounds(4)?;
        // Deployments that need the old server would pile up, and leave no service for the moment of its return.
        let is_back = || {
            self.fleet.advance()?;
            self.fleet.deploy(Side::Members, Side::Members)?;
            let status = command.try_wait()?;
            ensure!(status.is_none_or(|status| status.success()), "{script:?} fails");
            Ok(status.is_some() && catalog_ports(old).is_ok())
        };
        Wait::new("the restart of the old server")
            .timeout(RESTART_TIMEOUT)
            .interval(ROUND_PAUSE)
            .poll(is_back, |is_back| *is_back)?;
        self.note("the old server is back")?;
        self.deploy_rounds(12)?;
        self.fleet.settle()
    }

    fn wait_for_exact_lists(&self, server: &Server, side: Side) -> anyhow::Result<()> {
        let living = self.fleet.ports();
        let differences = || Ok(queried_ports(server)?.symmetric_difference(&living).copied().collect::<Vec<_>>());
        Wait::new(&format!("exactly the living instances at {side}"))
            .interval(STATUS_PAUSE)
            .poll(differences, Vec::is_empty)
            .map(drop)
    }

    /// Step 4 of the manual. It gets one attempt, and fails if its comparison finds a difference.
    fn finish(&self, members: &[Server]) -> anyhow::Result<()> {
        let status = run(&mut self.cluster.import(&["--status"]), "")?;
        self.note(&format!("--status: {}{}", status.output.trim(), status.errors.trim()))?;
        let report = copy_all(&mut self.cluster.import(&["--finish"]))?;
        self.note(&format!("--finish: {}", report.trim()))?;
        ensure!(report.contains("differences: 0, left out: 0"), "--finish does not report an empty comparison");
        sleep(CALM);
        members.iter().try_for_each(|member| self.wait_for_exact_lists(member, Side::Members))
    }
}

/// Runs the move. It prints all measurements, also if a check fails.
pub(crate) fn under_faults() -> anyhow::Result<()> {
    let begin = now();
    let seed = std::env::var("CONCLAVE_SEED").map_or(Ok(begin % 1_000_000), |seed| seed.parse::<u64>())?;
    say(&format!("  repeat it: CONCLAVE_SEED={seed} cargo xtask clients nacos-move-large"))?;
    let origin = Origin::from_environment()?;
    let is_real = origin.stand_in.is_none();
    let old = Server::as_administrator(&origin.address, &origin.password)?;
    ensure!(
        !is_real || catalog_ports(&old)?.is_empty(),
        "the old server has instances already: restart it, or use another one"
    );
    let mut model = Model::fill(&old, is_real, Random::new(seed))?;
    let cluster = Cluster::start_by(&origin.password, origin.token_key.as_deref(), |settings| {
        Ensemble::start_as_shipped(3, settings)
    })?;
    let fleet = Fleet::start([origin.address.clone(), cluster.ensemble.nacos()], &origin.password, Random::new(!seed))?;
    let mut trial = Move { fleet, cluster, meter: Meter::start(&origin.address)?, origin, begin, restarted: None };
    trial.fleet.settle()?;
    trial.wait_for_exact_lists(&old, Side::Old)?;
    trial.note("the old server is filled")?;
    // The command begins with the same reads and checks as a dry run.
    let mut follow = trial.cluster.import(&[trial.meter.address.as_str(), "--username", "nacos"]);
    copy_all(follow.arg("--password-file").arg(trial.cluster.secrets.path().join("password")))?;
    trial.note("the bridge runs")?;

    let addresses: Vec<_> = trial.cluster.ensemble.members().iter().map(|member| member.nacos.clone()).collect();
    let logins = addresses.iter().map(|address| Server::as_administrator(address, &trial.origin.password));
    let members = logins.collect::<anyhow::Result<Vec<_>>>()?;
    let mut at_old = Observer::new(std::slice::from_ref(&old), is_real);
    let mut at_members = Observer::new(&members, true);
    let steps = || {
        repeating(observer::PAUSE, || at_old.sample(), || trial.move_applications(&old, &members, &mut model))?;
        trial.finish(&members)
    };
    let mut checks = vec![repeating(observer::PAUSE, || at_members.sample(), steps)];

    let outage = trial.restarted.map(|time| at_old.outage(time)).transpose();
    let down = outage.as_ref().ok().cloned().flatten().unwrap_or_default();
    checks.push(outage.map(drop));
    trial.note(&format!(
        "{} instances have run; the old server was down for {} ms",
        trial.fleet.instances.len(),
        down.end - down.start
    ))?;
    checks.push(at_old.judge(Side::Old, &trial.fleet, &at_old, &down, begin));
    checks.push(at_members.judge(Side::Members, &trial.fleet, &at_old, &down, begin));
    checks.push(model.compare([&old, &members[0]], [&trial.origin.address, &addresses[0]]));
    let failures: Vec<_> = checks.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    drop(trial.fleet);
    trial.cluster.ensemble.stop()
}
