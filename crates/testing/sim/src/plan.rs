//! The plan of a run, drawn from its seed: the number of members, the latencies, the load and the faults.
//!
//! Each seed enables a random subset of the faults (swarm testing). So some runs have, for example, many crashes and no
//! partition, which a bug may need.

use std::time::Duration;

use node::{Limits, Timing};

use crate::clock::{MICROSECOND, MILLISECOND, MINUTE, SECOND};
use crate::drill::Drill;
use crate::fault::Fault;
use crate::network::Conditions;
use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// A third of the default election timeouts, so that a run has many elections. Only an ordinary day has the defaults.
pub(crate) const SHORT_TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(300),
    election_max: Duration::from_millis(600),
};

/// The inputs of a run besides its seed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// How long the faults last, in simulated nanoseconds; drawn from the seed if `None`.
    pub duration: Option<u64>,
    /// A deliberate defect, to test the invariant checks.
    pub sabotage: Option<Sabotage>,
    /// The single fault of a drill, which replaces all random faults.
    pub drill: Option<Drill>,
}

/// The frequency of requests and faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Up to two minutes of constant load and faults.
    Dense,
    /// About an hour with occasional requests, and faults up to minutes apart.
    Sparse,
}

/// All parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The frequency of requests and faults.
    pub pace: Pace,
    /// The only faults are short stalls, pauses and hand-overs, and no request may fail.
    pub is_ordinary_day: bool,
    /// The number of initial members.
    pub members: u64,
    /// The number of spare machines for new members.
    pub spares: u64,
    /// The enabled kinds of fault.
    pub faults: Vec<Fault>,
    /// The least and the longest time between two faults, in nanoseconds.
    pub fault_gap: (u64, u64),
    /// The longest that a fault lasts, in nanoseconds.
    pub fault_span: u64,
    /// The duration of the fault phase, in nanoseconds.
    pub duration: u64,
    /// The conditions of a direction without a fault.
    pub network: Conditions,
    /// The shortest and the longest duration of a sync, in nanoseconds.
    pub sync: (u64, u64),
    /// The longest delay between an event and the member's turn, in nanoseconds.
    pub turn: u64,
    /// The time for which a member is busy with each byte of the log that it replays, in nanoseconds.
    pub replay: u64,
    /// The clients' workload.
    pub clients: ClientPlan,
    /// The number of watchers.
    pub watchers: usize,
    /// The heartbeat interval and the election timeouts.
    pub timing: Timing,
    /// The members' limits.
    pub limits: Limits,
    /// A deliberate defect, to test the invariant checks.
    pub sabotage: Option<Sabotage>,
    /// The single fault of a drill, which replaces all random faults.
    pub drill: Option<Drill>,
}

/// The clients' workload.
#[derive(Clone, Debug)]
pub struct ClientPlan {
    /// The number of clients.
    pub count: u32,
    /// The longest pause between two steps of a client, in nanoseconds.
    pub pause: u64,
    /// The most requests that a client has in flight.
    pub window: usize,
    /// The number of registers in each group: for single-register requests only, for exchanges too, and for leases too.
    pub registers: [u16; 3],
    /// The mix of operations.
    pub weights: Weights,
    /// The shortest and the longest TTL of a lease, in milliseconds.
    pub ttl: (u64, u64),
    /// The request timeout, in nanoseconds.
    pub timeout: u64,
}

/// The relative frequency of each kind of operation.
#[derive(Clone, Copy, Debug)]
pub struct Weights {
    /// Put a register.
    pub put: u64,
    /// Have the leader read a register.
    pub get: u64,
    /// Read a register after a barrier.
    pub read: u64,
    /// Compare and set a register.
    pub compare: u64,
    /// Delete a register.
    pub delete: u64,
    /// Exchange several registers.
    pub exchange: u64,
    /// Put a register on a lease.
    pub attach: u64,
}

