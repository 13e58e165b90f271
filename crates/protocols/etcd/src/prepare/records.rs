//! Records of the decisions that `conclave why` explains: the end of a lease, and alarms. No decision depends on them.

use std::net::SocketAddr;

use frontend::Decision;
use node::Context;
use state::{LeaseId, Transaction};

use crate::auth::Caller;
use crate::command::client_address;
use crate::explain::{alarm_subject, describe_keys, lease_subject};
use crate::tables::{DECISIONS, lease};
use crate::wire::etcdserverpb::AlarmMember;

/// The client behind a request.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub(super) context: &'a Context,
    pub(super) caller: &'a Caller,
    /// The request as it was forwarded.
    pub(super) encoded: &'a [u8],
}

impl Requester<'_> {
    fn describe(self) -> String {
        let address: Option<SocketAddr> = client_address(self.encoded);
        let client = address.map_or_else(|| "a client".to_owned(), |address| format!("client {address}"));
        let user = if self.caller.is_anonymous() { String::new() } else { format!(" as user {:?}", self.caller.user) };
        format!("requested by {client} through member {}{user}", node::id_of(self.context.origin))
    }
}

/// Records the expiry of a lease that still has its keys. A lease that is ending already has its record.
pub(super) fn expired(context: &Context, transaction: &mut Transaction<'_>, id: LeaseId) {
    let Some(evidence) = describe_lease(transaction, id) else { return };
    let subject = &lease_subject(id);
    let cause = "no keep-alive reached the leader within the TTL";
    // Leases without keys expire in masses, and must not evict the record of a lock.
    let is_routine = transaction.state().lease_row_count(id) == 0;
    DECISIONS.record(
        context,
        transaction,
        Decision { subject, action: "expired", cause, evidence: &evidence, is_routine },
    );
}

/// Records the revocation of a lease that still has its keys.
pub(super) fn revoked(requester: Requester<'_>, transaction: &mut Transaction<'_>, id: LeaseId) {
    let Some(lease) = describe_lease(transaction, id) else { return };
    let subject = &lease_subject(id);
    let evidence = &format!("{}; {lease}", requester.describe());
    let decision =
        Decision { subject, action: "revoked", cause: "a client called LeaseRevoke", evidence, is_routine: true };
    DECISIONS.record(requester.context, transaction, decision);
}

/// Records that an alarm was activated or disarmed.
pub(super) fn alarm(requester: Requester<'_>, transaction: &mut Transaction<'_>, alarm: AlarmMember, is_active: bool) {
    let evidence = &format!("{}; the alarm names member ID {:x}", requester.describe(), alarm.member_id);
    let subject = &alarm_subject(alarm.alarm());
    let action = if is_active { "activated" } else { "disarmed" };
    let decision = Decision { subject, action, cause: "a client called Alarm", evidence, is_routine: false };
    DECISIONS.record(requester.context, transaction, decision);
}

fn describe_lease(transaction: &Transaction<'_>, id: LeaseId) -> Option<String> {
    let state = transaction.state();
    Some(format!("TTL {} s, deleted with {}", lease(state, id.0)?.ttl_milliseconds / 1000, describe_keys(state, id)))
}
