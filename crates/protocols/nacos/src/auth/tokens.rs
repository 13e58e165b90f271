//! Access tokens: JSON Web Tokens, signed with HS256 by the key of their user, or by the key of Nacos's servers. Uses no table or clock.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// `{"alg":"HS256"}`, the header of the members' tokens.
const HEADER: &str = "eyJhbGciOiJIUzI1NiJ9.";
/// From 2.2.1 on, Nacos takes HS384 or HS512 for a long key. A token with any other header is refused.
static ALGORITHMS: [(&str, hmac::Algorithm); 3] = [
    (HEADER, hmac::HMAC_SHA256),
    ("eyJhbGciOiJIUzM4NCJ9.", hmac::HMAC_SHA384),
    ("eyJhbGciOiJIUzUxMiJ9.", hmac::HMAC_SHA512),
];
/// No token of a valid user name is longer.
const TOKEN_BYTES_MAX: usize = 1024;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Claims {
    #[serde(rename = "sub")]
    pub(super) user: String,
    /// Since 1970.
    #[serde(rename = "exp")]
    pub(super) expiry_seconds: u64,
    /// The revision at the login. A member that is behind it may not have the key yet. `None` in a token of a Nacos server.
    #[serde(rename = "rev")]
    pub(super) revision: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct Payload {
    #[serde(flatten)]
    claims: Claims,
    /// The signature by the user's key, if the key of Nacos's servers signs the token. Nacos ignores it.
    #[serde(rename = "own", skip_serializing_if = "Option::is_none")]
    own_signature: Option<String>,
}

/// A token whose signature is not checked yet.
pub(super) struct Token<'a> {
    pub(super) claims: Claims,
    algorithm: hmac::Algorithm,
    signed: &'a str,
    signature: Vec<u8>,
    own_signature: Option<Vec<u8>>,
}

/// With `previous_key`, Nacos's servers accept the token too. It also has a signature by `key`, so it outlasts the previous key.
pub(super) fn issue(claims: &Claims, key: &[u8], previous_key: Option<&[u8]>) -> String {
    let sign = |signed: &str, key| {
        URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes()))
    };
    let own_signature = previous_key.map(|_| sign(&encode(claims), key));
    let signed = encode(&Payload { claims: claims.clone(), own_signature });
    format!("{signed}.{}", sign(&signed, previous_key.unwrap_or(key)))
}

fn encode(payload: &impl Serialize) -> String {
    format!("{HEADER}{}", URL_SAFE_NO_PAD.encode(serde_json::to_vec(payload).expect("text and numbers are JSON")))
}

impl<'a> Token<'a> {
    pub(super) fn read(text: &'a str) -> Option<Token<'a>> {
        if text.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (signed, signature) = text.rsplit_once('.')?;
        let (payload, algorithm) =
            ALGORITHMS.iter().find_map(|(header, algorithm)| Some((signed.strip_prefix(header)?, *algorithm)))?;
        let Payload { claims, own_signature } = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
        let own_signature = own_signature.map(|text| URL_SAFE_NO_PAD.decode(text)).transpose().ok()?;
        Some(Token { claims, algorithm, signed, signature: URL_SAFE_NO_PAD.decode(signature).ok()?, own_signature })
    }

    /// Whether a member has issued it with this key of a user.
    pub(super) fn is_issued_with(&self, key: &[u8]) -> bool {
        let Some(signature) = &self.own_signature else { return self.is_signed_by(key) };
        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), encode(&self.claims).as_bytes(), signature).is_ok()
    }

    pub(super) fn is_signed_by(&self, key: &[u8]) -> bool {
        hmac::verify(&hmac::Key::new(self.algorithm, key), self.signed.as_bytes(), &self.signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token_of(user: &str) -> String {
        issue(&Claims { user: user.to_owned(), expiry_seconds: 7, revision: Some(1) }, b"key", None)
    }

    #[test]
    fn a_token_fits_only_its_key_and_its_claims() {
        let own = token_of("app");
        let other = token_of("nacos");
        let token = Token::read(&own).unwrap();
        assert_eq!((token.claims.user.as_str(), token.claims.expiry_seconds), ("app", 7));
        assert!(token.is_signed_by(b"key") && !token.is_signed_by(b"other"));
        let claims = other.rsplit_once('.').unwrap().0;
        let signature = own.rsplit_once('.').unwrap().1;
        for changed in [format!("{claims}.{signature}"), format!("{claims}.")] {
            assert!(!Token::read(&changed).unwrap().is_signed_by(b"key"));
        }
    }

    #[test]
    fn a_token_for_both_sides_fits_the_key_of_its_user_also_with_the_longest_name() {
        let claims = Claims { user: "😀".repeat(50), expiry_seconds: u64::MAX, revision: Some(u64::MAX) };
        let text = issue(&claims, b"key", Some(b"previous"));
        let token = Token::read(&text).unwrap();
        assert!(token.is_issued_with(b"key") && token.is_signed_by(b"previous") && !token.is_issued_with(b"previous"));
    }

    #[test]
    fn malformed_tokens_and_other_algorithms_are_refused() {
        let unsigned = token_of("app").replace(HEADER, &format!("{}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#)));
        for text in ["", "..", HEADER, "密码", &unsigned, &token_of(&"x".repeat(TOKEN_BYTES_MAX))] {
            assert!(Token::read(text).is_none(), "{text}");
        }
    }
}
