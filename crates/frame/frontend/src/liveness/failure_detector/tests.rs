//! Examinations without sockets: single cases, the driver, and random events against a model.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use test_kit::Random;
use tokio::sync::{Notify, mpsc};

use super::Outcome::{Answered, Refused, Unanswered};
use super::detector::{PROBE_TIMEOUT, PROCESSES_MAX};
use super::*;

const INTERVAL: Duration = Duration::from_millis(50);

pub(super) const POLICY: Policy = Policy {
    is_enabled: true,
    refusals: 3,
    timeouts: None,
    interval: INTERVAL,
    window: Duration::from_millis(200),
    mass_loss: Some(1),
    repeat_after: Duration::from_secs(1),
};

/// Processes 0, 1 and 2, live and connected.
struct Cluster {
    detector: Detector<usize>,
    live: BTreeSet<usize>,
    now: Instant,
}

impl Cluster {
    fn new(policy: Policy) -> Cluster {
        let mut detector = Detector::new(policy);
        (0..3).for_each(|key| detector.connected(key, None));
        Cluster { detector, live: (0..3).collect(), now: Instant::now() }
    }

    fn disconnect(&mut self, key: usize) -> bool {
        self.detector.disconnected(&key, self.now)
    }

    /// Advances the time to the next work.
    fn poll(&mut self) -> Vec<Action<usize>> {
        self.now = self.now.max(self.detector.next_due().unwrap_or(self.now));
        self.detector.poll(&self.live, usize::MAX, self.now)
    }

    #[track_caller]
    fn probe(&mut self) -> Probe<usize> {
        match &self.poll()[..] {
            [Action::Probe(probe)] => probe.clone(),
            actions => panic!("{actions:?}"),
        }
    }

    fn reply(&mut self, probe: &Probe<usize>, outcome: Outcome) {
        self.detector.probed(probe, ProbeResult { outcome, target: "10.0.0.1:9092".into() }, None, self.now);
    }

    /// The verdict after exactly these probes.
    #[track_caller]
    fn verdict(&mut self, outcomes: &[Outcome]) -> Verdict<usize> {
        for &outcome in outcomes {
            let probe = self.probe();
            self.reply(&probe, outcome);
        }
        match &self.poll()[..] {
            [Action::Verdict(verdict)] => verdict.clone(),
            actions => panic!("{actions:?}"),
        }
    }
}

#[test]
fn a_process_is_dead_after_its_last_connection_and_refusals_in_a_row() {
    let mut cluster = Cluster::new(POLICY);
    cluster.detector.connected(0, None);
    assert!(!cluster.disconnect(0) && cluster.detector.is_connected(&0));
    assert!(cluster.disconnect(0) && !cluster.detector.is_connected(&0));
    let Verdict { key, finding, evidence } = cluster.verdict(&[Refused, Refused, Answered, Refused, Refused, Refused]);
    assert_eq!((key, finding), (0, Finding::Refused));
    let text = "10.0.0.1:9092 refused 3 connections in a row, 250 ms after the last connection closed";
    assert_eq!(evidence.to_string(), text);
    assert_eq!(cluster.detector.next_due(), None);
}

#[test]
fn silent_witnesses_are_asked_twice_more() {
    for (silences, outcomes, finding) in [(2, &[Refused][..], Finding::Refused), (3, &[], Finding::Inconclusive)] {
        let mut cluster = Cluster::new(Policy { refusals: 1, window: Duration::ZERO, ..POLICY });
        cluster.disconnect(0);
        for _ in 0..silences {
            let probe = cluster.probe();
            let result = ProbeResult { outcome: Refused, target: String::new() };
            cluster.detector.probed(&probe, result, Some(Testimony::default()), cluster.now);
        }
        assert_eq!(cluster.verdict(outcomes).finding, finding);
    }
}

#[test]
fn a_process_that_answers_or_is_silent_is_left_to_its_lease_after_the_window() {
    for outcome in [Answered, Unanswered] {
        let mut cluster = Cluster::new(POLICY);
        cluster.disconnect(0);
        assert_eq!(cluster.verdict(&[outcome; 5]).finding, Finding::Inconclusive);
    }
}

