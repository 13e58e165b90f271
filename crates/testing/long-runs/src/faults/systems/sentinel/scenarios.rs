//! The faults of Redis servers that the common list lacks, and the guards.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use conclave_e2e::redis::master_address;
use test_kit::Wait;

use super::{NAME, SERVER_PORT, linked_replicas, sentinel, server, set_down_after, start_server, tell};
use crate::faults::lab::Lab;
use crate::faults::network::{Cut, MEMBERS};
use crate::faults::scenario::{Roles, Scenario};

/// The time between two steps of a fault. The clients write meanwhile.
const STEP: Duration = Duration::from_secs(3);
/// Both sides replace a dead master and repoint the replicas within this time.
const FAILOVER: Duration = Duration::from_secs(15);

pub(super) const ALL: &[Scenario] = &[
    Scenario::new("primary-disk-full", |lab, at| lab.fill_disk(at.engines[0])).hold(8).guard().must_serve(),
    Scenario::new("primary-restarted-replicas-unlinked", restart_ahead_of_replicas).hold(3).guard().must_serve(),
    Scenario::new("primary-cut-from-leader-and-replicas", |lab, at| {
        lab.cut(&at.engines[..1], &[&at.members[..1], &at.engines[1..]].concat(), Cut::Whole)
    })
    .guard()
    .must_serve(),
    Scenario::new("primary-killed-follower-cut", kill_beside_cut_member).hold(10).must_serve(),
    Scenario::new("engines-back-without-primary", |lab, at| {
        lab.kill(&at.engines)?;
        at.engines[1..].iter().try_for_each(|host| lab.start(*host))
    })
    .must_serve(),
    Scenario::new("primary-switched", switch_with_late_client).must_serve(),
    Scenario::new("primary-switched-by-hand", switch_by_hand).must_serve(),
    Scenario::new("engines-back-with-old-roles", restart_with_old_roles).must_serve(),
    Scenario::new("primary-back-with-outside-replica", return_with_outside_replica).must_serve(),
];

fn restart_ahead_of_replicas(lab: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    let master = at.engines[0];
    // No stall of the machine makes the restart take this long.
    set_down_after("600000")?;
    lab.cut(&[master], &at.engines, Cut::Rejected)?;
    tell(server, &at.engines[1..], &["CLIENT", "KILL", "TYPE", "master"])?;
    let keys = || server(master)?.ok(&["DBSIZE"]);
    let before = Wait::new("the number of keys").until(keys)?;
    Wait::new("writes that no replica has").poll(keys, |now| *now != before)?;
    // A coordinator that never reports the broken links must still meet the restart.
    let _ =
        Wait::new("broken links").timeout(2 * FAILOVER).poll(|| linked_replicas(at.members[0]), |count| *count == 0);
    lab.stop(master)?;
    sleep(STEP);
    lab.start(master)?;
    tell(server, &[master], &["PING"])
}

/// A client stays with the first Sentinel that names a master.
fn kill_beside_cut_member(lab: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    lab.cut(&at.members[1..2], &MEMBERS, Cut::Whole)?;
    lab.kill(&at.engines[..1])?;
    let mut sentinel = sentinel(at.members[1])?;
    let dead = at.engines[0].ip();
    let named = || sentinel.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]);
    let wait = Wait::new("a cut-off member that no longer names the dead master");
    wait.poll(named, |reply| reply.list().iter().all(|word| word.text() != Some(dead.as_str()))).map(drop)
}

/// A pool connects to the old master right after a planned failover. Only a closed connection makes it move.
fn switch_with_late_client(_: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    let old = at.engines[0];
    let mut sentinel = sentinel(at.members[0])?;
    sentinel.ok(&["SENTINEL", "FAILOVER", NAME])?;
    Wait::new("a new master")
        .poll(|| master_address(&mut sentinel, NAME), |named| *named != old.address(SERVER_PORT))?;
    sleep(Duration::from_millis(300));
    let mut late = server(old)?;
    Wait::new("the end of a late connection to the old master").until(|| late.call(&["PING"]).is_err())
}

fn switch_by_hand(_: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    tell(server, &at.engines[1..2], &["REPLICAOF", "NO", "ONE"])?;
    sleep(STEP);
    tell(server, &[at.engines[0], at.engines[2]], &["REPLICAOF", &at.engines[1].ip(), &SERVER_PORT.to_string()])
}

/// After a failover, all servers restart with their earlier files, as from a read-only mount.
fn restart_with_old_roles(lab: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    let files = at.engines.iter().map(|host| fs::read(lab.file(*host, "conf"))).collect::<Result<Vec<_>, _>>()?;
    lab.kill(&at.engines[..1])?;
    sleep(FAILOVER);
    lab.kill(&at.engines)?;
    for (host, file) in at.engines.iter().zip(files) {
        fs::write(lab.file(*host, "conf"), file)?;
        lab.start(*host)?;
    }
    Ok(())
}

/// The further replica stays in the lab, so this scenario is the last.
fn return_with_outside_replica(lab: &mut Lab, at: &Roles) -> anyhow::Result<()> {
    let master = at.engines[0];
    let outside = start_server(lab, None)?;
    lab.cut(&[outside], &MEMBERS, Cut::Whole)?;
    tell(server, &[outside], &["REPLICAOF", &master.ip(), &SERVER_PORT.to_string()])?;
    Wait::new("its link").poll(|| server(outside)?.info("master_link_status"), |status| status == "up")?;
    lab.kill(&[master])?;
    sleep(FAILOVER);
    lab.start(master)
}
