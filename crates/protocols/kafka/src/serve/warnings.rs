//! Lines in the log where the cluster's metadata and the member's keys do not say the same of a guard.

use tracing::{info, warn};

use super::shared::Shared;
use crate::prepare::cluster_min_in_sync;
use crate::tables::Tables;

const SET_MIN_IN_SYNC: &str =
    "kafka-configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas=N";

/// This member has become the active controller.
pub(super) fn log_for_epoch(shared: &Shared) {
    let view = shared.member.view();
    let rules = &shared.settings.rules;
    let tables = Tables(&view);
    match rules.authorization {
        Some(false) if tables.has_access_entries() => warn!(
            "the Kafka cluster has ACLs, but kafka.authorization = false: any client of a broker can delete topics and set SCRAM passwords"
        ),
        None if tables.has_access_entries() => warn!(
            "the Kafka cluster has ACLs, but kafka.authorization is not set: any client of this port can act as a broker and read all \
             metadata. Set it to true, and kafka.super_users as in the brokers' files"
        ),
        _ => {}
    }

    match cluster_min_in_sync(tables) {
        Some(value) if value < rules.min_in_sync => warn!(
            "kafka.min_in_sync_replicas = {} does not apply: the cluster-wide min.insync.replicas is {value}. Change it by `{SET_MIN_IN_SYNC}`",
            rules.min_in_sync
        ),
        Some(value) => {
            info!("the cluster-wide min.insync.replicas is {value}: the value in the brokers' files does not count");
        }
        None => {}
    }
}

/// Features have changed. `before` is the cluster-wide `min.insync.replicas` before that.
pub(super) fn log_for_features(shared: &Shared, before: Option<u32>) {
    if let (None, Some(value)) = (before, cluster_min_in_sync(Tables(&shared.member.view()))) {
        warn!(
            "eligible leader replicas set the cluster-wide min.insync.replicas to kafka.min_in_sync_replicas = {value}. \
             The value in the brokers' files no longer counts. Change it by `{SET_MIN_IN_SYNC}`"
        );
    }
}
