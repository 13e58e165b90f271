//! The frame's hashes and secrets, with etcd's errors.

use frontend::security::credentials::{self, HashError};
use tonic::Status;

use crate::error::{Refusal, limited};
use crate::serve::call;

/// The status of a request whose password was not hashed or checked.
pub(crate) fn refusal(error: HashError) -> Status {
    match error {
        HashError::Busy { waiting } => {
            call::note_limit("etcd.logins_waiting");
            limited(Refusal::TooManyRequests, "etcd.logins_waiting", waiting as u64)
        }
        HashError::NoThread(error) => {
            tracing::warn!(%error, "cannot start a thread");
            Refusal::TooManyRequests.into()
        }
        HashError::Failed => Refusal::Stopped.into(),
    }
}

/// Random bytes for the key and the salt of tokens.
pub(crate) fn secret() -> Result<[u8; 32], Refusal> {
    credentials::secret().ok_or(Refusal::Stopped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_names_its_limit() {
        let refused = refusal(HashError::Busy { waiting: 100 });
        assert_eq!(refused.message(), "etcdserver: too many requests");
        assert_eq!(refused.metadata().get("conclave-limit").unwrap(), "etcd.logins_waiting = 100");
    }
}
