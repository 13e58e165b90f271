//! Errors of a [`super::Browser`]: a kind for the console, and the protocol's own sentence for the user.

use std::fmt::Display;

use node::{Failure, Reason};

use super::Collection;
use crate::view::value::cut;

/// The result of a call of a [`super::Browser`].
pub type BrowseResult<T> = Result<T, BrowseError>;

/// A refusal or a failure. Nothing has changed, unless the kind is [`BrowseErrorKind::OutcomeUnknown`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BrowseError {
    /// Its kind.
    pub kind: BrowseErrorKind,
    /// The protocol's sentence, in English. It may hold users' text.
    pub message: String,
}

/// The kinds of [`BrowseError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrowseErrorKind {
    /// The caller has no login, the login has expired, or the password is wrong.
    LoginNeeded,
    /// The caller lacks a permission.
    NotAllowed,
    /// The collection, the item or the action does not exist.
    NotFound,
    /// The item or the folder has changed since the caller read it.
    Conflict,
    /// The history no longer has the version.
    Compacted,
    /// The request is beyond a limit of size, or the quota is used up.
    TooLarge,
    /// The protocol does not accept the name, the value or the operation.
    Invalid,
    /// The member knows no leader.
    NoLeader,
    /// The member cannot take the request now, for another reason.
    Unavailable,
    /// The change may or may not be applied.
    OutcomeUnknown,
}

impl BrowseError {
    /// An error with this sentence, which is cut at 1 KiB.
    pub fn new(kind: BrowseErrorKind, message: impl Display) -> BrowseError {
        BrowseError { kind, message: cut(&message.to_string()) }
    }

    /// "`what` not found", where `what` is a word such as "collection" or "key".
    #[must_use]
    pub fn not_found(what: &str) -> BrowseError {
        BrowseError::new(BrowseErrorKind::NotFound, format_args!("{what} not found"))
    }

    /// The refusal of an operation that the protocol or the collection does not have.
    #[must_use]
    pub fn unsupported(operation: &str) -> BrowseError {
        BrowseError::new(BrowseErrorKind::Invalid, format_args!("{operation} is not supported here"))
    }

    /// The same for a collection that a client has named, which may be none of `collections`.
    #[must_use]
    pub fn unsupported_in(collections: &[Collection], collection: &str, operation: &str) -> BrowseError {
        let is_known = collections.iter().any(|known| known.name == collection);
        if is_known { BrowseError::unsupported(operation) } else { BrowseError::not_found("collection") }
    }
}

impl From<Failure> for BrowseError {
    fn from(failure: Failure) -> BrowseError {
        let kind = match &failure {
            Failure::Unknown(_) => BrowseErrorKind::OutcomeUnknown,
            Failure::NotApplied(Reason::NoLeader | Reason::LeaderLost) => BrowseErrorKind::NoLeader,
            Failure::NotApplied(Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } | Reason::OverQuota { .. }) => {
                BrowseErrorKind::TooLarge
            }
            Failure::NotApplied(_) => BrowseErrorKind::Unavailable,
        };
        BrowseError::new(kind, failure)
    }
}
