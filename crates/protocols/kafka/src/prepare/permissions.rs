//! Permissions for the requests that a member answers without a decision of the leader.

use super::authorize::{Operation, TOPIC, applies};
use super::decision::{Decision, Request};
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

/// The rights of one principal in one state, for many checks.
pub(crate) struct Rights<'s>(Option<Decision<'s, 's>>);

impl<'s> Rights<'s> {
    /// Rights that no ACL limits.
    pub(crate) fn unlimited() -> Rights<'s> {
        Rights(None)
    }

    /// The rights of a client.
    pub(crate) fn of(tables: Tables<'s>, rules: &'s Rules, principal: String, host: String) -> Rights<'s> {
        let request = Request { principal, host, ..Request::default() };
        Rights(applies(tables, rules, Operation::Describe).then(|| Decision::new(tables, rules, request)))
    }

    /// Whether ACLs decide.
    pub(crate) fn are_limited(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn allow_on_cluster(&self, operation: Operation) -> bool {
        self.0.as_ref().is_none_or(|decision| decision.is_allowed_on_cluster(operation))
    }

    pub(crate) fn allow_on_topic(&self, operation: Operation, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|decision| decision.is_allowed(operation, TOPIC, topic))
    }
}
