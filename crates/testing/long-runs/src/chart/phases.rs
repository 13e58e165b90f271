//! The changes and faults of the run. Each phase ends with a whole cluster that has all acknowledged writes.

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::CURL;
use super::api::{NAMESPACE, text};
use super::release::{ADMIN_PORT, Release, pod};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Phase {
    /// From 1 member to 3, and to 5
    Grow,
    /// A changed configuration restarts each pod
    Upgrade,
    /// From 5 members to 3
    Shrink,
    /// The leader is killed and loses its volume; then a pod gets a new one, as the manual says
    Volume,
    /// Another pod gets no data; `conclave status` works in a member's pod
    Access,
    /// Two of three volumes are lost; the manual's steps recover the cluster
    TwoVolumes,
    /// All volumes are lost; the manual's steps restore the backup from S3
    AllVolumes,
}

impl Phase {
    /// The number of members at its start.
    pub(super) fn replicas(self) -> usize {
        match self {
            Phase::Grow => 1,
            Phase::Upgrade | Phase::Shrink => 5,
            _ => 3,
        }
    }

    /// Runs the phase, and says what has happened.
    pub(super) fn run(self, release: &mut Release) -> anyhow::Result<&'static str> {
        release.scale(self.replicas())?;
        match self {
            Phase::Grow => {
                [3, 5].into_iter().try_for_each(|size| release.scale(size)).map(|()| "grew from 1 to 3 to 5")
            }
            Phase::Upgrade => release.ignore_backup(true).map(|()| "restarted all pods with a changed configuration"),
            Phase::Shrink => release.scale(3).map(|()| "shrank from 5 to 3"),
            Phase::Volume => {
                lose_one(release).map(|()| "replaced two members in turn, each after the loss of its volume")
            }
            Phase::Access => access(release).map(|()| "refused another pod, and showed the status in a member's pod"),
            Phase::TwoVolumes => {
                lose_two(release).map(|()| "waited with two lost volumes, and recovered from the third")
            }
            Phase::AllVolumes => lose_all(release).map(|()| "waited with all volumes lost, and restored from S3"),
        }
    }
}

/// Kills pods at once, and deletes the claims of some. Returns when no old pod runs. The successors stay pending.
fn destroy(release: &Release, killed: &[usize], emptied: &[usize]) -> anyhow::Result<()> {
    let pods: Vec<String> = killed.iter().copied().map(pod).collect();
    let claims: Vec<String> = emptied.iter().map(|number| format!("data-{}", pod(*number))).collect();
    release.kubelet.hold(&pods);
    release.shell(&format!(
        "kubectl delete pvc {} --wait=false\nkubectl delete pod {} --force --grace-period=0",
        claims.join(" "),
        pods.join(" ")
    ))?;
    release.until("the end of the pods", || {
        ensure!(!pods.iter().any(|pod| release.kubelet.has_process(pod)), "one still runs");
        Ok(())
    })
}

fn lose_one(release: &Release) -> anyhow::Result<()> {
    let leader = release.until("a leader", || {
        let status = release.status(0)?;
        (0..release.replicas).find(|number| status["leader"] == pod(*number)).context("none")
    })?;
    destroy(release, &[leader], &[leader])?;
    release.kubelet.hold(&[]);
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

fn lose_two(release: &mut Release) -> anyhow::Result<()> {
    // A backup holds empty members back too, and would hide a fault of the guard that this phase tests.
    release.ignore_backup(release.ignores_backup || release.s3.is_some())?;
    // The survivor may lack the last writes, as the manual says. The check makes it read them all.
    release.writer.pause()?;
    release.check_writes()?;
    destroy(release, &[0, 1, 2], &[0, 1])?;
    release.writer.resume();
    // The worst order: the empty majority starts while the member with the data is down.
    release.kubelet.hold(&[pod(2)]);
    // Without S3, the chart's record of the cluster lets empty members only join.
    let words =
        if release.s3.is_some() { "waits for conclave-2 (bootstrap.require_all)" } else { "no leader has taken" };
    expect_waiting(release, &[0, 1], words)?;
    release.kubelet.hold(&[]);
    expect_waiting(release, &[0, 1], &format!("conclave-2.conclave.{NAMESPACE}.svc:{ADMIN_PORT}: no leader"))?;
    release.follow_manual("Two lost volumes")?;
    release.settle()
}

fn lose_all(release: &mut Release) -> anyhow::Result<()> {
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
    destroy(release, &[0, 1, 2], &[0, 1, 2])?;
    release.writer.resume();
    let s3 = release.s3.as_ref().context("this phase has an S3 server")?;
    let mut objects = s3.names(NAMESPACE)?;
    objects.retain(|name| name.ends_with(".snapshot") || name.ends_with(".entries"));
    ensure!(!objects.is_empty(), "the bucket has no backup");
    for name in objects {
        ensure!(s3.get(&name)?.starts_with(b"age-encryption.org/"), "{name} is not encrypted");
    }
    release.kubelet.hold(&[]);
    expect_waiting(release, &[0, 1, 2], "holds a backup")?;
    release.follow_manual("All volumes lost")?;
    release.settle()
}

fn access(release: &Release) -> anyhow::Result<()> {
    release.until("`conclave status` in a pod", || {
        let status = release.kubelet.exec(&pod(1), &["conclave", "status"])?;
        let shows_all = (0..release.replicas).all(|number| status.output.contains(&pod(number)));
        ensure!(status.success && shows_all, "{status:?}");
        release.kubelet.note(&status.output);
        Ok(())
    })?;

    let shared = json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
    let own = json!({ "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } });
    let container = json!({ "name": "curl", "image": CURL, "command": ["sleep", "infinity"], "securityContext": own });
    let spec =
        json!({ "spec": { "securityContext": shared, "containers": [container], "terminationGracePeriodSeconds": 0 } });
    release.shell(&format!("kubectl run stranger --image {CURL} --overrides '{spec}'\nkubectl wait --for=condition=ready pod/stranger --timeout=3m"))?;
    let host = format!("{}.conclave.{NAMESPACE}.svc", pod(0));
    let curl = |port: u16, path: &str| {
        release.kubelet.exec(
            "stranger",
            &["curl", "--silent", "--write-out", "\n%{http_code}", &format!("http://{host}:{port}{path}")],
        )
    };
    for (path, code) in [("/health/alive", "\n200"), ("/snapshot", "\n403")] {
        let response = curl(ADMIN_PORT, path)?;
        ensure!(response.output.ends_with(code), "another pod gets {response:?} for {path}");
    }
    // With this code, curl says that it cannot connect.
    let peer = curl(7271, "/")?;
    ensure!(peer.code == Some(7), "another pod reaches the members' port: {peer:?}");
    release.shell("kubectl delete pod stranger")?;
    release.settle()
}
