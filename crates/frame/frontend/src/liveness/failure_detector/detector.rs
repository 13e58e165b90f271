//! The decisions of the failure detector, as a plain value. It does no I/O and reads no clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::{Evidence, Finding, Outcome, Policy, Probe, ProbeResult, Testimony, Trigger, Verdict};

/// The most processes that are remembered beside the connected ones. Further ones are left to their leases.
pub(super) const PROCESSES_MAX: usize = 65_536;

/// After this time without a result, a probe counts as lost and its examination ends. Its task may have panicked.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// Further probes if too few witnesses answer and none dissents. They may only have stalled.
const WITNESS_RETRIES: u32 = 2;

/// The output of [`Detector::poll`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<K> {
    /// The caller probes a process, and passes the result to [`Detector::probed`].
    Probe(Probe<K>),
    /// An examination has ended.
    Verdict(Verdict<K>),
}

/// The connections and examinations of the processes of one protocol, by their keys.
#[derive(Debug)]
pub struct Detector<K> {
    policy: Policy,
    processes: BTreeMap<K, Process>,
    last_probe_id: u64,
}

#[derive(Debug, Default)]
struct Process {
    connections: usize,
    /// It had a connection, and has none now.
    is_lost: bool,
    source: Option<IpAddr>,
    examination: Option<ProbeRound>,
    /// The beginning of its last examination for missed heartbeats.
    examined_at: Option<Instant>,
}

#[derive(Debug)]
struct ProbeRound {
    trigger: Trigger,
    began: Instant,
    /// The time without a heartbeat before `began`.
    silence: Duration,
    stage: Stage,
    /// The time at which the stage ends.
    due: Instant,
    last: Option<ProbeResult>,
    repeats: u32,
    /// Probes that ended after the window.
    late_probes: u32,
    testimony: Option<Testimony>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Pausing,
    /// The probe with this ID is under way.
    Probing(u64),
    /// The next poll checks the guards again, and gives the verdict.
    Concluded(Finding),
}

impl<K: Ord + Clone> Detector<K> {
    /// A detector that knows no process.
    #[must_use]
    pub fn new(policy: Policy) -> Detector<K> {
        Detector { policy, processes: BTreeMap::new(), last_probe_id: 0 }
    }

    /// A process opened a connection. That ends its examination without a verdict.
    pub fn connected(&mut self, key: K, source: Option<IpAddr>) {
        let process = self.processes.entry(key).or_default();
        process.connections += 1;
        process.is_lost = false;
        process.source = source;
        process.examination = None;
    }

    /// A connection closed. Returns whether it was the last one, and an examination begins.
    pub fn disconnected(&mut self, key: &K, now: Instant) -> bool {
        let is_kept = self.policy.is_enabled && self.processes.len() <= PROCESSES_MAX;
        let Some(process) = self.processes.get_mut(key).filter(|process| process.connections > 0) else { return false };
        process.connections -= 1;
        if process.connections > 0 {
            return false;
        }
        if is_kept {
            process.is_lost = true;
            process.examination = Some(ProbeRound::new(Trigger::Disconnected, Duration::ZERO, now));
        } else {
            self.processes.remove(key);
        }
        is_kept
    }

    /// Whether a process has a connection.
    #[must_use]
    pub fn is_connected(&self, key: &K) -> bool {
        self.processes.get(key).is_some_and(|process| process.connections > 0)
    }

    /// A heartbeat came. That ends an examination for missed heartbeats without a verdict.
    pub fn heartbeat(&mut self, key: &K) {
        if let Some(process) = self.processes.get_mut(key) {
            process.examination.take_if(|examination| examination.trigger == Trigger::MissedHeartbeats);
        }
    }

    /// A process has sent no heartbeat for the time `silence`. Returns whether an examination begins.
    pub fn missed_heartbeats(&mut self, key: K, silence: Duration, now: Instant) -> bool {
        let has_room = self.processes.len() < PROCESSES_MAX || self.processes.contains_key(&key);
        if !self.policy.is_enabled || !has_room {
            return false;
        }
        let process = self.processes.entry(key).or_default();
        let is_recent = process.examined_at.is_some_and(|at| now.duration_since(at) < self.policy.repeat_after);
        if is_recent || process.examination.is_some() {
            return false;
        }
        process.examined_at = Some(now);
        process.examination = Some(ProbeRound::new(Trigger::MissedHeartbeats, silence, now));
        true
    }

    /// Whether this outcome of a probe would end its examination with a death. The caller then asks the other members.
    #[must_use]
    pub fn is_decisive(&self, probe: &Probe<K>, outcome: Outcome) -> bool {
        let examination = self.processes.get(&probe.key).and_then(|process| process.examination.as_ref());
        let examination = examination.filter(|examination| examination.stage == Stage::Probing(probe.id));
        let both = examination.zip(series(&self.policy, outcome));
        both.is_some_and(|(examination, (length, _))| examination.repeats_with(outcome) >= length)
    }

    /// Takes the result of a probe. That of an examination which has ended meanwhile is ignored.
    pub fn probed(&mut self, probe: &Probe<K>, result: ProbeResult, testimony: Option<Testimony>, now: Instant) {
        let examination = self.processes.get_mut(&probe.key).and_then(|process| process.examination.as_mut());
        if let Some(examination) = examination.filter(|examination| examination.stage == Stage::Probing(probe.id)) {
            examination.testimony = testimony;
            examination.take_result(result, &self.policy, now);
        }
    }

