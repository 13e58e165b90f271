//! A full member with all protocols catches up by a snapshot, although its memory has no room for two states.

use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use test_kit::{MemberProcess, wait_until};

use crate::etcd_client::Client;
use crate::{conclave, status};

/// All values together take a third of the memory.
const VALUES: u8 = 64;
const VALUE_BYTES: usize = 1_400_000;

const SETTINGS: [&str; 3] =
    ["limits.memory_bytes=256MiB", "quota.hard_bytes=100MiB", "limits.snapshot_log_bytes=80MiB"];

async fn write_all(client: &Client) {
    for number in 0..VALUES {
        client.put([number], vec![number; VALUE_BYTES]).await.expect("the value fits");
    }
}

/// The number of a member's snapshots that are newer than this entry.
fn snapshots_after(data: &Path, index: u64) -> usize {
    let files = std::fs::read_dir(data.join("snapshots")).expect("a member has this folder").flatten();
    let indexes = files.filter_map(|file| file.file_name().to_str()?.strip_prefix("snapshot-")?.parse::<u64>().ok());
    indexes.filter(|last| *last > index).count()
}

#[tokio::test]
async fn a_follower_without_memory_for_two_states_drops_its_own_and_serves_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_dev, line) = MemberProcess::dev(&mut conclave(), folder.path(), 3, &SETTINGS).expect("the members start");
    let ready: Value = serde_json::from_str(&line).expect("it is JSON");
    let members = ready["members"].as_array().expect("members");
    let text = |member: &Value, field: &str| member[field].as_str().expect("a text").to_owned();
    let report = |member: &Value| wait_until("a status", || status(&text(member, "admin")));
    let leader = members.iter().find(|member| member["name"] == report(member)["leader"]).expect("one leads");
    let late = members.iter().find(|member| *member != leader).expect("others follow");

    let client = Client::new(&[text(leader, "etcd")]);
    write_all(&client).await;
    let late_data = PathBuf::from(text(late, "data"));
    wait_until("a snapshot of the follower", || snapshots_after(&late_data, 0) > 0);
    let pid = late["pid"].as_i64().and_then(|pid| Pid::from_raw(pid.try_into().ok()?)).expect("a process");
    kill_process(pid, Signal::KILL).expect("it runs");
    wait_until("the end of the follower", || rustix::process::test_kill_process(pid).is_err());

    // The log starts behind the older one of two snapshots.
    let missed = report(leader)["commit"].as_u64().expect("an index") + 1;
    while snapshots_after(Path::new(&text(leader, "data")), missed) < 2 {
        write_all(&client).await;
    }
    client.put("last", "written").await.expect("the value fits");

    let config = PathBuf::from(text(late, "config"));
    let process = MemberProcess::serve_as_written(&mut conclave(), &config);
    let reader = Client::new(&[text(late, "etcd")]);
    test_kit::eventually("the last write", async || reader.get("last").await.is_ok_and(|value| value.is_some())).await;
    assert!(process.log().contains("drops its state"), "{}", process.log());
}
