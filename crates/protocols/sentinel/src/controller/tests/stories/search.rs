//! The search: all stories up to a length, and random longer ones. Counts their outcomes, and keeps the shortest findings.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use sim::rng::Rng;

use super::side::Pace;
use super::story::{Disk, Event, Habit, PERSISTENCE, Persistence, QUICK_HABITS, Story};
use super::trial::{Finding, Outcome, Trial};

/// A change takes less time than a poll, and a start less than a full copy. Two short waits stay below `down_after`, three do not.
pub(super) const PACE: Pace = Pace {
    down_after: Duration::from_secs(5),
    failover_timeout: Duration::from_secs(30),
    fast_failover: false,
    after_change: Duration::from_millis(10),
    after_stop: Duration::from_millis(300),
    after_start: Duration::from_millis(300),
    short_wait: Duration::from_millis(2200),
    long_wait: Duration::from_secs(12),
    sync_delay: Duration::from_secs(1),
    slow_load: Duration::from_secs(52),
    load_timeout: None,
    sentinel_delay: Duration::ZERO,
    // Real Sentinels wait twice `failover-timeout`. Conclave's rule waits once, so a master may return just between the two.
    sentinel_retry: Duration::from_secs(30),
    prefers_last_server: false,
    is_outside_replica_quick: true,
};

/// The stories of each kind that a report shows.
const SHOWN_MAX: usize = 3;

/// A broken rule, and the causes of Conclave's decisions before.
type Kind = (Finding, String);

#[derive(Default)]
pub(super) struct Tally {
    pub(super) outcomes: BTreeMap<Outcome, Stories>,
    pub(super) findings: BTreeMap<Kind, Stories>,
}

/// A number of stories, and the shortest of them with their lengths.
#[derive(Default)]
pub(super) struct Stories {
    count: u64,
    shortest: Vec<(usize, String)>,
}

impl Stories {
    fn add(&mut self, other: Stories) {
        self.count += other.count;
        self.shortest.extend(other.shortest);
        self.shortest.sort();
        self.shortest.dedup();
        self.shortest.truncate(SHOWN_MAX);
    }
}

impl fmt::Display for Stories {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "{} stories, such as:", self.count)?;
        self.shortest.iter().try_for_each(|(_, story)| writeln!(formatter, "  {story}"))
    }
}

impl Tally {
    /// Returns whether the story breaks no rule.
    pub(super) fn judge(&mut self, trial: &Trial) -> bool {
        let verdict = trial.judge();
        let one = |text| Stories { count: 1, shortest: vec![(trial.story.events.len(), text)] };
        match &verdict {
            Ok(outcome) => self.outcomes.entry(*outcome).or_default().add(one(trial.story.to_string())),
            Err((finding, end)) => self.findings.entry((*finding, end.causes())).or_default().add(one(end.describe())),
        }
        verdict.is_ok()
    }

    fn add(mut self, other: Tally) -> Tally {
        other
            .outcomes
            .into_iter()
            .for_each(|(outcome, stories)| self.outcomes.entry(outcome).or_default().add(stories));
        other.findings.into_iter().for_each(|(kind, stories)| self.findings.entry(kind).or_default().add(stories));
        self
    }

    /// Judges each continuation with up to `length` further events. A story that breaks a rule is not continued.
    fn explore(&mut self, trial: &Trial, length: usize) {
        for event in Event::all(trial.story.servers.len()).into_iter().filter(|event| trial.story.allows(*event)) {
            let mut next = trial.clone();
            next.take(event);
            if self.judge(&next) && length > 1 {
                self.explore(&next, length - 1);
            }
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count: u64 = self.outcomes.values().chain(self.findings.values()).map(|stories| stories.count).sum();
        writeln!(formatter, "{count} stories")?;
        for (outcome, stories) in &self.outcomes {
            write!(formatter, "{outcome:?}: {stories}")?;
        }
        for ((finding, causes), stories) in &self.findings {
            write!(formatter, "\n{finding:?}, after decisions because {causes}: {stories}")?;
        }
        Ok(())
    }
}

/// Runs the jobs with these numbers on all cores.
fn in_parallel(jobs: usize, job: impl Fn(usize, &mut Tally) + Sync) -> Tally {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut tally = Tally::default();
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        numbers.take_while(|number| *number < jobs).for_each(|number| job(number, &mut tally));
        tally
    };
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).fold(Tally::default(), Tally::add)
    })
}

