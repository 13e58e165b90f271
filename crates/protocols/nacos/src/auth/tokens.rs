//! Access tokens: JSON Web Tokens, signed with HS256 by the key of their user. Knows no table or clock.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// `{"alg":"HS256"}`. A token with another header is refused, so a client cannot choose the algorithm.
const HEADER: &str = "eyJhbGciOiJIUzI1NiJ9.";
/// No token of a valid user name is longer.
const TOKEN_BYTES_MAX: usize = 1024;

#[derive(Serialize, Deserialize)]
pub(super) struct Claims {
    #[serde(rename = "sub")]
    pub(super) user: String,
    /// Since 1970.
    #[serde(rename = "exp")]
    pub(super) expiry_seconds: u64,
    /// The revision at the login. A member that is behind it may not have the key yet.
    #[serde(rename = "rev")]
    pub(super) revision: u64,
}

/// A token whose signature is not checked yet.
pub(super) struct Token<'a> {
    pub(super) claims: Claims,
    signed: &'a str,
    signature: Vec<u8>,
}

pub(super) fn issue(claims: &Claims, key: &[u8]) -> String {
    let claims = serde_json::to_vec(claims).expect("text and numbers are JSON");
    let signed = format!("{HEADER}{}", URL_SAFE_NO_PAD.encode(claims));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

impl<'a> Token<'a> {
    pub(super) fn read(text: &'a str) -> Option<Token<'a>> {
        if text.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (signed, signature) = text.rsplit_once('.')?;
        let claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(signed.strip_prefix(HEADER)?).ok()?).ok()?;
        Some(Token { claims, signed, signature: URL_SAFE_NO_PAD.decode(signature).ok()? })
    }

    pub(super) fn is_signed_by(&self, key: &[u8]) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::verify(&key, self.signed.as_bytes(), &self.signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token_of(user: &str) -> String {
        issue(&Claims { user: user.to_owned(), expiry_seconds: 7, revision: 1 }, b"key")
    }

    #[test]
    fn a_token_fits_only_its_key_and_its_claims() {
        let (own, other) = (token_of("app"), token_of("nacos"));
        let token = Token::read(&own).unwrap();
        assert_eq!((token.claims.user.as_str(), token.claims.expiry_seconds), ("app", 7));
        assert!(token.is_signed_by(b"key") && !token.is_signed_by(b"other"));
        let (claims, signature) = (other.rsplit_once('.').unwrap().0, own.rsplit_once('.').unwrap().1);
        for changed in [format!("{claims}.{signature}"), format!("{claims}.")] {
            assert!(!Token::read(&changed).unwrap().is_signed_by(b"key"));
        }
    }

    #[test]
    fn malformed_tokens_and_other_algorithms_are_refused() {
        let unsigned = token_of("app").replace(HEADER, &format!("{}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#)));
        for text in ["", "..", HEADER, "密码", &unsigned, &token_of(&"x".repeat(TOKEN_BYTES_MAX))] {
            assert!(Token::read(text).is_none(), "{text}");
        }
    }
}
