//! The interface through which the leader calls a protocol to decide requests and to expire leases.

use bytes::Bytes;
use state::{LeaseId, State, TableId, TableSpec, Transaction};

use crate::NodeId;

/// Names a protocol in forwarded requests and as the owner of leases. Stored in the log: never reuse one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProtocolId(pub u8);

/// The inputs that the leader chooses for one request, so that the protocol's code is deterministic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    /// Fresh for each request, from the member's seeded source: for ids and passwords.
    pub random: u64,
    /// The member whose client sent the request.
    pub origin: NodeId,
    /// The leader's term.
    pub term: u64,
    /// Set in [`Protocol::expire`], unless the call continues an expiry that takes several steps.
    pub expiry: Option<Expiry>,
}

/// The leader's knowledge of an expired lease. Protocols may record it for operators, but no decision may depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The time since the leader's election, without its pauses.
    pub led_milliseconds: u64,
    /// Whether a renewal of the lease reached the leader in its term.
    pub is_renewed: bool,
}

/// How the holders of a protocol's leases renew them. It decides the time that a new leader gives a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRenewal {
    /// Only by a new grant, so the log has every renewal.
    Logged,
    /// Also by a keep-alive that the leader answers.
    Confirmed,
    /// Also by a *touch*: a keepalive that the client's member acknowledges. A leader change can lose it.
    Unconfirmed,
}

/// The result of one [`Protocol::step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The request is decided, and this is the encoded reply.
    Done(Bytes),
    /// The writes of this step go into the log. The leader calls again with this cursor, which is not empty.
    More(Bytes),
}

/// A protocol's decisions. The leader calls for one request at a time.
///
/// A call that costs far more than its budget is interrupted, and repeated on another thread. A call that panics fails
/// its request. In both cases the call's writes are discarded, so implementations keep no state outside the tables.
///
/// Implementations do no input or output, read no clock and no random source of their own, and answer the
/// same way on every member and in every version of the program that can lead the same ensemble.
pub trait Protocol: Send + Sync {
    /// The protocol's number, also the owner of its leases.
    fn id(&self) -> ProtocolId;

    /// The protocol's tables.
    fn tables(&self) -> &'static [TableSpec];

    /// Decides one request against the working state and returns the encoded reply.
    ///
    /// A refusal writes nothing. `request` may be garbage only if the protocol's own front end sent garbage;
    /// even then the answer is an encoded refusal, never a panic.
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes;

    /// Decides a request that need not be atomic, up to [`Transaction::is_spent`]. The leader calls this and not
    /// `prepare`; the first cursor is empty. Other requests are decided between the steps, but no later one of the same
    /// stream.
    ///
    /// The cursor lives in the leader's memory. If the leader changes, the steps so far stay and the outcome is
    /// unknown.
    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], _cursor: &[u8]) -> Step {
        Step::Done(self.prepare(context, transaction, request))
    }

    /// Whether a request is a small keepalive or heartbeat. Such a request overtakes all others, except those of its
    /// own stream.
    fn is_urgent(&self, _request: &[u8]) -> bool {
        false
    }

    /// Whether the protocol writes the tables of other protocols. Such decisions bound their own work, and never run
    /// concurrently with another decision.
    fn writes_other_tables(&self) -> bool {
        false
    }

    /// Whether a request is exempt from the quota, because clients need it before they can delete data. Opening a
    /// session is an example. The added data must be small and expire by itself. The leader calls this only after it
    /// has prepared the request.
    fn is_essential(&self, _request: &[u8]) -> bool {
        false
    }

    /// The tables of a cache that clients must fill before they can delete, such as that of scripts. They may hold 256
    /// KiB beyond a full quota.
    fn cache_tables(&self) -> &'static [TableId] {
        &[]
    }

    /// The tables in which it keeps old versions of its items. They give way to the live data of all protocols.
    fn old_version_tables(&self) -> &'static [TableSpec] {
        &[]
    }

    /// Deletes old versions, until their tables have at most `kept_bytes` or [`Transaction::is_spent`]. Within
    /// `floor_bytes`, the most valuable ones go last. It claims no revision, and never panics.
    fn drop_old_versions(&self, _transaction: &mut Transaction<'_>, _kept_bytes: u64, _floor_bytes: u64) {}

    /// Whether its clients read or watch from old revisions. Otherwise it keeps only
    /// [`Limits::short_history_bytes`](crate::Limits::short_history_bytes) of history.
    fn serves_old_revisions(&self) -> bool {
        false
    }

    /// How its leases are renewed. The default is safe for every protocol, and lets a new leader add the most time.
    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Unconfirmed
    }

    /// The Unix time in milliseconds at which a lease is meant to end, if its client named such a time. A new leader then
    /// adds no time for an outage, but still gives the grace.
    fn fixed_end(&self, _state: &State, _lease: LeaseId) -> Option<u64> {
        None
    }

    /// Notes that the state's revision is the first of a restored ensemble. Each founder calls it on its own copy, and
    /// only if the revision jumped by less than [`EVIDENT_JUMP`](crate::restored::EVIDENT_JUMP). It claims no revision.
    fn note_restore(&self, _transaction: &mut Transaction<'_>) {}

    /// Deletes the rows of an expired lease of this protocol, and revokes the lease. If the lease has too many rows,
    /// the call deletes some and grants the lease again with a TTL of zero. The leader then calls again soon.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId);
}
