//! The sample of stories for real servers: `tests/recorded/stories.txt`, with the ends that the two models predict.
//!
//! Real processes keep no exact times. So the sample has only stories whose ends stay the same if each timer is somewhat early or late.
//! `CONCLAVE_WRITE_PAGES=1` draws the file again.

use std::time::Duration;

use sim::rng::Rng;

use super::super::seconds;
use super::search::draw;
use super::sentinels::Sentinels;
use super::side::{Coordinator, Pace, Side, conclave, keys};
use super::story::{Event, Story};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recorded/stories.txt");
const STORIES: usize = 220;
/// Stories that no draw gives. They rest on the offset and the replication ID that a replica reads from its RDB file.
const CHOSEN: [&str; 2] = [
    "rdb rdb rdb: cut 1, write, kill 0, stop 2, new leader, start 2, long wait, start 0, heal, long wait",
    "rdb rdb rdb: cut 1, lose quorum, stop 0, start 0, write, stop 0, stop 2, start 2, regain quorum, long wait",
];
const DURATION_MAX: Duration = Duration::from_secs(60);

/// A poll follows each event, and a full copy ends before the next one.
const PACE: Pace = Pace {
    down_after: Duration::from_secs(10),
    failover_timeout: Duration::from_secs(180),
    fast_failover: false,
    after_change: Duration::from_millis(1500),
    after_stop: Duration::from_millis(1500),
    after_start: Duration::from_secs(5),
    short_wait: Duration::from_secs(4),
    long_wait: Duration::from_secs(18),
    sync_delay: Duration::from_secs(1),
    slow_load: Duration::from_secs(100),
    load_timeout: None,
    sentinel_delay: Duration::from_secs(1),
    sentinel_retry: Duration::from_secs(360),
    prefers_last_server: false,
    is_outside_replica_quick: true,
};

/// The keys of the master that clients get.
fn end<C: Coordinator>(side: &mut Side<C>, story: &Story) -> String {
    story.events.iter().for_each(|event| side.take(*event));
    side.master().map_or("no master".to_owned(), |master| format!("keys {:?}", keys(master)))
}

/// The story with the wait behind each event, then the ends under Sentinel and under Conclave.
fn line(story: &Story, pace: Pace) -> String {
    let servers = pace.servers(&story.servers);
    let sentinels = Sentinels::new(servers.clone(), 0, pace, Duration::ZERO);
    let sentinel = end(&mut Side::new(sentinels, story, pace), story);
    let conclave = end(&mut Side::new(conclave(servers, &pace), story, pace), story);
    let waits: Vec<u128> = story.events.iter().map(|event| PACE.after(*event).as_millis()).collect();
    format!("{story} | {waits:?} | {sentinel} | {conclave}")
}

fn head() -> String {
    let down_after = PACE.down_after.as_millis();
    let failover_timeout = PACE.failover_timeout.as_millis();
    format!(
        "# Written by src/controller/tests/stories/sample.rs: story | milliseconds behind each event | under Sentinel | under Conclave\n\
         down-after-milliseconds {down_after} failover-timeout {failover_timeout}\n"
    )
}

/// The line of a seed, unless its story ends no process, takes too long, or depends on exact times.
fn drawn(seed: u64) -> Option<String> {
    let mut rng = Rng::new(seed);
    let length = 3 + rng.position(6);
    let mut story = draw(&mut rng, length);
    story.events.extend(story.recovery());
    let duration: Duration = story.events.iter().map(|event| PACE.after(*event)).sum();
    let ends_master = story.events.iter().any(|event| matches!(event, Event::Kill(0) | Event::Stop(0)));
    let expected = (ends_master && duration <= DURATION_MAX).then(|| line(&story, PACE))?;
    let is_same = |variant: u64| {
        let pace = Pace {
            down_after: seconds(if variant & 1 == 0 { 9 } else { 11 }),
            sentinel_delay: seconds(2 * (variant & 1)),
            sync_delay: Duration::from_millis(if variant & 2 == 0 { 0 } else { 2500 }),
            prefers_last_server: variant & 4 != 0,
            is_outside_replica_quick: variant.count_ones().is_multiple_of(2),
            ..PACE
        };
        line(&story, pace) == expected
    };
    (0..8).all(is_same).then_some(expected)
}

#[test]
fn the_models_predict_the_ends_in_the_file() {
    if std::env::var_os("CONCLAVE_WRITE_PAGES").is_some() {
        let chosen = CHOSEN.map(|story| line(&story.parse().unwrap(), PACE));
        let lines: Vec<String> = (0..).filter_map(drawn).take(STORIES).chain(chosen).collect();
        std::fs::write(FILE, format!("{}{}\n", head(), lines.join("\n"))).unwrap();
    }
    let text = std::fs::read_to_string(FILE).unwrap();
    let lines: Vec<&str> = text.strip_prefix(&head()).expect("the file has other timeouts").lines().collect();
    assert_eq!(lines.len(), STORIES + CHOSEN.len());
    for recorded in lines {
        let story = recorded.split(" | ").next().unwrap().parse().unwrap();
        assert_eq!(line(&story, PACE), recorded, "write the file with CONCLAVE_WRITE_PAGES=1, and replay it");
    }
}
