//! `cargo xtask upgrade`: the members of a running ensemble are replaced one by one by those of another version, while clients
//! of all protocols are at work and leaders are killed. Halfway all members go back to the old version.
//!
//! | module | what it does |
//! |---|---|
//! | [`rolling`] | replaces members, and compares their states |
//! | [`clients`] | all clients, and what they must not lose |
//! | [`protocols`] | the writers of all protocols and of placement |
//! | [`data`] | what each of them writes and checks |
//! | [`writer`] | the thread of one of them |
//! | [`watched`] | a watch of ZooKeeper |

mod clients;
mod data;
mod protocols;
mod rolling;
mod watched;
mod writer;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::binary;

use crate::command_line::{numbers, say};
use clients::Clients;
use rolling::{Rolling, Version};

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    // The writes of each writer between two steps; the seconds that a write may take, as in `etcdctl`; the seconds of leases.
    let [writes, longest, ttl] = numbers([("--writes", 100), ("--longest-write", 5), ("--ttl", 10)])?;
    let old = std::env::var_os("CONCLAVE_OLD_BINARY").context("CONCLAVE_OLD_BINARY names the old version's program")?;
    let mut members = Rolling::start(PathBuf::from(old), binary())?;
    let mut clients = Clients::start(members.ensemble(), Duration::from_secs(ttl)).await?;
    clients.advance(writes).await?;

    // m2 leads: a member of the old version sends a snapshot to one of the new version.
    members.replace_by_snapshot("m1", Version::New, "m2").await?;
    clients.advance(writes).await?;
    members.kill_leader()?;
    clients.advance(writes).await?;
    members.replace("m2", Version::New)?;
    members.finish_too_early()?;
    clients.advance(writes).await?;

    // m1 leads: a member of the new version sends a snapshot to one of the old version.
    members.replace_by_snapshot("m2", Version::Old, "m1").await?;
    clients.advance(writes).await?;
    members.kill_leader()?;
    clients.advance(writes).await?;
    members.replace("m1", Version::Old)?;
    clients.advance(writes).await?;
    say("all members run the old version again")?;

    for name in ["m3", "m2", "m1"] {
        members.replace(name, Version::New)?;
        clients.advance(writes).await?;
        members.kill_leader()?;
        clients.advance(writes).await?;
    }
    members.finish("m1")?;
    clients.advance(writes).await?;
    clients.end(members.ensemble(), Duration::from_secs(longest)).await?;
    members.stop()
}
