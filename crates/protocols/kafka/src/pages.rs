//! Pages on the admin address: the routes of balancing, and `/kafka/cluster` with the cluster ID, the leader and the epoch.

use std::sync::Arc;

use axum::Router;
use axum::response::Json;
use axum::routing::get;
use frontend::Pages;

use crate::balance::{STATUS_PATH, changing_routes, reading_routes};
use crate::serve::Shared;
use crate::tables::Tables;

const CLUSTER_PATH: &str = "/kafka/cluster";

/// The lines of the pages in the index.
pub(crate) const INDEX: &[(&str, &str)] = &[
    (CLUSTER_PATH, "cluster ID, leader and epoch of the controllers"),
    (STATUS_PATH, "settings, moves and load of brokers, like `conclave kafka balance status`"),
];

/// `cluster_id` holds until the metadata log begins.
pub(crate) fn pages(shared: &Arc<Shared>, cluster_id: String) -> Pages {
    let member = shared.member.clone();
    let cluster = move || {
        let quorum = Tables(&member.view()).quorum();
        let cluster_id = quorum.as_ref().map_or(&cluster_id, |quorum| &quorum.cluster_id);
        let leader = quorum.as_ref().map(|quorum| quorum.leader);
        let epoch = quorum.as_ref().map(|quorum| quorum.epoch);
        std::future::ready(Json(serde_json::json!({ "cluster_id": cluster_id, "leader": leader, "epoch": epoch })))
    };
    Pages {
        guarded: Router::new().route(CLUSTER_PATH, get(cluster)),
        private: reading_routes(Arc::clone(shared)),
        changing: changing_routes(Arc::clone(shared)),
        ..Pages::default()
    }
}
