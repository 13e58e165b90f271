//! A protocol for simulation only: registers with put, get, compare-and-set and delete, leases, and atomic *exchanges*
//! of several registers. It uses the member as a real protocol does, and is simple enough for a second implementation
//! in `check::model`.
//!
//! Each request that changes the state also writes a *receipt*: a row with the request's ID. So the committed log shows
//! which requests were applied, how often and in which order. Each change has its own revision.

mod protocol;
mod wire;

pub use protocol::{EXPIRIES, RECEIPTS, Registers};

/// A register's number.
pub type Register = u16;

/// A request's number, unique in a simulation.
pub type RequestId = u64;

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The request's number.
    pub id: RequestId,
    /// The client's number.
    pub client: u32,
    /// The requested operation.
    pub action: Action,
}

/// An operation on registers or leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Set a register, and attach it to a lease (0: to none).
    Put {
        /// The register to set.
        register: Register,
        /// The new value.
        value: u64,
        /// The lease.
        lease: i64,
        /// The number of filler bytes, which make the request large.
        padding: u32,
    },
    /// Read a register at the leader.
    Get {
        /// The register to read.
        register: Register,
    },
    /// Set a register if it has the expected value.
    CompareAndSet {
        /// The register to set.
        register: Register,
        /// The expected value. `None` means that the register must not exist.
        expected: Option<u64>,
        /// The new value.
        value: u64,
    },
    /// Delete a register. Refused if the register does not exist.
    Delete {
        /// The register to delete.
        register: Register,
    },
    /// Set or delete several registers atomically, if all compares succeed.
    Exchange {
        /// The expected values.
        expected: Vec<(Register, Option<u64>)>,
        /// The new values. `None` deletes the register.
        wanted: Vec<(Register, Option<u64>)>,
    },
    /// Grant a lease. Refused if the lease exists.
    Grant {
        /// The lease's ID.
        lease: i64,
        /// The lease's TTL.
        ttl_milliseconds: u64,
    },
    /// Revoke a lease and delete its registers. Refused if the lease does not exist.
    Revoke {
        /// The lease's ID.
        lease: i64,
    },
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The revision that the request created or, if it changed nothing, read.
    pub revision: u64,
    /// The result.
    pub answer: Answer,
}

/// The result of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The change was applied.
    Done,
    /// Nothing changed: a compare failed, the register or lease is missing, or the lease already exists.
    Refused,
    /// The value that a read found.
    Holds(Option<u64>),
    /// The request could not be decoded.
    Unreadable,
}
