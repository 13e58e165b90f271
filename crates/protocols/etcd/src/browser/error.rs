//! Translation of etcd's refusals into the errors of a browser. The sentence stays the one that a client gets.

use frontend::view::browser::{BrowseError, BrowseErrorKind as Kind};
use tonic::Status;

use crate::error::{LIMIT, Refusal};

impl From<Refusal> for BrowseError {
    fn from(refusal: Refusal) -> BrowseError {
        match refusal {
            // etcd's own text, "user name is empty", does not say what to do.
            Refusal::UserEmpty => BrowseError::new(Kind::LoginNeeded, "etcd's authentication is enabled: log in"),
            _ => BrowseError::new(kind_of(refusal), refusal),
        }
    }
}

/// The error of a change, with the limit that it has met.
pub(super) fn of_change(status: &Status) -> BrowseError {
    let error = Refusal::from_text(status.message())
        .map_or_else(|| BrowseError::new(Kind::Unavailable, status.message()), BrowseError::from);
    match status.metadata().get(LIMIT).and_then(|limit| limit.to_str().ok()) {
        Some(limit) => BrowseError::new(error.kind, format_args!("{error} ({limit})")),
        None => error,
    }
}

/// The same for a request that changes nothing, so its outcome is known.
pub(super) fn of_read(status: &Status) -> BrowseError {
    let error = of_change(status);
    if error.kind == Kind::OutcomeUnknown { BrowseError { kind: Kind::Unavailable, ..error } } else { error }
}

fn kind_of(refusal: Refusal) -> Kind {
    use Refusal::*;
    match refusal {
        UserEmpty | InvalidAuthToken | AuthOldRevision | AuthFailed | NoPasswordUser => Kind::LoginNeeded,
        PermissionDenied => Kind::NotAllowed,
        KeyNotFound | LeaseNotFound | UserNotFound | RoleNotFound | FutureRevision => Kind::NotFound,
        RoleNotGranted | PermissionNotGranted => Kind::NotFound,
        UserExists | RoleExists => Kind::Conflict,
        Compacted => Kind::Compacted,
        RequestTooLarge | RowNeedsUpgrade | NoSpace | TooManyKeys | TooManyDeletions | AnswerTooLarge => Kind::TooLarge,
        EmptyKey | AuthNotEnabled | VerifyOnly | InvalidAuthManagement => Kind::Invalid,
        NoLeader | LeaderChanged => Kind::NoLeader,
        // A member that stops may have forwarded the request.
        TimedOut | TimedOutLeaderFailed | Stopped => Kind::OutcomeUnknown,
        _ => Kind::Unavailable,
    }
}

#[cfg(test)]
mod tests {
    use node::{Failure, Reason};

    use super::*;
    use crate::error::status_of;

    #[test]
    fn an_unknown_outcome_stays_unknown_and_a_limit_is_named() {
        for reason in [Reason::LeaderLost, Reason::Stopping, Reason::TimedOut { milliseconds: 7 }] {
            let status = status_of(&Failure::Unknown(reason));
            assert_eq!((of_change(&status).kind, of_read(&status).kind), (Kind::OutcomeUnknown, Kind::Unavailable));
        }
        assert_eq!(of_change(&status_of(&Failure::NotApplied(Reason::NoLeader))).kind, Kind::NoLeader);
        let large = of_change(&status_of(&Failure::NotApplied(Reason::TooLarge { bytes: 9, limit: 8 })));
        assert_eq!(large.kind, Kind::TooLarge);
        assert_eq!(large.message, "etcdserver: request is too large (limits.request_bytes = 8)");
    }
}
