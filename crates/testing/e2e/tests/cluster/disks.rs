//! Background work of a running ensemble: scrubbing, and snapshot transfer to a new member over a connection that breaks.

use std::path::PathBuf;

use conclave_e2e::admin;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::free_addresses;
use conclave_e2e::load::Load;
use conclave_e2e::proxy::CuttingProxy;
use etcd_client::{Client, Txn, TxnOp};
use test_kit::wait_until;

use crate::storage::{diary, flip, wait_for_same_state, wait_for_words};

/// The smallest segments, so that a log has several of them soon.
pub(crate) const SMALL_SEGMENTS: [&str; 5] = [
    "limits.segment_bytes=1MiB",
    "limits.entry_bytes=64KiB",
    "limits.change_bytes=64KiB",
    "limits.request_bytes=64KiB",
    "etcd.max_request_bytes=60KiB",
];

/// Puts so many values of so many bytes, several to a request.
pub(crate) async fn fill(address: &str, count: usize, bytes: usize) {
    const TOGETHER: usize = 4;
    let mut client = Client::connect([address], None).await.unwrap();
    for first in (0..count).step_by(TOGETHER) {
        let put = |number: usize| {
            let unlike: Vec<u8> = (0..bytes).map(|at| (at * 31 + number * 17 + at * at / 7).to_le_bytes()[0]).collect();
            TxnOp::put(format!("fill/{number:06}"), unlike, None)
        };
        client.txn(Txn::new().and_then((first..first + TOGETHER).map(put).collect::<Vec<_>>())).await.unwrap();
    }
}

/// Files in a folder of the member's whose names contain this, the oldest first.
pub(crate) fn files(member: &Member, folder: &str, part: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(member.data.join(folder)).unwrap().map(|entry| entry.unwrap().path());
    let named = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.contains(part) && !name.contains(".unfinished") && !name.contains(".damaged")
    };
    let mut files: Vec<PathBuf> = entries.filter(named).collect();
    files.sort();
    files
}

fn name(path: &std::path::Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_at_rest_is_found_while_the_member_runs_and_outlived() {
    let settings = ["limits.scrub_interval=200ms", "limits.scrub_bytes_per_second=0"];
    let mut ensemble = Ensemble::start_with(3, &[&SMALL_SEGMENTS[..], &settings].concat()).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    fill(&ensemble.member(&leader).etcd, 400, 10_000).await;
    load.advance(20).await.unwrap();
    let member = ensemble.members().iter().find(|member| member.name != leader).unwrap().clone();
    wait_until("four segments", || files(&member, "log", ".segment").len() >= 4);

    // A sealed segment.
    let segment = files(&member, "log", ".segment")[1].clone();
    flip(&segment, 500_000);
    wait_for_words(
        "the diary",
        || diary(&member),
        &["damaged file: ", name(&segment), "at offset", "damaged file removed"],
    );
    let status = admin::ask_until(&member.admin, "a counted repair", |status| status["scrub"]["healed"] != 0).unwrap();
    assert_eq!((&status["scrub"]["found"], &status["scrub"]["healed"]), (&1.into(), &1.into()), "{status}");
    assert!(!segment.exists(), "the segment was given back");
    let (_, metrics) = admin::get(&member.admin, "/metrics").unwrap();
    assert!(metrics.contains("conclave_scrub_damage_found_total 1"), "{metrics}");

    // A snapshot: the one that was just written.
    let snapshot = files(&member, "snapshots", "snapshot-").pop().unwrap();
    flip(&snapshot, std::fs::metadata(&snapshot).unwrap().len() / 2);
    wait_for_words("the diary", || diary(&member), &[name(&snapshot), "at byte", "a fresh snapshot replaces it"]);
    // Only the status tells that the member has an intact one again. The diary leaves out the third snapshot of a series.
    admin::ask_until(&member.admin, "an intact snapshot", |status| {
        status["scrub"]["found"] == 2 && status["scrub"]["damaged"].as_array().is_some_and(Vec::is_empty)
    })
    .unwrap();
    load.advance(20).await.unwrap();
    let promised = load.stop().await.unwrap();

    ensemble.kill(&member.name).unwrap();
    ensemble.restart(&member.name).unwrap();
    wait_for_same_state(&member, ensemble.member(&leader));
    promised.check(&member.name, &member.etcd, &member.zookeeper).await.unwrap();
    let after = diary(&member);
    assert!(!after.contains("cannot become leader until then"), "nothing that it acknowledged was missing: {after}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_goes_on_where_its_connection_broke() {
    const CUT_AFTER: u64 = 3_000_000;
    let settings = ["limits.snapshot_log_bytes=1MiB", "limits.transfer_bytes_per_second=4MiB"];
    let mut ensemble = Ensemble::start_with(1, &settings).unwrap();
    let source = ensemble.members()[0].clone();
    fill(&source.etcd, 800, 10_000).await;
    // The log reaches back to the snapshot before the newest: only behind the second one whoever joins needs one.
    let ready = || {
        let written = diary(&source).matches("has written a snapshot").count();
        // One that a newer one takes the place of may be gone by now.
        let length = |file: &PathBuf| std::fs::metadata(file).map(|metadata| metadata.len()).ok();
        let largest = files(&source, "snapshots", "snapshot-").iter().filter_map(length).max().unwrap_or_default();
        anyhow::ensure!(written >= 2 && largest > 2 * CUT_AFTER, "{written} snapshots, the largest of {largest} bytes");
        Ok(())
    };
    wait_until("two snapshots of the source", ready);
    let [listens] = free_addresses();
    let proxy = CuttingProxy::start(listens.clone(), CUT_AFTER).unwrap();
    ensemble.start_new_behind("m2", &[], &proxy.address, &listens).unwrap();

    ensemble.wait_for_role("m2", "voter").unwrap();
    assert!(proxy.has_cut());
    let target = ensemble.member("m2").clone();
    wait_for_same_state(&target, &source);
    wait_for_words("the source", || diary(&source), &["snapshot to m2 started", "snapshot to m2 interrupted at byte"]);
    wait_for_words("the target", || diary(&target), &["resumed at byte "]);
    // "snapshot from … resumed at byte A of B"
    let told = diary(&target);
    let resumed =
        told.split("resumed at byte ").nth(1).and_then(|rest| rest.split(['"', ';']).next()?.split_once(" of "));
    let numbers = resumed.and_then(|(at, total)| Some((at.parse::<u64>().ok()?, total.parse::<u64>().ok()?)));
    let (at, total) = numbers.unwrap_or_else(|| panic!("{told}"));
    assert!(total > 2 * CUT_AFTER && at > CUT_AFTER / 2 && at < total, "not from the beginning: {at} of {total}");
}
