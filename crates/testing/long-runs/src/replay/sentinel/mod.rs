//! `cargo xtask replay sentinel`: checks the models of the search of stories. Each story of `stories.txt` runs on real servers of
//! Redis and of Valkey, under their own Sentinels and under members. Its end must be the one that the model predicts.

mod coordinator;
mod servers;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::redis::debian_server;

use self::coordinator::Coordinator;
use self::servers::Servers;
use crate::command_line::say;

/// The stories that run at one time. Each mostly waits, but more would make events late on two cores.
const PARALLEL: usize = 32;
/// The time between the beginnings of the first stories.
const STAGGER: Duration = Duration::from_millis(700);
/// The time between the last write of the setup and the first event.
const LEAD: Duration = Duration::from_millis(1500);

/// A line of the file.
struct Story<'a> {
    text: &'a str,
    persistence: Vec<&'a str>,
    /// Each event, and the time from the first event to its end.
    events: Vec<(&'a str, Duration)>,
    /// The ends under Sentinel and under Conclave.
    ends: [&'a str; 2],
}

impl Story<'_> {
    fn parse(line: &str) -> Option<Story<'_>> {
        let [text, waits, sentinel, conclave] = line.split(" | ").collect::<Vec<_>>()[..] else { return None };
        let (persistence, events) = text.split_once(": ")?;
        let waits: Vec<u64> = serde_json::from_str(waits).ok()?;
        let times = waits.into_iter().scan(Duration::ZERO, |time, wait| {
            *time += Duration::from_millis(wait);
            Some(*time)
        });
        let events = events.split(", ").zip(times).collect();
        Some(Story { text, persistence: persistence.split(' ').collect(), events, ends: [sentinel, conclave] })
    }

    /// Returns the end, and hints for the reader of a difference.
    fn replay(&self, program: &Path, options: &[&str], is_conclave: bool) -> anyhow::Result<(String, String)> {
        let mut servers = Servers::start(program, &self.persistence)?;
        let mut coordinator = if is_conclave {
            let needs_three = self.text.contains("leader") || self.text.contains("quorum");
            Coordinator::members(if needs_three { 3 } else { 1 }, &servers.set, options)?
        } else {
            Coordinator::sentinels(program, &servers.set, options)?
        };
        let before_expiry = self.events.iter().take_while(|(event, _)| *event != "expire").last();
        let expiry = before_expiry.map_or(Duration::ZERO, |(_, time)| *time) + LEAD;
        let expiry = (SystemTime::now() + expiry).duration_since(UNIX_EPOCH)?;
        let began = Instant::now() + LEAD;
        servers.write_last_key(self.text.contains("expire").then_some(expiry))?;
        let mut due = began;
        let mut delay = Duration::ZERO;
        for (position, (event, end)) in self.events.iter().enumerate() {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            take(event, position + 1, &mut servers, &mut coordinator).with_context(|| format!("at {event}"))?;
            delay = delay.max(due.elapsed());
            due = began + *end;
        }
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let keys = servers.keys(coordinator.master(&servers.set)?)?;
        let end = keys.map_or("no master".to_owned(), |keys| format!("keys {keys:?}"));
        let hints = format!("events ended up to {delay:.1?} late{}", coordinator.decisions()?);
        Ok((end, hints))
    }
}

/// `position` counts the events from 1.
fn take(event: &str, position: usize, servers: &mut Servers, coordinator: &mut Coordinator) -> anyhow::Result<()> {
    match event.split(' ').collect::<Vec<_>>()[..] {
        ["write"] => servers.write(coordinator.master(&servers.set)?, &["SET", &(100 + position).to_string(), "1"]),
        ["delete"] => servers.delete_next_key(coordinator.master(&servers.set)?),
        ["expire"] | [_, "wait"] => {}
        ["kill", index] => servers.set.servers[index.parse::<usize>()?].kill(),
        ["stop", index] => servers.set.servers[index.parse::<usize>()?].shut_down()?,
        ["start", index] => servers.set.servers[index.parse::<usize>()?].restart()?,
        ["start", index, disk] => servers.start_with_other_disk(index.parse()?, disk == "older")?,
        ["cut", index] => servers.isolate(Some(index.parse()?))?,
        ["heal"] => servers.isolate(None)?,
        ["outside", "replica"] => servers.start_outside_replica()?,
        ["new", "leader"] => {
            coordinator.kill(1)?;
            coordinator.restart()?;
        }
        ["lose", "quorum"] => coordinator.kill(2)?,
        ["regain", "quorum"] => coordinator.restart()?,
        _ => bail!("unknown event"),
    }
    Ok(())
}

pub(crate) fn main() -> anyhow::Result<()> {
    let file = PathBuf::from(crate::arguments().next().context("name the folder of stories.txt")?).join("stories.txt");
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
    let mut lines = text.lines().filter(|line| !line.starts_with('#'));
    let options: Vec<&str> = lines.next().context("the file is empty")?.split(' ').collect();
    let stories = lines.map(|line| Story::parse(line).with_context(|| format!("invalid story: {line}")));
    let stories = stories.collect::<anyhow::Result<Vec<_>>>()?;
    let valkey = PathBuf::from(std::env::var_os("CONCLAVE_VALKEY").context("CONCLAVE_VALKEY is not set")?);
    let mut differences = 0;
    for (name, program) in [("Redis", debian_server()), ("Valkey", valkey)] {
        let [sentinel, conclave] = replay_all(&stories, &program, &options)?;
        let count = stories.len();
        say(&format!(
            "{name}: of {count} stories, {sentinel} end as predicted under Sentinel, and {conclave} under Conclave"
        ))?;
        differences += 2 * count - sentinel - conclave;
    }
    ensure!(differences == 0, "{differences} runs differ from their model");
    Ok(())
}

/// Prints each difference. Returns the numbers of stories that end as predicted under Sentinel and under Conclave.
fn replay_all(stories: &[Story<'_>], program: &Path, options: &[&str]) -> anyhow::Result<[usize; 2]> {
    let next = AtomicUsize::new(0);
    let agreed = [AtomicUsize::new(0), AtomicUsize::new(0)];
    let work = || {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for (story, side) in numbers.map_while(|number| Some((stories.get(number / 2)?, number % 2))) {
            let expected = story.ends[side];
            let found = match story.replay(program, options, side == 1) {
                Ok((end, _)) if end == expected => {
                    agreed[side].fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                Ok((end, hints)) => format!("{end}; {hints}"),
                Err(error) => format!("error: {error:#}"),
            };
            say(&format!("{}\n  {}: expected {expected}, found {found}", story.text, ["Sentinel", "Conclave"][side]))?;
        }
        anyhow::Ok(())
    };
    std::thread::scope(|scope| {
        let start = |_| {
            std::thread::sleep(STAGGER);
            scope.spawn(work)
        };
        let threads: Vec<_> = (0..PARALLEL).map(start).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("a replay does not panic"))
    })?;
    Ok(agreed.map(AtomicUsize::into_inner))
}