#[test]
fn a_member_that_stalls_beyond_the_window_still_finds_a_dead_process() {
    let mut cluster = Cluster::new(POLICY);
    cluster.disconnect(0);
    cluster.now += Duration::from_secs(30);
    assert_eq!(cluster.verdict(&[Refused; 3]).finding, Finding::Refused);
}

#[test]
fn a_result_from_before_a_reconnection_does_not_count() {
    let mut cluster = Cluster::new(Policy { refusals: 1, ..POLICY });
    cluster.disconnect(0);
    let old = cluster.probe();
    cluster.detector.connected(0, None);
    cluster.disconnect(0);
    cluster.probe();
    cluster.reply(&old, Refused);
    let began = cluster.now;
    assert_eq!(cluster.verdict(&[]).finding, Finding::Inconclusive, "the new probe never gets its result");
    assert_eq!(cluster.now - began, PROBE_TIMEOUT);
}

#[test]
fn a_mass_loss_stops_a_verdict_also_after_the_last_probe() {
    let mut cluster = Cluster::new(Policy { refusals: 1, ..POLICY });
    cluster.disconnect(0);
    let probe = cluster.probe();
    cluster.reply(&probe, Refused);
    cluster.disconnect(1);
    let actions = cluster.poll();
    let mass_loss = Finding::MassLoss { lost: 2, connected: 1 };
    let is_mass_loss =
        |action: &Action<usize>| matches!(action, Action::Verdict(verdict) if verdict.finding == mass_loss);
    assert!(actions.len() == 2 && actions.iter().all(is_mass_loss), "{actions:?}");

    // Processes that the state takes for dead do not count.
    cluster.live.remove(&0);
    cluster.detector.connected(1, None);
    cluster.disconnect(1);
    assert_eq!(cluster.verdict(&[Refused]).finding, Finding::Refused);
}

#[test]
fn missed_heartbeats_begin_one_examination_at_a_time_and_a_heartbeat_ends_it() {
    let mut cluster = Cluster::new(Policy { timeouts: Some(1), ..POLICY });
    let report = |cluster: &mut Cluster| cluster.detector.missed_heartbeats(0, Duration::from_secs(3), cluster.now);
    assert!(report(&mut cluster) && !report(&mut cluster));
    let Verdict { finding, evidence, .. } = cluster.verdict(&[Unanswered]);
    assert_eq!(finding, Finding::Unresponsive);
    assert_eq!(evidence.to_string(), "10.0.0.1:9092 did not answer 1 probe, 3000 ms after the last heartbeat");
    assert!(!report(&mut cluster), "it was examined a moment ago");

    cluster.now += POLICY.repeat_after;
    assert!(report(&mut cluster));
    let probe = cluster.probe();
    cluster.detector.heartbeat(&0);
    cluster.reply(&probe, Unanswered);
    assert_eq!(cluster.poll(), []);
}

#[test]
fn a_disabled_detector_only_counts_connections() {
    let mut cluster = Cluster::new(Policy { is_enabled: false, ..POLICY });
    assert!(!cluster.disconnect(0) && !cluster.detector.missed_heartbeats(1, INTERVAL, cluster.now));
    assert!(!cluster.detector.is_connected(&0) && cluster.detector.is_connected(&1));
    assert_eq!(cluster.poll(), []);
}

#[test]
fn processes_and_probes_have_limits() {
    let mut detector = Detector::new(Policy { mass_loss: None, ..POLICY });
    let now = Instant::now();
    let live: BTreeSet<usize> = (0..=PROCESSES_MAX).collect();
    for &key in &live {
        detector.connected(key, None);
        assert_eq!(detector.disconnected(&key, now), key < PROCESSES_MAX);
    }
    assert!(!detector.missed_heartbeats(PROCESSES_MAX, INTERVAL, now));
    assert_eq!(detector.poll(&live, 7, now).len(), 7);
    assert_eq!(detector.next_due(), Some(now), "the other probes wait");
    detector.forget_disconnected();
    assert_eq!(detector.next_due(), None);
}

