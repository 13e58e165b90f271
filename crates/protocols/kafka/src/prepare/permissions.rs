//! Permissions for the requests that a member answers without a decision of the leader.

use super::authorize::{Operation, applies};
use super::{Decision, Request};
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
    if !applies(tables, rules, operation) {
        return true;
    }
    let request = Request { principal: principal.to_owned(), host: host.to_owned(), ..Request::default() };
    Decision::new(tables, rules, request).is_allowed_on_cluster(operation)
}

/// Whether a principal may forward requests, on a port that tells brokers from other clients. A forwarded request names any
/// principal, so this needs the right of brokers wherever clients are checked.
pub(crate) fn may_forward(tables: Tables<'_>, rules: &Rules, principal: &str, host: &str) -> bool {
    let authorization = Some(applies(tables, rules, Operation::Alter));
    is_allowed_on_cluster(tables, &Rules { authorization, ..rules.clone() }, principal, host, Operation::ClusterAction)
}
