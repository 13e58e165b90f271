//! The one list of faults for all protocols.

use std::thread::sleep;
use std::time::Duration;

use test_kit::Wait;

use super::lab::Lab;
use super::network::{CLIENTS, Cut, Host, MEMBERS};
use super::system::{Engines, System};

/// The time between two steps of a fault. The clients write meanwhile.
pub(super) const STEP: Duration = Duration::from_secs(5);

/// The hosts by their roles before the fault.
pub(crate) struct Roles {
    /// The leader, then its followers.
    pub(crate) members: Vec<Host>,
    /// The primary, then its replicas.
    pub(crate) engines: Vec<Host>,
    /// Asks for the present leader.
    pub(super) leader: fn(&Lab) -> anyhow::Result<Host>,
}

type Inject = fn(&mut Lab, &Roles) -> anyhow::Result<()>;

/// A fault. The lab injects it, holds it, heals it, and counts the losses.
#[derive(Clone, Copy)]
pub(crate) struct Scenario {
    pub(super) name: &'static str,
    pub(super) inject: Inject,
    pub(super) hold: Option<Duration>,
    pub(super) is_guard: bool,
    pub(super) must_serve: bool,
    pub(super) longest_gap_seconds: Option<u32>,
    pub(super) destroys_data: bool,
    pub(super) restarts_members: bool,
}

impl Scenario {
    pub(crate) const fn new(name: &'static str, inject: Inject) -> Scenario {
        Scenario {
            name,
            inject,
            hold: None,
            is_guard: false,
            must_serve: false,
            longest_gap_seconds: None,
            destroys_data: false,
            restarts_members: false,
        }
    }

    /// The fault lasts this long after its injection, instead of [`System::hold`].
    pub(crate) const fn hold(self, seconds: u64) -> Scenario {
        Scenario { hold: Some(Duration::from_secs(seconds)), ..self }
    }

    /// Conclave must lose nothing, whatever the original does. CI runs these scenarios.
    pub(crate) const fn guard(self) -> Scenario {
        Scenario { is_guard: true, ..self }
    }

    /// Conclave must serve all clients while the fault lasts. The lab prolongs the fault for a slow machine.
    pub(crate) const fn must_serve(self) -> Scenario {
        Scenario { must_serve: true, ..self }
    }

    /// Conclave must serve all clients again within this time.
    pub(crate) const fn serves_within(self, seconds: u32) -> Scenario {
        Scenario { longest_gap_seconds: Some(seconds), ..self.must_serve() }
    }

    /// A server may stay out until an operator replaces it. So the next scenario gets a new lab, and the soak leaves this one out.
    pub(crate) const fn destroys_data(self) -> Scenario {
        Scenario { destroys_data: true, ..self }
    }

    /// A scenario in which members end and start again.
    const fn restart(name: &'static str, inject: Inject) -> Scenario {
        Scenario { restarts_members: true, ..Scenario::new(name, inject) }
    }
}

/// Faults of the coordinators.
pub(super) const OF_MEMBERS: &[Scenario] = &[
    Scenario::restart("leader-killed", |lab, at| lab.kill(&at.members[..1])).must_serve(),
    Scenario::new("leader-paused", |lab, at| lab.pause(at.members[0])),
    Scenario::new("leader-short-pause", |lab, at| briefly(lab, at.members[0], Lab::pause, 700)).hold(5).must_serve(),
    Scenario::new("leader-long-pause", |lab, at| briefly(lab, at.members[0], Lab::pause, 3_000)).hold(5).must_serve(),
    Scenario::new("leader-short-stall", |lab, at| briefly(lab, at.members[0], Lab::stall_syncs, 2_000))
        .hold(5)
        .must_serve(),
    Scenario::restart("leader-restarted", |lab, at| restart(lab, at.members[0])).hold(10).must_serve(),
    Scenario::new("leader-cut", |lab, at| lab.cut(&at.members[..1], &MEMBERS, Cut::Whole)),
    Scenario::new("leader-one-way", |lab, at| lab.cut(&MEMBERS, &at.members[..1], Cut::OneWay)),
    Scenario::new("leader-one-link", |lab, at| lab.cut(&at.members[..1], &at.members[1..2], Cut::Whole)),
    Scenario::new("leader-large-packets", |lab, at| {
        lab.cut(&at.members[..1], &at.members[1..2], Cut::LargePackets)?;
        // The two links then never time out together.
        sleep(Duration::from_secs(2));
        lab.cut(&at.members[..1], &at.members[2..], Cut::LargePackets)
    }),
    Scenario::new("leader-disk-full", |lab, at| lab.fill_disk(at.members[0])),
    Scenario::new("leader-sync-stalled", |lab, at| lab.stall_syncs(at.members[0])),
    Scenario::new("leader-clock-jump", |lab, at| lab.set_clock(at.members[0], 3600)),
    Scenario::restart("leader-after-leader", leader_after_leader).hold(10).must_serve(),
    Scenario::new("follower-cut", |lab, at| lab.cut(&at.members[1..2], &MEMBERS, Cut::Whole)),
    FOLLOWER_LARGE_PACKETS,
    Scenario::new("follower-lagging", |lab, at| lab.cut(&at.members[1..2], &MEMBERS, Cut::Slow)),
    Scenario::new("clients-cut", |lab, _| lab.cut(&[CLIENTS], &MEMBERS, Cut::Whole)),
    Scenario::restart("quorum-lost", |lab, at| lab.kill(&at.members[..2])),
    Scenario::restart("members-back-leader-first", |lab, at| power_cut(lab, at.members.iter())).hold(10).must_serve(),
    Scenario::restart("members-back-leader-last", |lab, at| power_cut(lab, at.members.iter().rev()))
        .hold(10)
        .must_serve(),
    Scenario::restart("leader-old-disk", |lab, at| old_disk(lab, at.members[0])).destroys_data(),
    Scenario::restart("leader-empty-disk", |lab, at| empty_disk(lab, at.members[0])).destroys_data(),
];

