//! Upgrades that would cost the quorum: the chart refuses them, or a member waits.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::ensure;
use serde_json::{Value, json};
use test_kit::Wait;

use crate::chart::api::{NAMESPACE, is_deleted, is_ready, name, uid};
use crate::chart::release::{Release, pod, upgrade_command};

pub(super) fn refuse(release: &Release) -> anyhow::Result<()> {
    let begin = Instant::now();
    expect_refusal(release, "config.limits.history_ages=2h", "history_ages")?;
    release.operator.run("kubectl delete pod conclave-0")?;
    release.settle()?;

    create_other_certificate(release)?;
    expect_refusal(release, "tls.peers=secret,tls.peersSecret=other-peers", "certificate")?;

    drain(release, 0)?;
    expect_refusal(release, "config.limits.history_age=2h", "no voter may fail")?;
    release.uncordon(&[0])?;
    release.settle()?;
    release.check_pause(begin)
}

/// The upgrade must fail for this reason, and change nothing.
fn expect_refusal(release: &Release, setting: &str, reason: &str) -> anyhow::Result<()> {
    let before = objects(release)?;
    ensure!(!release.operator.attempt(&upgrade_command(setting))?.success, "Helm has accepted {setting}");
    let log = release.operator.attempt("kubectl logs job/conclave-check")?;
    ensure!(log.output.contains(reason), "the refusal of {setting} does not say {reason:?}: {log:?}");
    release.wait_for_writes()?;
    let after = objects(release)?;
    ensure!(before == after, "the refused {setting} has changed {before:#?} to {after:#?}");
    Ok(())
}

/// The versions of the StatefulSet, of its pods, and of all ConfigMaps but those of hooks.
fn objects(release: &Release) -> anyhow::Result<BTreeMap<String, Value>> {
    let mut versions = BTreeMap::new();
    for (kind, version) in [("apps/statefulsets", "generation"), ("configmaps", "resourceVersion")] {
        for object in release.api.list(kind)? {
            if object["metadata"]["annotations"]["helm.sh/hook"].is_null() {
                versions.insert(format!("{kind}/{}", name(&object)), object["metadata"][version].clone());
            }
        }
    }
    for number in 0..release.replicas {
        let found = release.find(number)?;
        let restarts = &found["status"]["containerStatuses"][0]["restartCount"];
        versions.insert(pod(number), json!([uid(&found), is_deleted(&found), restarts]));
    }
    Ok(versions)
}

/// Creates the Secret `other-peers`. Its certificate would be right for a new cluster, so only the change is wrong.
fn create_other_certificate(release: &Release) -> anyhow::Result<()> {
    let request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
    release.operator.run(&format!(
        "{request} -subj /CN=other -keyout ca.key -out ca.crt\n\
         {request} -subj /CN=member -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
         -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
         -addext 'subjectAltName=DNS:*.conclave.{NAMESPACE}.svc'\n\
         kubectl create secret generic other-peers --from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
    ))
}

/// Drains the node of a pod. Its successor stays pending, because the volume is on that node.
fn drain(release: &Release, number: usize) -> anyhow::Result<()> {
    let node = release.nodes.name(number)?;
    release.operator.run(&format!("kubectl drain {node} --delete-emptydir-data --ignore-daemonsets"))?;
    release.until("a pending pod", || {
        ensure!(release.find(number)?["status"]["phase"] == "Pending", "{} is not pending", pod(number));
        Ok(())
    })
}

pub(super) fn drain_meanwhile(release: &mut Release) -> anyhow::Result<()> {
    let begin = Instant::now();
    let before = release.uids()?;
    // The drain falls into the pause after the first pod. The last setting saves the next phase an upgrade.
    let setting = "minReadySeconds=15,config.limits.history_age=3h,config.bootstrap.ignore_backup=false";
    release.ignores_backup = false;
    std::thread::scope(|scope| {
        let helm = scope.spawn(|| release.operator.run(&upgrade_command(setting)));
        let disturbed = disturb(release, &before);
        helm.join().expect("a command returns its errors").and(disturbed)
    })?;
    release.settle()?;
    ensure!(release.uids()?.iter().all(|uid| !before.contains(uid)), "a pod still runs with the old configuration");
    release.check_pause(begin)
}

/// Takes `conclave-0` away until `conclave-1` has shown that it outlasts its deletion.
fn disturb(release: &Release, before: &[String]) -> anyhow::Result<()> {
    release.until("the new conclave-2", || {
        let found = release.find(2)?;
        ensure!(uid(&found) != before[2] && is_ready(&found), "it is not ready");
        Ok(())
    })?;
    drain(release, 0)?;
    let is_waiting = || {
        let found = release.find(1)?;
        ensure!(uid(&found) == before[1], "conclave-1 has stopped while conclave-0 is down");
        Ok(is_deleted(&found) && release.status(1).is_ok_and(|status| status["stop"] == "waiting"))
    };
    Wait::new("conclave-1 to delay its stop").poll(is_waiting, |waits| *waits)?;
    // These writes need its vote, and take longer than an upgrade may pause.
    (0..6).try_for_each(|_| release.wait_for_writes())?;
    release.writer.check(release.address(1)?)?;
    ensure!(is_waiting()?, "conclave-1 no longer waits for conclave-0");
    release.uncordon(&[0])
}