/// A leader that probes only while a majority confirms it. The ports of all processes refuse connections.
struct Leader {
    is_confirmed: AtomicBool,
    asked: Notify,
    findings: mpsc::UnboundedSender<Finding>,
}

impl Monitor for Leader {
    type Key = usize;

    fn may_probe(&self) -> bool {
        self.asked.notify_one();
        self.is_confirmed.load(Ordering::Relaxed)
    }

    fn live(&self) -> BTreeSet<usize> {
        assert!(self.is_confirmed.load(Ordering::Relaxed), "the driver polls while it may not probe");
        (0..3).collect()
    }

    fn probe(&self, _: &Probe<usize>) -> impl Future<Output = ProbeResult> + Send {
        ready(ProbeResult { outcome: Refused, target: String::new() })
    }

    fn conclude(&self, verdict: Verdict<usize>) -> impl Future<Output = ()> + Send {
        self.findings.send(verdict.finding).unwrap();
        ready(())
    }
}

#[tokio::test]
async fn connections_that_close_while_the_member_may_not_probe_count_afterwards() {
    for (connected, expected) in [(2, Finding::Refused), (1, Finding::MassLoss { lost: 2, connected: 1 })] {
        let (findings, mut found) = mpsc::unbounded_channel();
        let leader = Arc::new(Leader { is_confirmed: AtomicBool::new(false), asked: Notify::new(), findings });
        let detector = FailureDetector::<usize>::new(POLICY);
        let mut connections: Vec<_> = (0..3).map(|key| detector.connect(key, None)).collect();
        connections.truncate(connected);
        assert!(detector.is_connected(&0) && !detector.is_connected(&connections.len()));
        let confirmed = async {
            leader.asked.notified().await;
            leader.is_confirmed.store(true, Ordering::Relaxed);
            found.recv().await
        };
        tokio::select! {
            () = detector.run(Arc::clone(&leader)) => unreachable!("the driver never ends"),
            finding = confirmed => assert_eq!(finding, Some(expected)),
        }
    }
}

/// One process as the test sees it.
#[derive(Default)]
struct Model {
    connections: usize,
    is_lost: bool,
    /// The examination that must end with a verdict, with its number and its results so far.
    open: Option<(Trigger, u64, Vec<Outcome>)>,
}

