//! The digest scheme: a client sends `user:password`, lists hold `user:` and the hash of both. SHA-1 is what the
//! protocol prescribes; it serves as nothing else here.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::DIGEST;
use crate::wire::Identity;

/// The identity that credentials prove.
pub(crate) fn digest_identity(credentials: &[u8]) -> Identity {
    let credentials_text = String::from_utf8_lossy(credentials);
    let user = credentials_text.split(':').next().unwrap_or_default();
    let hash = STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, credentials));
    Identity { scheme: DIGEST.to_owned(), id: format!("{user}:{hash}") }
}

/// Whether a list may hold this id: two parts with a colon between them. Empty parts at the end do not count, as
/// where Java splits strings.
pub(crate) fn is_valid_id(id: &str) -> bool {
    id.trim_end_matches(':').split(':').count() == 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_that_the_real_server_gives() {
        assert_eq!(digest_identity(b"user:pass").id, "user:smGaoVKd/cQkjm7b88GyorAUz20=");
        assert_eq!(digest_identity(b"super:admin").id, "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=");
    }

    #[test]
    fn ids_have_two_parts() {
        for good in ["user:hash", ":hash", "user:hash:"] {
            assert!(is_valid_id(good), "{good}");
        }
        for bad in ["", "user", "user:", "a:b:c", "a::b", ":"] {
            assert!(!is_valid_id(bad), "{bad}");
        }
    }
}