/// All stories of up to `length` events: for two servers of each persistence, and for three of the same.
/// A set has no habit, or all quick ones.
pub(super) fn exhaustive(length: usize) -> Tally {
    let kinds = PERSISTENCE.map(|(persistence, _)| persistence);
    let triples = kinds.iter().map(|kind| vec![*kind; 3]);
    let pairs = kinds.iter().flat_map(|master| kinds.iter().map(|replica| vec![*master, *replica]));
    let sets: Vec<Vec<Persistence>> = triples.chain(pairs).collect();
    in_parallel(2 * sets.len(), |number, tally| {
        let habits = if number % 2 == 1 { QUICK_HABITS.to_vec() } else { Vec::new() };
        let story = Story { servers: sets[number / 2].clone(), habits, events: Vec::new() };
        tally.explore(&Trial::of(&story, PACE), length);
    })
}

/// One story from `draw` for each of `count` seeds.
pub(super) fn random(draw: fn(&mut Rng, usize) -> Story, first_seed: usize, count: usize) -> Tally {
    in_parallel(count, |number, tally| {
        let mut rng = Rng::new((first_seed + number) as u64);
        let length = 5 + rng.position(10);
        let pace = Pace { prefers_last_server: rng.percent(50), ..PACE };
        let mut story = draw(&mut rng, length);
        story.habits.extend(QUICK_HABITS.into_iter().filter(|_| rng.percent(30)));
        let trial = Trial::of(&story, pace);
        tally.judge(&if trial.judge().is_ok() { trial } else { shortened(trial, pace) });
    })
}

/// A story for two or three servers of any persistence, without habits.
pub(super) fn draw(rng: &mut Rng, length: usize) -> Story {
    let servers: Vec<Persistence> = (0..2 + rng.below(2)).map(|_| rng.pick(&PERSISTENCE).unwrap().0).collect();
    // Without these, most stories would have no write.
    let events = [Event::all(servers.len()), vec![Event::Write; 2]].concat();
    story_of(servers, Vec::new(), &events, rng, length)
}

/// A story in which three servers restart often. Most of them keep an offset on their disks, so the leader has a real choice.
pub(super) fn draw_restarts(rng: &mut Rng, length: usize) -> Story {
    use Event::*;
    let persistence = |_| if rng.percent(50) { Persistence::Snapshots } else { rng.pick(&PERSISTENCE).unwrap().0 };
    let servers = (0..3).map(persistence).collect();

    let mut events = [[Write; 3], [ShortWait; 3]].concat();
    events.extend([LongWait, NewLeader, LoseQuorum, RegainQuorum, RegainQuorum, Cut(1), Stop(0), Kill(0)]);
    for index in 0..3 {
        events.extend([Stop(index), Stop(index), Kill(index)]);
        events.extend([Disk::Same, Disk::Same, Disk::Same, Disk::Older].map(|disk| Start(index, disk)));
    }
    story_of(servers, Vec::new(), &events, rng, length)
}

/// A story in which the servers need long to start. Most events concern the master.
pub(super) fn draw_slow_loads(rng: &mut Rng, length: usize) -> Story {
    use Event::*;
    let persistence = |rng: &mut Rng| rng.pick(&PERSISTENCE).unwrap().0;
    let servers: Vec<Persistence> = (0..2 + rng.below(2)).map(|_| persistence(rng)).collect();
    let mut habits = vec![Habit::SlowLoads];
    if rng.percent(30) {
        habits.push(Habit::LoadTimeout);
    }

    let mut events = Event::all(servers.len());
    for event in [Write, Kill(0), Start(0, Disk::Same), Start(0, Disk::Older), EndOfLoad, EndOfLoad] {
        events.extend([event; 3]);
    }
    story_of(servers, habits, &events, rng, length)
}

fn story_of(servers: Vec<Persistence>, habits: Vec<Habit>, events: &[Event], rng: &mut Rng, length: usize) -> Story {
    let mut story = Story { servers, habits, events: Vec::new() };
    while story.events.len() < length {
        story.events.extend(rng.pick(events).filter(|event| story.allows(*event)));
    }
    story
}

/// Drops single events and pairs of them while the story still breaks a rule.
fn shortened(trial: Trial, pace: Pace) -> Trial {
    let length = trial.story.events.len();
    let without = |(first, second): (usize, usize)| {
        let mut story = Story { events: Vec::new(), ..trial.story.clone() };
        for (_, event) in trial.story.events.iter().enumerate().filter(|(at, _)| ![first, second].contains(at)) {
            story.events.push(Some(*event).filter(|event| story.allows(*event))?);
        }
        Some(Trial::of(&story, pace)).filter(|shorter| shorter.judge().is_err())
    };
    match (0..length).flat_map(|first| (first..length).map(move |second| (first, second))).find_map(without) {
        Some(shorter) => shortened(shorter, pace),
        None => trial,
    }
}