pub(super) const FOLLOWER_LARGE_PACKETS: Scenario =
    Scenario::new("follower-large-packets", |lab, at| lab.cut(&at.members[1..2], &MEMBERS, Cut::LargePackets));

/// Faults of brokers and Redis servers.
pub(super) const OF_ENGINES: &[Scenario] = &[
    Scenario::new("primary-killed", |lab, at| lab.kill(&at.engines[..1])).must_serve(),
    Scenario::new("primary-paused", |lab, at| lab.pause(at.engines[0])),
    Scenario::new("primary-restarted", |lab, at| restart(lab, at.engines[0])).hold(10).must_serve(),
    Scenario::new("primary-cut", |lab, at| lab.cut(&at.engines[..1], &lab.hosts(), Cut::Whole)),
    Scenario::new("primary-one-way", |lab, at| lab.cut(&MEMBERS, &at.engines[..1], Cut::OneWay)),
    Scenario::new("primary-one-link", |lab, at| lab.cut(&at.engines[..1], &at.members[..1], Cut::Whole)),
    Scenario::new("primary-one-link-rejects", |lab, at| lab.cut(&at.engines[..1], &at.members[..1], Cut::Rejected)),
    Scenario::new("primary-large-packets", |lab, at| lab.cut(&at.engines[..1], &at.engines, Cut::LargePackets)),
    Scenario::new("primary-disk-full", |lab, at| lab.fill_disk(at.engines[0])),
    Scenario::new("primary-sync-stalled", |lab, at| lab.stall_syncs(at.engines[0])),
    Scenario::new("primary-clock-jump", |lab, at| lab.set_clock(at.engines[0], 3600)),
    Scenario::new("primary-restarted-replicas-lag", |lab, at| {
        lab.cut(&at.engines[..1], &at.engines, Cut::Whole)?;
        sleep(STEP);
        restart(lab, at.engines[0])?;
        lab.heal_network()
    }),
    Scenario::new("primary-killed-leader-cut", |lab, at| {
        lab.cut(&at.members[..1], &at.engines, Cut::Whole)?;
        lab.kill(&at.engines[..1])
    }),
    Scenario::new("engines-cut", |lab, at| lab.cut(&at.engines, &MEMBERS, Cut::Whole)),
    Scenario::new("engines-back-primary-first", |lab, at| power_cut(lab, at.engines.iter())).must_serve(),
    Scenario::new("engines-back-primary-last", |lab, at| power_cut(lab, at.engines.iter().rev())).must_serve(),
    Scenario::new("primary-old-disk", |lab, at| old_disk(lab, at.engines[0])).destroys_data(),
    Scenario::new("primary-empty-disk", |lab, at| empty_disk(lab, at.engines[0])).destroys_data(),
];

/// All scenarios of a protocol.
pub(super) fn of(system: &System) -> Vec<Scenario> {
    let of_engines = if system.engines == Engines::None { &[] } else { OF_ENGINES };
    let mut all = [OF_MEMBERS, of_engines].concat();
    for own in system.scenarios {
        match all.iter_mut().find(|common| common.name == own.name) {
            Some(common) => *common = *own,
            None => all.push(*own),
        }
    }
    all
}

/// A fault that ends by itself after this time.
fn briefly(
    lab: &mut Lab,
    host: Host,
    fault: fn(&mut Lab, Host) -> anyhow::Result<()>,
    milliseconds: u64,
) -> anyhow::Result<()> {
    fault(lab, host)?;
    sleep(Duration::from_millis(milliseconds));
    lab.heal()
}

fn restart(lab: &mut Lab, host: Host) -> anyhow::Result<()> {
    lab.stop(host)?;
    lab.start(host)
}

fn leader_after_leader(lab: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    for _ in 0..4 {
        let leader = Wait::new("a leader").until(|| (at.leader)(lab))?;
        lab.kill(&[leader])?;
        sleep(STEP);
        lab.start(leader)?;
    }
    Ok(())
}

/// Kills these servers at once, and starts them one by one.
fn power_cut<'a>(lab: &mut Lab, order: impl Iterator<Item = &'a Host>) -> anyhow::Result<()> {
    let order: Vec<Host> = order.copied().collect();
    lab.kill(&order)?;
    for host in order {
        lab.start(host)?;
        sleep(STEP);
    }
    Ok(())
}

fn old_disk(lab: &mut Lab, host: Host) -> anyhow::Result<()> {
    lab.save_disk(host)?;
    sleep(STEP);
    lab.kill(&[host])?;
    lab.restore_disk(host)?;
    lab.start(host)
}

fn empty_disk(lab: &mut Lab, host: Host) -> anyhow::Result<()> {
    lab.kill(&[host])?;
    lab.empty_disk(host)?;
    lab.start(host)
}
