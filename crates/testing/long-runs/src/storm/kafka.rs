//! `cargo xtask storm kafka`: brokers and members are killed and paused at random, and come back, while clients write, copy in
//! transactions, and read.
//!
//! At the end of each round all of them live. Then each acknowledged number must have been read once and in order, and the brokers must
//! hold the same batches, of the topics and of the metadata log: two leaders of a partition in one epoch would have written different
//! ones. The records of the metadata log tell which brokers were fenced. None may be that was neither killed nor paused.

use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, Setup, ask};
use conclave_e2e::process::{self, Process};
use rustix::process::Signal;
use test_kit::Random;

use crate::command_line::{numbers, say};
use crate::wait::poll;

/// Brokers, and members.
const EACH: usize = 3;

/// All times are in milliseconds.
const TICK: u64 = 250;
const ROUND: u64 = 120_000;

/// The longest pauses are longer than a broker's session.
const LONGEST_PAUSE: usize = 12_000;
const LONGEST_ABSENCE: usize = 20_000;

/// A broker that hung for so long may be fenced: its last heartbeat can be two seconds older, and it may be slow.
const HANGS: u64 = 4_000;

/// How long after a pause its broker may be fenced for it, and how much the clock of a member may be behind.
const SESSION: u64 = 9_000;
const CLOCK: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Member(usize),
    Broker(usize),
}

impl fmt::Display for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Node::Member(id) => write!(formatter, "m{id}"),
            Node::Broker(id) => write!(formatter, "broker {id}"),
        }
    }
}

/// A node is killed or paused for a while.
#[derive(Clone, Copy, Debug)]
struct Fault {
    node: Node,
    is_killed: bool,
    since: u64,
    until: u64,
}

struct Storm {
    random: Random,
    /// The mean time between two harms.
    gap: usize,
    ensemble: Ensemble,
    brokers: Brokers,
    client: Process,
    present: Vec<Fault>,
    past: Vec<Fault>,
    events: File,
    findings: usize,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let seed = now() % 1_000_000;
    let [minutes, seed, gap] = numbers([("--minutes", 60), ("--seed", seed), ("--gap-seconds", 15)])?;
    let ensemble = Ensemble::start_as_shipped(EACH, &[])?;
    let brokers = Brokers::start_under(&Controllers::of(&ensemble)?, EACH, Setup::small()?)?;
    let client = brokers.program("Storm")?;
    let events = File::create(brokers.folder().join("events.log"))?;
    let folders = format!("{} and {}", brokers.folder().display(), ensemble.data().display());
    say(&format!("storm kafka --minutes {minutes} --seed {seed} --gap-seconds {gap}; logs are in {folders}"))?;
    let random = Random::new(seed);
    let gap = usize::try_from(gap * 1000)?.max(1);
    let present = Vec::new();
    let past = Vec::new();
    let mut storm = Storm { random, gap, ensemble, brokers, client, present, past, events, findings: 0 };
    let outcome = storm.run(minutes * 60_000);
    if outcome.is_err() {
        // The processes end with this one. What they wrote is needed to find the cause.
        say(&format!("logs and data stay in {folders}"))?;
        std::mem::forget(storm);
    }
    outcome
}

/// Unix time, as the records of the metadata log have it.
fn now() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

impl Storm {
    fn run(&mut self, lasts: u64) -> anyhow::Result<()> {
        let begin = now();
        ask(&mut self.client, "start")?;
        loop {
            let is_last = now() + ROUND >= begin + lasts;
            self.rage((now() + ROUND).min(begin + lasts))?;
            self.calm()?;
            let settled = ask(&mut self.client, if is_last { "settle again" } else { "settle" })?;
            let records = ask(&mut self.client, "records")?;
            let harms = self.past.len();
            say(&format!("{:>4} s: {harms} harms, {settled}; {records}", (now() - begin) / 1000))?;
            self.findings += usize::from(settled.contains("found"));
            self.judge(&records)?;
            if is_last {
                break;
            }
        }
        ensure!(self.findings == 0, "{} findings", self.findings);
        say("no record lost, doubled or out of order; no living broker fenced")
    }