impl Plan {
    /// Draws a random plan.
    pub fn draw(rng: &mut Rng, settings: Settings) -> Plan {
        // An explicit duration implies a dense run.
        let sparse = rng.percent(60) && settings.duration.is_none();
        let pace = if sparse { Pace::Sparse } else { Pace::Dense };
        let harsh = rng.percent(25);
        let density = rng.between(10, 60);
        let wanted = |fault: &&Fault| harsh || !fault.is_harsh();
        let candidates: Vec<Fault> = Fault::ALL.iter().filter(wanted).copied().collect();
        let mut faults: Vec<Fault> = candidates.iter().filter(|_| rng.percent(density)).copied().collect();
        if faults.is_empty() {
            faults.extend(rng.pick(&candidates));
        }
        let gap = match pace {
            Pace::Dense => rng.magnitude(300 * MILLISECOND, 10 * SECOND),
            Pace::Sparse => rng.magnitude(5 * SECOND, 300 * SECOND),
        };
        let drawn = match pace {
            Pace::Dense => rng.between(30, 120) * SECOND,
            Pace::Sparse => rng.between(20, 90) * MINUTE,
        };
        Plan {
            pace,
            is_ordinary_day: false,
            members: if rng.percent(70) { 3 } else { 5 },
            spares: if faults.iter().any(|fault| fault.needs_spares()) { rng.between(1, 4) } else { 0 },
            faults,
            fault_gap: (gap / 4, gap),
            // The duration is proportional to the gap, so that most runs have both healthy and faulty periods.
            fault_span: (2 * gap).clamp(SECOND, 20 * SECOND),
            duration: settings.duration.unwrap_or(drawn),
            network: Conditions {
                delay: draw_delay(rng),
                jitter: rng.magnitude(10 * MICROSECOND, 2 * MILLISECOND),
                lane_delay: [0; 2],
                bandwidth: None,
                harsh: None,
            },
            sync: {
                let least = rng.magnitude(20 * MICROSECOND, 5 * MILLISECOND);
                (least, least * rng.between(1, 4))
            },
            turn: rng.magnitude(MICROSECOND, 500 * MICROSECOND),
            replay: rng.magnitude(10, 5 * MICROSECOND),
            clients: match pace {
                Pace::Dense => ClientPlan::draw(rng),
                Pace::Sparse => ClientPlan::draw(rng).slowed(rng),
            },
            watchers: usize::try_from(rng.between(1, 4)).expect("a few"),
            timing: draw_timing(pace, rng),
            limits: draw_limits(pace, rng),
            sabotage: settings.sabotage,
            drill: settings.drill,
        }
        .adapted_to_drill()
        .with_capped_replay()
    }

    /// The longest election timeout, in nanoseconds.
    pub(crate) fn election_timeout(&self) -> u64 {
        u64::try_from(self.timing.election_max.as_nanos()).unwrap_or(u64::MAX).max(MILLISECOND)
    }

    /// Caps the replay cost, so that one turn's entries take at most a heartbeat, as on any adequate machine. A whole
    /// log may still take longer than an election.
    fn with_capped_replay(self) -> Plan {
        let heartbeat = u64::try_from(self.timing.heartbeat.as_nanos()).expect("a short time");
        Plan { replay: self.replay.min(heartbeat / self.limits.entry_bytes as u64), ..self }
    }

    /// Replaces the plan by one with the default timeouts, a constant load and the disks of a cloud.
    pub(crate) fn for_ordinary_day(self, rng: &mut Rng) -> Plan {
        Plan {
            pace: Pace::Dense,
            is_ordinary_day: true,
            spares: 0,
            faults: Vec::new(),
            // Each event is over before the next one.
            fault_gap: (4 * SECOND, 5 * SECOND),
            duration: self.duration.min(90 * SECOND),
            network: Conditions { delay: self.network.delay.min(5 * MILLISECOND), ..self.network },
            sync: (5 * MILLISECOND, 20 * MILLISECOND),
            clients: ClientPlan { timeout: 12 * SECOND, ..ClientPlan::draw(rng) },
            timing: Timing::default(),
            // A snapshot would hide the fate of a paused leader's entries.
            limits: Limits {
                request_timeout: Limits::default().request_timeout,
                snapshot_log_bytes: 1 << 40,
                ..self.limits
            },
            ..self
        }
        .with_capped_replay()
    }

    /// For a drill, replaces the plan by one with a high load and no random faults.
    fn adapted_to_drill(self) -> Plan {
        if self.drill.is_none() {
            return self;
        }
        let clients = ClientPlan {
            count: 4,
            pause: 25 * MILLISECOND,
            window: 6,
            timeout: 2 * SECOND,
            ttl: (1000, 2000),
            ..self.clients
        };
        Plan {
            pace: Pace::Dense,
            members: 3,
            spares: 0,
            faults: Vec::new(),
            duration: crate::drill::DURATION,
            limits: Limits { request_timeout: Duration::from_secs(1), ..self.limits },
            timing: SHORT_TIMING,
            clients,
            ..self
        }
    }
}

impl ClientPlan {
    /// The approximate limit for the request rate of all clients together. A higher rate only makes a run slower.
    const REQUESTS_PER_SECOND: u64 = 400;

    fn draw(rng: &mut Rng) -> ClientPlan {
        let count = rng.between(2, 8);
        let window = rng.magnitude(1, 12);
        // On average, a client sends half of its window in each step, and takes two steps in its longest pause.
        let pause_min = (count * window * SECOND / Self::REQUESTS_PER_SECOND).min(400 * MILLISECOND);
        ClientPlan {
            count: u32::try_from(count).expect("a few"),
            pause: rng.magnitude(pause_min.max(20 * MILLISECOND), 500 * MILLISECOND),
            window: usize::try_from(window).expect("a few"),
            registers: [1, 2, 3].map(|_| u16::try_from(rng.between(2, 12)).expect("a few")),
            weights: Weights {
                put: rng.between(1, 30),
                get: rng.between(0, 20),
                read: rng.between(1, 30),
                compare: rng.between(0, 20),
                delete: rng.between(0, 10),
                exchange: rng.between(0, 20),
                attach: rng.between(0, 10),
            },
            ttl: {
                // Some leases are shorter than the time after which a leader without a quorum steps down.
                let least = rng.magnitude(200, 3000);
                (least, least * rng.between(1, 4))
            },
            // Some clients give up during an election.
            timeout: rng.magnitude(300 * MILLISECOND, 12 * SECOND),
        }
    }

