//! One deployment in the lab, and the course of a scenario on it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use conclave_e2e::fault_outcome::{Losses, Outcome};
use test_kit::{WAIT_TIMEOUT, Wait};

use super::lab::Lab;
use super::members;
use super::meter::Meter;
use super::network::{Host, MEMBERS};
use super::scenario::{Roles, Scenario};
use super::system::{Side, System, Workload};

/// After this time without service, `conclave status` must name the cause.
const HARM: Duration = Duration::from_secs(15);
/// The clients count as served at the end of a fault if each gets an answer within this time.
const LAST_CHANCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(500);

/// Coordinators, engines and clients that run.
pub(super) struct Trial {
    pub(super) lab: Lab,
    side: Side,
    leader: fn(&Lab) -> anyhow::Result<Host>,
    workloads: Vec<Box<dyn Workload>>,
}

impl Trial {
    /// Starts these protocols. Only Conclave serves more than one, and takes `settings`.
    pub(super) fn start(folder: &Path, systems: &[&System], side: Side, settings: &str) -> anyhow::Result<Trial> {
        let mut lab = Lab::new(folder)?;
        lab.is_shared = systems.len() > 1;
        let leader = if side == Side::Conclave {
            members::start(&mut lab, systems, settings)?;
            members::leader
        } else {
            let original = systems[0].original.context("this protocol has no original in the lab")?;
            (original.start)(&mut lab)?;
            original.leader
        };
        Wait::new("the first leader").timeout(3 * WAIT_TIMEOUT).interval(POLL).until(|| leader(&lab))?;
        let workloads = systems.iter().map(|system| (system.workload)(&mut lab, side)).collect::<Result<_, _>>()?;
        let mut trial = Trial { lab, side, leader, workloads };
        trial.served(3 * WAIT_TIMEOUT)?;
        trial.settled(0)?;
        audit(&mut trial.workloads)?;
        Ok(trial)
    }

    /// Waits until each client gets an answer.
    fn served(&self, timeout: Duration) -> anyhow::Result<()> {
        let now = Instant::now();
        Wait::new("service").timeout(timeout).poll(|| Ok(self.lab.meter.missing_since(now)), Vec::is_empty).map(drop)
    }

    /// Waits for full redundancy, and returns the roles with the engines of one workload.
    fn settled(&mut self, workload: usize) -> anyhow::Result<Roles> {
        Wait::new("full redundancy").interval(POLL).until(|| {
            // A service manager would start a server that has ended by itself.
            self.lab.heal()?;
            let mut engines = self.workloads.iter_mut().map(|it| it.settled()).collect::<anyhow::Result<Vec<_>>>()?;
            let leader = (self.leader)(&self.lab)?;
            let mut members = MEMBERS.to_vec();
            members.sort_by_key(|host| *host != leader);
            anyhow::Ok(Roles { members, engines: engines.swap_remove(workload), leader: self.leader })
        })
    }

    /// Runs a scenario on the members, or on the engines of one workload. Also returns the losses of each workload.
    pub(super) fn run(
        &mut self,
        scenario: &Scenario,
        workload: usize,
        hold: Duration,
    ) -> anyhow::Result<(Outcome, Vec<Losses>)> {
        self.served(WAIT_TIMEOUT)?;
        let roles = self.settled(workload)?;
        let meter = self.lab.meter.clone();
        let (running, ended) = channel::<()>();
        meter.take_longest_gap();
        meter.take_failures();
        let observer = (self.side == Side::Conclave).then(|| std::thread::spawn(move || observe(&meter, &ended)));

        (scenario.inject)(&mut self.lab, &roles)?;
        std::thread::sleep(scenario.hold.unwrap_or(hold));
        let patience = if scenario.must_serve { WAIT_TIMEOUT / 2 } else { LAST_CHANCE };
        let now = Instant::now();
        let missing = if self.served(patience).is_ok() { Vec::new() } else { self.lab.meter.missing_since(now) };
        drop(running);
        let mut outcome = Outcome { missing, ..Outcome::default() };
        if let Some(observer) = observer {
            (outcome.problems, outcome.unexplained) =
                observer.join().map_err(|_| anyhow!("the observer has panicked"))??;
        }

        self.lab.heal()?;
        let settled = if scenario.destroys_data { Ok(()) } else { self.settled(workload).map(drop) };
        let served = self.served(WAIT_TIMEOUT / 2);
        outcome.gap_seconds = self.lab.meter.take_longest_gap().as_secs_f64();
        outcome.failed_requests = self.lab.meter.take_failures().len();
        let losses = if served.is_ok() { audit(&mut self.workloads)? } else { Vec::new() };
        outcome.losses = losses.iter().copied().sum();
        outcome.not_recovered = served.and(settled).err().map(|error| format!("{error:#}"));
        if self.side == Side::Conclave {
            members::check_logs(&self.lab)?;
        }
        Ok((outcome, losses))
    }
}

/// All audits run at the same time, or the writes of the later ones would pile up.
pub(super) fn audit(workloads: &mut [Box<dyn Workload>]) -> anyhow::Result<Vec<Losses>> {
    let audit = |workload: &mut Box<dyn Workload>| Wait::new("an audit").interval(POLL).until(|| workload.audit());
    std::thread::scope(|scope| {
        let audits: Vec<_> = workloads.iter_mut().map(|it| scope.spawn(move || audit(it))).collect();
        audits.into_iter().map(|audit| audit.join().ok().context("an audit has panicked")?).collect()
    })
}

/// Asks `conclave status` whenever clients have been harmed for [`HARM`], and at the end of the fault. Returns the kinds of problems,
/// and the services that were missing while it showed none.
fn observe(meter: &Meter, ended: &Receiver<()>) -> anyhow::Result<(BTreeSet<String>, BTreeSet<String>)> {
    let mut named = BTreeSet::new();
    let mut unexplained = BTreeSet::new();
    while ended.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
        let harmed = meter.missing_for(HARM);
        if harmed.is_empty() {
            continue;
        }
        let asked = Instant::now();
        let problems = members::problems()?;
        if problems.is_empty() {
            // The cause may have ended, and the client not have tried again yet.
            std::thread::sleep(LAST_CHANCE);
            unexplained.extend(meter.missing_since(asked).into_iter().filter(|service| harmed.contains(service)));
        }
        named.extend(problems);
    }
    named.extend(members::problems()?);
    Ok((named, unexplained))
}