/// Random events, with results that come late and in any order.
struct Simulation {
    seed: u64,
    random: Random,
    policy: Policy,
    cluster: Cluster,
    models: [Model; 3],
    examinations: u64,
    /// Probes under way, with the numbers of their examinations.
    probes: Vec<(Probe<usize>, u64)>,
    findings: Vec<Finding>,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        let choice = |bit: u64| seed >> bit & 1 == 1;
        let policy = Policy {
            timeouts: choice(0).then_some(2),
            window: if choice(1) { POLICY.window } else { Duration::ZERO },
            mass_loss: choice(2).then_some(if choice(3) { 1 } else { 3 }),
            ..POLICY
        };
        let cluster = Cluster::new(policy);
        let models = [(); 3].map(|()| Model { connections: 1, ..Model::default() });
        let probes = Vec::new();
        let findings = Vec::new();
        Simulation { seed, random: Random::new(seed), policy, cluster, models, examinations: 0, probes, findings }
    }

    fn step(&mut self) {
        let key = self.random.index(3);
        let event = self.random.index(60);
        self.examinations += 1;
        let model = &mut self.models[key];
        let cluster = &mut self.cluster;
        match event {
            0 => {
                cluster.detector.connected(key, None);
                *model = Model { connections: model.connections + 1, ..Model::default() };
            }
            1..=3 if model.connections > 0 => {
                model.connections -= 1;
                assert_eq!(cluster.disconnect(key), model.connections == 0, "seed {}", self.seed);
                if model.connections == 0 {
                    model.is_lost = true;
                    model.open = Some((Trigger::Disconnected, self.examinations, Vec::new()));
                }
            }
            4 if cluster.detector.missed_heartbeats(key, INTERVAL, cluster.now) => {
                let before = model.open.replace((Trigger::MissedHeartbeats, self.examinations, Vec::new()));
                assert!(before.is_none(), "seed {}: two examinations at a time", self.seed);
            }
            5 => {
                cluster.detector.heartbeat(&key);
                model.open.take_if(|(trigger, ..)| *trigger == Trigger::MissedHeartbeats);
            }
            6 => cluster.live.retain(|live| *live != key),
            7..=12 => cluster.live.extend([key]),
            _ => self.work(),
        }
    }

    /// Passes some time, one result and one poll.
    fn work(&mut self) {
        let pause = INTERVAL * u32::try_from(self.random.index(3)).unwrap();
        self.cluster.now += pause;
        if !self.probes.is_empty() {
            let place = self.random.index(self.probes.len());
            let (probe, number) = self.probes.swap_remove(place);
            let outcome = [Refused, Refused, Refused, Unanswered, Unanswered, Answered][self.random.index(6)];
            self.cluster.reply(&probe, outcome);
            if let Some((.., results)) = self.models[probe.key].open.as_mut().filter(|open| open.1 == number) {
                results.push(outcome);
            }
        }
        for (_, model) in self.models.iter_mut().enumerate().filter(|(key, _)| !self.cluster.live.contains(key)) {
            model.is_lost = false;
            model.open = None;
        }
        for action in self.cluster.detector.poll(&self.cluster.live, 2, self.cluster.now) {
            match action {
                Action::Probe(probe) => {
                    let open = self.models[probe.key].open.as_ref();
                    let number = open.unwrap_or_else(|| panic!("seed {}: {probe:?} has no cause", self.seed)).1;
                    self.probes.push((probe, number));
                }
                Action::Verdict(verdict) => self.check(&verdict),
            }
        }
    }

    fn check(&mut self, verdict: &Verdict<usize>) {
        let open = self.models[verdict.key].open.take();
        let (trigger, _, results) = open.unwrap_or_else(|| panic!("seed {}: {verdict:?} has no cause", self.seed));
        let live = || self.cluster.live.iter().map(|&key| &self.models[key]);
        let lost = live().filter(|model| model.is_lost).count();
        let connected = live().filter(|model| model.connections > 0).count();
        let is_mass_loss = trigger == Trigger::Disconnected
            && self.policy.mass_loss.is_some_and(|least| lost >= least && lost > connected);
        let is_refused = results.ends_with(&[Refused; 3]);
        let is_unresponsive = self.policy.timeouts.is_some() && results.ends_with(&[Unanswered; 2]);
        let is_right = match verdict.finding {
            Finding::Refused => is_refused && !is_mass_loss,
            Finding::Unresponsive => is_unresponsive && !is_mass_loss,
            Finding::Inconclusive => !is_refused && !is_unresponsive && !results.is_empty(),
            finding => is_mass_loss && finding == Finding::MassLoss { lost, connected },
        };
        assert!(is_right && verdict.evidence.trigger == trigger, "seed {}: {verdict:?} after {results:?}", self.seed);
        self.findings.push(verdict.finding);
    }
}

/// The seeds are fixed, so the same command replays a failure.
#[test]
fn each_verdict_follows_from_its_events_and_each_examination_ends() {
    let mut findings = Vec::new();
    for seed in 0..256 {
        let mut simulation = Simulation::new(seed);
        (0..600).for_each(|_| simulation.step());
        (0..100).for_each(|_| simulation.work());
        assert!(simulation.models.iter().all(|model| model.open.is_none()), "seed {seed}: a verdict is missing");
        assert_eq!(simulation.cluster.detector.next_due(), None, "seed {seed}");
        findings.append(&mut simulation.findings);
    }
    let mass_loss = Finding::MassLoss { lost: 2, connected: 1 };
    for finding in [Finding::Refused, Finding::Unresponsive, Finding::Inconclusive, mass_loss] {
        assert!(findings.contains(&finding), "no seed gives {finding:?}");
    }
}