    /// Harms nodes until this time.
    fn rage(&mut self, until: u64) -> anyhow::Result<()> {
        let mut next = now() + self.random.index(self.gap) as u64;
        while now() < until {
            std::thread::sleep(Duration::from_millis(TICK));
            self.brokers.keep_logs()?;
            self.end_harms(now())?;
            if now() >= next {
                self.harm()?;
                next = now() + 2 * self.random.index(self.gap) as u64;
            }
        }
        Ok(())
    }

    /// Brings all back, and waits until the brokers serve.
    fn calm(&mut self) -> anyhow::Result<()> {
        self.end_harms(u64::MAX)?;
        poll("no broker that still starts", || self.brokers.keep_logs(), Vec::is_empty).map(drop)
    }

    /// Kills or pauses a node that lives.
    fn harm(&mut self) -> anyhow::Result<()> {
        let nodes = (1..=EACH).flat_map(|id| [Node::Member(id), Node::Broker(id)]);
        let living: Vec<Node> = nodes.filter(|node| self.present.iter().all(|harm| harm.node != *node)).collect();
        if living.is_empty() {
            return Ok(());
        }
        let node = self.random.pick(&living);
        let is_killed = self.random.one_in(2);
        let longest = if is_killed { LONGEST_ABSENCE } else { LONGEST_PAUSE };
        let lasts = self.random.index(longest) as u64;
        self.note(&format!("{node} is {} for {lasts} ms", if is_killed { "killed" } else { "paused" }))?;
        let since = now();
        match (node, is_killed) {
            (Node::Member(_), true) => self.ensemble.kill(&node.to_string())?,
            (Node::Broker(id), true) => self.brokers.kill(id)?,
            (_, false) => process::send(self.number(node)?, Signal::STOP)?,
        }
        self.present.push(Fault { node, is_killed, since, until: now() + lasts });
        Ok(())
    }

    /// Brings back the nodes whose time is over.
    fn end_harms(&mut self, time: u64) -> anyhow::Result<()> {
        while let Some(place) = self.present.iter().position(|harm| harm.until <= time) {
            let harm = self.present.remove(place);
            match (harm.node, harm.is_killed) {
                (Node::Member(_), true) => self.ensemble.restart(&harm.node.to_string())?,
                (Node::Broker(id), true) => self.brokers.start_again(id)?,
                (node, false) => process::send(self.number(node)?, Signal::CONT)?,
            }
            self.note(&format!("{} is back", harm.node))?;
            self.past.push(Fault { until: now(), ..harm });
        }
        Ok(())
    }

    fn number(&mut self, node: Node) -> anyhow::Result<u32> {
        match node {
            Node::Member(_) => Ok(self.ensemble.member(&node.to_string()).pid),
            Node::Broker(id) => self.brokers.number(id),
        }
    }

    fn note(&mut self, event: &str) -> anyhow::Result<()> {
        Ok(writeln!(self.events, "{} {event}", now())?)
    }

    /// Each fenced broker needs a reason: ` ID:REGISTERED:FENCED`, both times in milliseconds.
    fn judge(&mut self, records: &str) -> anyhow::Result<()> {
        let (_, fenced) = records.split_once("fenced:").context("no fenced brokers")?;
        for text in fenced.split_whitespace() {
            let numbers = text.split(':').map(str::parse).collect::<Result<Vec<u64>, _>>()?;
            let [broker, registered, fenced] = numbers[..] else { anyhow::bail!("{text:?} is no fenced broker") };
            let node = Node::Broker(usize::try_from(broker)?);
            if !self.past.iter().any(|harm| harm.node == node && harm.explains(registered, fenced)) {
                self.findings += 1;
                say(&format!("FOUND: {node} was fenced at {fenced}, and it was neither killed nor paused for long"))?;
            }
        }
        Ok(())
    }
}

impl Fault {
    /// Whether a broker that was registered at one time could be fenced at another.
    fn explains(&self, registered: u64, fenced: u64) -> bool {
        if self.is_killed {
            return registered <= self.since + CLOCK && self.since <= fenced + CLOCK;
        }
        let hung = self.until - self.since >= HANGS;
        hung && (self.since..=self.until + SESSION + CLOCK).contains(&fenced)
    }
}
