//! Records of decisions, for `conclave why`: changes of masters, and brokers that leave. No decision depends on them.

use frontend::Decision;
use node::Context;
use state::{LeaseId, State, Transaction};

use crate::command::Candidate;
use crate::explain::{broker_subject, left_routes, list};
use crate::tables::{self, DECISIONS, ReplicaSet};

/// Runs `change`, and records its effect on the master of a set. `observed` is the evidence of the asking member, or empty.
pub(super) fn watch_master<T>(
    context: &Context,
    transaction: &mut Transaction<'_>,
    name: &str,
    (observed, candidates): (&str, &[Candidate]),
    change: impl FnOnce(&mut Transaction<'_>) -> T,
) -> T {
    let before = tables::replica_set(transaction.state(), name);
    let result = change(transaction);
    let after = tables::replica_set(transaction.state(), name);
    let is_deleted = before.is_some() && after.is_none();
    let before = before.unwrap_or_default();
    let after = after.unwrap_or_default();

    let epoch = after.master_epoch;
    let cause = after.cause.as_str();
    let (action, cause) = match (after.master_address(), &after.takeover) {
        _ if is_deleted => ("deleted".to_owned(), "a tool deleted all its replicas"),
        (_, Some(_)) if before.takeover.is_none() => ("waits for all its replicas to get a master".to_owned(), cause),
        (_, Some(_)) => return result,
        _ if epoch == before.master_epoch && before.takeover.is_none() => return result,
        (Some((id, address)), None) => (format!("got master {id} ({address}) in epoch {epoch}"), cause),
        (None, None) => (format!("lost its master in epoch {epoch}"), cause),
    };

    let mut evidence = replica_evidence(transaction.state(), name, &before, &after, candidates);
    if !observed.is_empty() {
        evidence = format!("{observed}; {evidence}");
    }
    let decision = Decision { subject: name, action: &action, cause, evidence: &evidence, is_routine: is_deleted };
    DECISIONS.record(context, transaction, decision);
    result
}

/// The facts on which an election rests.
fn replica_evidence(
    state: &State,
    name: &str,
    before: &ReplicaSet,
    after: &ReplicaSet,
    candidates: &[Candidate],
) -> String {
    let alive = after.replicas.keys().filter(|id| tables::replica_lease(state, name, **id).is_some());
    let former = before.master.map_or_else(|| "none".to_owned(), |id| id.to_string());
    let mut facts = vec![format!("former master {former}; in sync {}; alive {}", list(&before.in_sync), list(alive))];
    if let Some(heard) = candidates.iter().find(|heard| heard.set == name && Some(heard.id) == after.master) {
        facts.push(format!("replica {} has offset {} in epoch {}", heard.id, heard.max_offset, heard.epoch));
    }
    facts.join("; ")
}

/// The reason for which a broker leaves the routes.
#[derive(Clone, Copy)]
pub(super) enum RemovalCause<'a> {
    Unregistered,
    /// It registered as the master, but a master with a newer epoch is in the route.
    Superseded,
    Expired,
    Down {
        cause: &'a str,
        evidence: &'a str,
    },
}

/// Records that brokers leave the routes, by set and ID. Their rows still exist.
pub(super) fn record_removals(
    context: &Context,
    transaction: &mut Transaction<'_>,
    brokers: &[(String, u64)],
    removal: RemovalCause<'_>,
) {
    for (set, id) in brokers {
        let state = transaction.state();
        let Some(row) = state.get(tables::BROKERS, &tables::key(set, &id.to_be_bytes())) else { continue };
        let broker: tables::Broker = tables::decode(row.value());

        let timeout = || format!("timeout {} ms; ", ttl_milliseconds(state, row.lease()));
        let (cause, observed) = match removal {
            RemovalCause::Unregistered => ("the broker unregistered", String::new()),
            RemovalCause::Superseded => ("the route has a master with a newer epoch", String::new()),
            RemovalCause::Expired if broker.is_suspected => {
                ("no member had a connection of the broker, and it did not answer", timeout())
            }
            RemovalCause::Expired => ("no registration or heartbeat within the timeout", timeout()),
            RemovalCause::Down { cause, evidence: "" } => (cause, String::new()),
            RemovalCause::Down { cause, evidence } => (cause, format!("{evidence}; ")),
        };
        let others = tables::count_of_set(state, tables::BROKERS, set) - 1;
        let evidence = format!("{observed}broker ID {}; other brokers in the route {others}", id.cast_signed());

        let subject = broker_subject(&broker.address);
        let action = left_routes(set);
        let is_routine = matches!(removal, RemovalCause::Unregistered);
        let decision = Decision { subject: &subject, action: &action, cause, evidence: &evidence, is_routine };
        DECISIONS.record(context, transaction, decision);
    }
}

/// Records the end of a replica's heartbeats, if the lease is that of a replica. The lease still exists.
pub(super) fn record_silent_replica(context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
    for (set, id) in tables::attached(transaction.state(), lease, tables::ALIVE) {
        let state = transaction.state();
        let Some((_, address)) = tables::live_replica(state, &set, id) else { continue };
        let subject = broker_subject(address);
        let action = format!("counts as dead for replica {id} of set {set}");
        let evidence = format!("timeout {} ms", ttl_milliseconds(state, lease));
        let cause = "no heartbeat within the timeout";
        let decision = Decision { subject: &subject, action: &action, cause, evidence: &evidence, is_routine: false };
        DECISIONS.record(context, transaction, decision);
    }
}

fn ttl_milliseconds(state: &State, lease: LeaseId) -> u64 {
    state.lease(lease).map_or(0, |lease| lease.ttl_milliseconds)
}
