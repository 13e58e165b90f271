//! `conclave member add --replace`: the removal of a lost member whose place a new one takes.

use std::io;

use admin::client::{Credentials, get_json, order};
use admin::source::Source;
use admin::{MembersReport, Order, Report};
use anyhow::bail;

use crate::config::ADMIN;

/// Removes the member that has the name and the peer address of the new one. The new one gets its ID, priority and standing, unless
/// the order states others. A member that may still run stays, so a repeated command removes no successor.
pub(super) async fn make_room(
    source: &Source,
    credentials: Option<&Credentials>,
    add: &mut Order,
) -> anyhow::Result<()> {
    let Order::Add { name, peer, id, priority, learner, .. } = add else { return Ok(()) };
    let report: MembersReport = get_json(&source.admin, "/members").await?;
    let Some(old) = report.members.iter().find(|old| old.name == *name && old.peer == *peer) else { return Ok(()) };
    // A running member may keep its admin address to its own machine.
    for address in old.client.get(ADMIN).into_iter().chain([&old.peer]) {
        ensure_stopped(name, address).await?;
    }

    *learner |= old.standing == "learner";
    if *id == 0 {
        *id = old.id;
    }
    if *priority == 0 {
        *priority = old.priority;
    }
    let remove = Order::Remove { member: name.clone() };
    order::<MembersReport>(&source.admin, source.authentication(credentials), "/members", &remove).await.map(drop)
}

/// Only a refused connection shows that no member runs there. After a timeout or a failed look-up, it may be slow or cut off.
async fn ensure_stopped(name: &str, address: &str) -> anyhow::Result<()> {
    let Err(error) = get_json::<Report>(address, "/status").await else {
        bail!("{name} still answers at {address}, so it is not replaced: stop it first");
    };
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    if causes.any(|cause| cause.kind() == io::ErrorKind::ConnectionRefused) {
        return Ok(());
    }
    Err(error.context(format!(
        "{name} may still run, so it is not replaced: if it is lost, run `conclave member remove {name}`"
    )))
}