    /// Forgets all processes without a connection.
    pub fn forget_disconnected(&mut self) {
        self.processes.retain(|_, process| process.connections > 0);
    }

    /// The time at which [`Detector::poll`] has work. `None`: no process is examined.
    #[must_use]
    pub fn next_due(&self) -> Option<Instant> {
        self.processes.values().filter_map(|process| Some(process.examination.as_ref()?.due)).min()
    }

    /// The verdicts and the probes that are due, at most `probes_max` of the latter.
    ///
    /// `live` has the processes that the replicated state takes for alive. Examinations of others end without a verdict.
    pub fn poll(&mut self, live: &BTreeSet<K>, mut probes_max: usize, now: Instant) -> Vec<Action<K>> {
        self.processes.retain(|key, process| process.connections > 0 || live.contains(key));
        let mass_loss = self.mass_loss(live);

        let mut actions = Vec::new();
        for (key, process) in &mut self.processes {
            process.examination.take_if(|_| !live.contains(key));
            let Some(examination) = process.examination.as_mut().filter(|examination| examination.due <= now) else {
                continue;
            };

            let trigger = examination.trigger;
            let mass_loss = if trigger == Trigger::Disconnected { mass_loss } else { None };
            let finding = match (examination.stage, mass_loss) {
                (Stage::Probing(_) | Stage::Concluded(Finding::Inconclusive), _) => Finding::Inconclusive,
                (_, Some(finding)) | (Stage::Concluded(finding), None) => finding,
                (Stage::Pausing, None) => {
                    if probes_max > 0 {
                        probes_max -= 1;
                        self.last_probe_id += 1;
                        let id = self.last_probe_id;
                        examination.stage = Stage::Probing(id);
                        examination.due = now + PROBE_TIMEOUT;
                        actions.push(Action::Probe(Probe { key: key.clone(), trigger, source: process.source, id }));
                    }
                    continue;
                }
            };

            let elapsed = examination.silence.saturating_add(now.duration_since(examination.began));
            let last = examination.last.take();
            let testimony = examination.testimony.take();
            let evidence = Evidence { trigger, elapsed, last, repeats: examination.repeats, testimony };
            process.examination = None;
            actions.push(Action::Verdict(Verdict { key: key.clone(), finding, evidence }));
        }
        actions
    }

    /// The finding for all disconnected processes, if they are too many.
    fn mass_loss(&self, live: &BTreeSet<K>) -> Option<Finding> {
        let least = self.policy.mass_loss?;
        let mut lost = 0;
        let mut connected = 0;
        for process in live.iter().filter_map(|key| self.processes.get(key)) {
            lost += usize::from(process.is_lost);
            connected += usize::from(process.connections > 0);
        }
        (lost >= least && lost > connected).then_some(Finding::MassLoss { lost, connected })
    }
}

impl ProbeRound {
    fn new(trigger: Trigger, silence: Duration, now: Instant) -> ProbeRound {
        let stage = Stage::Pausing;
        ProbeRound {
            trigger,
            began: now,
            silence,
            stage,
            due: now,
            last: None,
            repeats: 0,
            late_probes: 0,
            testimony: None,
        }
    }

    fn repeats_with(&self, outcome: Outcome) -> u32 {
        let is_repeated = self.last.as_ref().is_some_and(|last| last.outcome == outcome);
        if is_repeated { self.repeats.saturating_add(1) } else { 1 }
    }

    fn take_result(&mut self, result: ProbeResult, policy: &Policy, now: Instant) {
        self.repeats = self.repeats_with(result.outcome);
        let is_in_window = self.trigger == Trigger::Disconnected && now.duration_since(self.began) < policy.window;
        self.late_probes += u32::from(!is_in_window);
        let unconfirmed = self.testimony.as_ref().filter(|testimony| !testimony.is_confirmed);
        let is_disputed = unconfirmed.is_some_and(|testimony| !testimony.dissenting.is_empty());
        let retries = if unconfirmed.is_some() { WITNESS_RETRIES } else { 0 };
        let series = if is_disputed { None } else { series(policy, result.outcome) };
        self.last = Some(result);
        (self.stage, self.due) = match series {
            Some((length, finding)) if self.repeats >= length && unconfirmed.is_none() => {
                (Stage::Concluded(finding), now)
            }
            // A member that stalls beyond the window still finds a dead process.
            Some((length, _)) if self.late_probes < length + retries => (Stage::Pausing, now + policy.interval),
            _ if is_in_window => (Stage::Pausing, now + policy.interval),
            _ => (Stage::Concluded(Finding::Inconclusive), now),
        };
    }
}

/// The number of these outcomes in a row that gives a finding, and that finding.
fn series(policy: &Policy, outcome: Outcome) -> Option<(u32, Finding)> {
    match outcome {
        Outcome::Refused => Some((policy.refusals, Finding::Refused)),
        Outcome::Unanswered => policy.timeouts.map(|timeouts| (timeouts, Finding::Unresponsive)),
        Outcome::Answered | Outcome::Unresolved => None,
    }
}
