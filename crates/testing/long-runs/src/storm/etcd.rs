//! `cargo xtask storm etcd`: thousands of leases kept alive and thousands of watchers, while the leader is killed under as
//! many writes as the members take. No lease may be lost, and every watcher must be told everything, once and in order.
//!
//! With `--logins N` it is another storm: so many clients log in at once when the leader was killed, and others go on meanwhile.

use std::time::Duration;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::storm::etcd::logins::{self, ClientGroup};
use conclave_e2e::storm::etcd::{Size, run};

use crate::command_line::{numbers, say};

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let [leases, ttl, watchers, rooms, connections, writers, burst, logins, users] = numbers([
        ("--leases", 5000),
        ("--ttl-seconds", 10),
        ("--watchers", 10_000),
        ("--prefixes", 1000),
        ("--connections", 99),
        ("--writers", 64),
        ("--burst-seconds", 60),
        ("--logins", 0),
        ("--users", 100),
    ])?;
    let logins = usize::try_from(logins)?;
    let users = usize::try_from(users)?;
    if logins > 0 {
        return logins::run(ClientGroup { logins, users }, say).await;
    }
    let [leases, watchers, rooms] = [leases, watchers, rooms].map(usize::try_from);
    let [connections, writers] = [connections, writers].map(usize::try_from);
    let [ttl, burst] = [ttl, burst].map(Duration::from_secs);
    let leases = leases?;
    let watchers = watchers?;
    let rooms = rooms?;
    let connections = connections?;
    let writers = writers?;
    let silence = ttl * 3 / 2;
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    run(
        ensemble,
        Size {
            leases,
            ttl,
            silence,
            watchers,
            checks_order: true,
            rooms,
            connections,
            writers,
            pause: Duration::ZERO,
            burst,
        },
        say,
    )
    .await
}
