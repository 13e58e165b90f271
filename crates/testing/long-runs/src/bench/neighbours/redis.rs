//! The quiet client of Redis locks.

use conclave_e2e::redis::{Client, Reply};

use super::cluster::Cluster;
use super::quiet::{Renew, SESSION_SECONDS, Write, reconnecting, when_ready};

/// A client that takes locks, and extends one.
pub(crate) fn quiet(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let connection = || {
        let address = cluster.leader.redis.clone();
        let send = |client: &mut Client, command: String| client.ok(&command.split(' ').collect::<Vec<_>>());
        reconnecting(move || Client::connect(&address), send)
    };
    let mut writer = connection();
    let mut holder = connection();
    when_ready(|| holder(format!("SET held v EX {SESSION_SECONDS}")))?;
    let write = move |number| writer(format!("SET quiet-{number} v NX EX 3600")).map(drop);
    let renew = move || Ok(holder(format!("EXPIRE held {SESSION_SECONDS}"))? == Reply::Integer(1));
    Ok((Box::new(write), Box::new(renew)))
}
