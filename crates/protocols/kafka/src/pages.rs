//! The page `/kafka/cluster` on the admin address: the cluster ID that brokers format their folders with, the leader and the epoch.

use axum::Router;
use axum::response::Json;
use axum::routing::get;
use frontend::Pages;
use node::Handle;

use crate::tables::Tables;

const CLUSTER_PATH: &str = "/kafka/cluster";

/// The line of the page in the index.
pub(crate) const INDEX: &[(&str, &str)] = &[(CLUSTER_PATH, "cluster ID, leader and epoch of the controllers")];

/// `cluster_id` holds until the metadata log begins.
pub(crate) fn pages(member: Handle, cluster_id: String) -> Pages {
    let cluster = move || {
        let quorum = Tables(&member.view()).quorum();
        let cluster_id = quorum.as_ref().map_or(&cluster_id, |quorum| &quorum.cluster_id);
        let leader = quorum.as_ref().map(|quorum| quorum.leader);
        let epoch = quorum.as_ref().map(|quorum| quorum.epoch);
        std::future::ready(Json(serde_json::json!({ "cluster_id": cluster_id, "leader": leader, "epoch": epoch })))
    };
    Pages { guarded: Router::new().route(CLUSTER_PATH, get(cluster)), ..Pages::default() }
}