    /// Lengthens the pauses and the TTLs. In one run of five, TTLs are so long that leaders checkpoint the remaining
    /// time.
    fn slowed(self, rng: &mut Rng) -> ClientPlan {
        let least = if rng.percent(20) { rng.between(120_000, 200_000) } else { rng.magnitude(1000, 20_000) };
        ClientPlan {
            count: self.count.min(4),
            pause: rng.magnitude(2 * SECOND, 60 * SECOND),
            ttl: (least, least * rng.between(1, 4)),
            ..self
        }
    }
}

/// Draws the network latency. In one run of five, it is that between cities.
fn draw_delay(rng: &mut Rng) -> u64 {
    if rng.percent(20) {
        rng.magnitude(5 * MILLISECOND, 40 * MILLISECOND)
    } else {
        rng.magnitude(20 * MICROSECOND, 5 * MILLISECOND)
    }
}

fn draw_timing(pace: Pace, rng: &mut Rng) -> Timing {
    let default = SHORT_TIMING;
    let slower = |factor| Timing {
        heartbeat: default.heartbeat * factor,
        election_min: default.election_min * factor,
        election_max: default.election_max * factor,
    };
    match (pace, rng.below(4)) {
        (Pace::Dense, 0) => {
            Timing { heartbeat: default.heartbeat / 2, election_min: default.election_min / 2, ..default }
        }
        (Pace::Dense, 1) => slower(2),
        // Timings for several data centres. They also speed up long runs, whose steps are mostly heartbeats.
        (Pace::Sparse, 0) => slower(4),
        (Pace::Sparse, 1) => slower(10),
        _ => default,
    }
}

/// The smallest segment size. It fits twice the largest entry, and a snapshot's record.
const SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// Draws limits that are small enough for a run to reach them.
fn draw_limits(pace: Pace, rng: &mut Rng) -> Limits {
    let change_bytes = 16 << 10;
    let mut limits = Limits {
        change_bytes,
        entry_bytes: 16 << 10,
        snapshot_log_bytes: 1 << 40,
        // Deleting the registers of an ended lease then takes several turns.
        deleted_per_turn: 0,
        // A fault may keep a founder away, and the others then test a first start without it.
        bootstrap_requires_all: false,
        ..Limits::default()
    };
    limits.request_timeout = Duration::from_secs(rng.between(1, 7));
    limits.upgrade_settle = Duration::from_secs(rng.magnitude(1, 60));
    // Long runs need a limit, or each start would read an hour's history.
    if rng.percent(50) || pace == Pace::Sparse {
        limits.history_revisions = usize::try_from(rng.magnitude(16, 4096)).expect("small");
    }
    if rng.percent(30) {
        limits.history_bytes = rng.magnitude(4 << 10, 1 << 20);
    }
    if rng.percent(30) {
        limits.entry_bytes = usize::try_from(rng.magnitude(64, 4096)).expect("small");
    }
    if rng.percent(30) {
        limits.uncommitted_bytes = usize::try_from(rng.magnitude(512, 64 << 10)).expect("small");
    }
    match pace {
        Pace::Dense if rng.percent(60) => limits.snapshot_log_bytes = rng.magnitude(8 << 10, 512 << 10),
        Pace::Dense => {}
        // Without snapshots, each start would replay an hour's log. One such run costs as much as a hundred others.
        Pace::Sparse => limits.snapshot_log_bytes = rng.magnitude(8 << 10, 64 << 10),
    }
    if rng.percent(50) {
        limits.mailbox_changes = usize::try_from(rng.magnitude(2, 64)).expect("small");
    }
    limits.scrub_interval = Duration::from_nanos(match pace {
        Pace::Dense => rng.magnitude(500 * MILLISECOND, 20 * SECOND),
        Pace::Sparse => rng.magnitude(10 * SECOND, MINUTE),
    });
    // Segments are smaller than a real configuration allows, because a log notices a full disk only at a new segment.
    limits.segment_bytes = SEGMENT_BYTES_MIN << rng.below(4);
    limits.reserve_segments = usize::try_from(rng.below(3)).expect("small");
    if rng.percent(50) {
        limits.log_memory_bytes = rng.magnitude(64, 64 << 10);
    }
    if rng.percent(50) {
        limits.entries_in_flight = usize::try_from(rng.magnitude(1, 1024)).expect("small");
    }
    // Larger requests and exchanges are interrupted, and decided in the background.
    if rng.percent(30) {
        limits.step_rows = usize::try_from(rng.magnitude(4, 16)).expect("small");
    }
    limits.snapshots_follow_state = limits.reserve_segments == 1;
    limits
}
