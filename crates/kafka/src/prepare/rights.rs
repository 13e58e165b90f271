//! Rights for the requests that a member answers without a decision of the leader.

use super::authorize::Operation;
use super::cluster::Cluster;
use super::{Decision, Random, Request};
use crate::settings::Rules;
use crate::tables::Tables;

/// Whether a principal may do this on the cluster.
pub(crate) fn is_allowed_on_cluster(
    tables: Tables<'_>,
    rules: &Rules,
    principal: &str,
    host: &str,
    operation: Operation,
) -> bool {
    if rules.authorization != Some(true) {
        return true;
    }
    let request = Request { principal: principal.to_owned(), host: host.to_owned(), ..Request::default() };
    let decision = Decision {
        cluster: Cluster::new(tables, rules),
        request,
        next_offset: 0,
        random: Random::new(0),
        records: Vec::new(),
        session: None,
    };
    decision.is_allowed_on_cluster(operation)
}
