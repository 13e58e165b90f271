//! Losses of volumes and nodes, and the manual's steps after each.

use anyhow::{Context as _, ensure};
use conclave_e2e::process;
use rustix::process::Signal;

use crate::chart::api::{NAMESPACE, text};
use crate::chart::nodes;
use crate::chart::operator::manual;
use crate::chart::release::{ADMIN_PORT, Release, pod};

const ALL: [usize; 3] = [0, 1, 2];

/// Sends a signal to all processes of these pods, and returns their number.
fn signal(pods: &[String], signal: Signal) -> anyhow::Result<usize> {
    let processes = pods.iter().map(|pod| nodes::processes(pod)).collect::<anyhow::Result<Vec<_>>>()?.concat();
    processes.iter().try_for_each(|number| process::send(*number, signal))?;
    Ok(processes.len())
}

/// Kills pods at once, and deletes the claims of some. Returns when no old pod runs. Their nodes stay cordoned.
fn destroy(release: &Release, killed: &[usize], emptied: &[usize]) -> anyhow::Result<()> {
    let pods: Vec<String> = killed.iter().copied().map(pod).collect();
    let claims: Vec<String> = emptied.iter().map(|number| format!("data-{}", pod(*number))).collect();
    release.cordon(killed)?;
    // A stopped member cannot act on the kubelet's SIGTERM, and the kubelet does not restart it before the deletion.
    ensure!(signal(&pods, Signal::STOP)? >= pods.len(), "a pod has no process");
    release.operator.run(&format!(
        "kubectl delete pvc {} --wait=false\nkubectl delete pod {} --force --grace-period=0",
        claims.join(" "),
        pods.join(" ")
    ))?;
    release.until("the end of the pods", || {
        ensure!(signal(&pods, Signal::KILL)? == 0, "one still runs");
        Ok(())
    })
}

pub(super) fn lose_one(release: &Release) -> anyhow::Result<()> {
    let leader = release.until("a leader", || {
        let status = release.status(0)?;
        (0..release.replicas).find(|number| status["leader"] == pod(*number)).context("none")
    })?;
    destroy(release, &[leader], &[leader])?;
    release.uncordon(&[leader])?;
    release.settle()?;
    release.follow_manual("A lost volume")?;
    release.settle()
}

/// Waits until each of these members says that it starts no cluster, with these words. None may have held an election.
fn expect_waiting(release: &Release, members: &[usize], words: &str) -> anyhow::Result<()> {
    for number in members {
        let status = release.until(&format!("{} to say {words:?}", pod(*number)), || {
            let status = release.status(*number)?;
            ensure!(status["term"] != 0 || text(&status["obstacle"]).contains(words), "it says {}", status["obstacle"]);
            Ok(status)
        })?;
        ensure!(
            status["term"] == 0 && status["can_commit"] == false,
            "{} is part of an empty cluster: {status}",
            pod(*number)
        );
    }
    Ok(())
}

pub(super) fn lose_two(release: &mut Release) -> anyhow::Result<()> {
    // A backup holds empty members back too, and would hide a fault of the guard that this phase tests.
    release.ignore_backup(release.ignores_backup || release.s3.is_some())?;
    // The survivor may lack the last writes, as the manual says. The check makes it read them all.
    release.writer.pause()?;
    release.check_writes()?;
    destroy(release, &ALL, &[0, 1])?;
    release.writer.resume();
    // The worst order: the empty majority starts while the member with the data is down.
    release.uncordon(&[0, 1])?;
    // Without S3, the chart's record of the cluster lets empty members only join.
    let words =
        if release.s3.is_some() { "waits for conclave-2 (bootstrap.require_all)" } else { "no leader has taken" };
    expect_waiting(release, &[0, 1], words)?;
    release.uncordon(&[2])?;
    expect_waiting(release, &[0, 1], &format!("conclave-2.conclave.{NAMESPACE}.svc:{ADMIN_PORT}: no leader"))?;
    release.follow_manual("Two lost volumes")?;
    release.settle()
}

pub(super) fn lose_all(release: &mut Release) -> anyhow::Result<()> {
    release.ignore_backup(false)?;
    // A backup follows the cluster with a delay, so the last writes need time to reach it.
    release.writer.pause()?;
    release.check_writes()?;
    let applied = release.until("a status", || release.status(0))?["applied"].as_u64().context("no applied entry")?;
    release.until("the last write in the backup", || {
        let backup = release.status(0)?["backup"].take();
        ensure!(backup["reached"].as_u64() >= Some(applied), "entry {applied} is not in {backup}");
        Ok(())
    })?;
    destroy(release, &ALL, &ALL)?;
    release.writer.resume();
    let s3 = release.s3.as_ref().context("this phase has an S3 server")?;
    let mut objects = s3.names(NAMESPACE)?;
    objects.retain(|name| name.ends_with(".snapshot") || name.ends_with(".entries"));
    ensure!(!objects.is_empty(), "the bucket has no backup");
    for name in objects {
        ensure!(s3.get(&name)?.starts_with(b"age-encryption.org/"), "{name} is not encrypted");
    }
    release.uncordon(&ALL)?;
    expect_waiting(release, &ALL, "holds a backup")?;
    release.follow_manual("All volumes lost")?;
    release.settle()
}

pub(super) fn lose_node(release: &Release) -> anyhow::Result<()> {
    let dead = release.nodes.name(1)?;
    release.nodes.kill(1)?;
    ensure!(nodes::processes(&pod(1))?.is_empty(), "conclave-1 has outlived its node");
    release.wait_for_writes()?;
    release.nodes.fill()?;
    release.operator.run(&manual("A dead node")?.replace("NODE", &dead))?;
    release.settle()?;
    ensure!(release.find(1)?["spec"]["nodeName"] == release.nodes.name(1)?, "conclave-1 is not on the new node");
    Ok(())
}

pub(super) fn restore_file(release: &mut Release) -> anyhow::Result<()> {
    release.ignore_backup(false)?;
    release.follow_manual("Save a backup")?;
    // A file lacks all later writes. So the writes pause from the second backup until the loss.
    release.writer.pause()?;
    release.check_writes()?;
    release.follow_manual("Save a backup")?;
    destroy(release, &ALL, &ALL)?;
    release.writer.resume();
    release.uncordon(&ALL)?;
    expect_waiting(release, &ALL, if release.s3.is_some() { "holds a backup" } else { "no leader has taken" })?;
    release.follow_manual("Restore from a file")?;
    release.settle()
}
