//! Guards of the commands against a split brain after `conclave member recover-majority`. [`admin::take_over`] has the files, and
//! the part of the running members.

use std::path::Path;
use std::time::Duration;

use admin::client::{get_json, get_json_slow};
use admin::source::Source;
use admin::take_over::{self, Cluster};
use admin::{MembersReport, Report};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The name of a member that answers with a quorum of this cluster.
pub(crate) async fn serving_member(old: &Cluster, limit: Duration) -> Option<String> {
    let ask = |(name, address): (String, String)| async move {
        let answer = timeout(limit, get_json_slow::<MembersReport>(&address, None, "/members")).await;
        Some((name, answer.ok()?.ok()?.ensemble_id))
    };
    let mut answers: JoinSet<_> = old.members.clone().into_iter().map(ask).collect();
    while let Some(answer) = answers.join_next().await {
        if let Some((name, _)) = answer.ok().flatten().filter(|(_, id)| *id == old.ensemble_id) {
            return Some(name);
        }
    }
    None
}

/// The name of a running member that was made a new cluster from this one.
pub(crate) async fn successor(old: &Cluster) -> Option<String> {
    let ask = |address: String| async move { get_json::<Report>(&address, "/status").await.ok() };
    let reports = old.members.values().cloned().map(ask).collect::<JoinSet<_>>().join_all().await;
    reports.into_iter().flatten().filter(|report| report.has_replaced(&old.ensemble_id)).map(|report| report.name).min()
}

/// Leaves out the members of the clusters that the member with this data folder replaces. Its configuration file still lists them.
pub(crate) async fn without_replaced(data: &Path, sources: Vec<Source>) -> Vec<Source> {
    // The user of a command may have no access to the folder.
    let list = take_over::replaced_others(data).unwrap_or_default();
    let check = |source: Source| {
        let listed = list.iter().filter(|old| old.members.contains_key(&source.name));
        let old: Vec<String> = listed.map(|old| old.ensemble_id.clone()).collect();
        let own = take_over::own_cluster_id(data);
        tokio::spawn(async move { (old.is_empty() || is_of_new_cluster(&source, &old, own).await).then_some(source) })
    };
    let mut kept = Vec::new();
    for checked in sources.into_iter().map(check).collect::<Vec<_>>() {
        kept.extend(checked.await.expect("asking a member does not panic and is not cancelled"));
    }
    kept
}

/// A name and an address can belong to the new cluster again, or to a second successor.
async fn is_of_new_cluster(source: &Source, old: &[String], own: Option<String>) -> bool {
    let status = get_json::<Report>(&source.admin, "/status").await.ok();
    status
        .and_then(|status| status.host?.ensemble_id)
        .is_some_and(|id| !old.contains(&id) && own.is_none_or(|own| own == id))
}
