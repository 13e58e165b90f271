//! Random secrets. Tables and comparisons use their digests, so the time of a lookup tells nothing about a secret.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::SHA256;
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};

/// The SHA-256 of a secret.
pub(super) type Digest = [u8; 32];

/// 192 random bits, as text for a URL or a cookie.
pub(super) fn generate() -> String {
    let mut bytes = [0; 24];
    SystemRandom::new().fill(&mut bytes).expect("the system gives random numbers");
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) fn digest(secret: &[u8]) -> Digest {
    ring::digest::digest(&SHA256, secret).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Twelve characters that stand for any text in the name of a cookie.
pub(super) fn short_name(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(&digest(text.as_bytes())[..9])
}

/// A secret for one name, which nobody can make without `key`.
pub(super) fn derive(key: &str, name: &str) -> String {
    URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), name.as_bytes()))
}
