//! Authentication tokens: creates them, and verifies them.
//!
//! A *simple* token needs no table: it names the user, his generation and the time, sealed with the ensemble's secret,
//! which is a row. So every member can read the tokens of every other, no log-in writes to the log, and thousands of
//! clients that log in at once cost only their passwords. It lives as long as it is used: see [`LastUses`].
//!
//! A *signed* token (`jwt`) is valid until its own expiry and says at which authentication revision it was made.
//!
//! Time is handed in.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use plumbing::duration::go_milliseconds;
use prost::Message;
use ring::hmac;

use super::accounts::{Settings, StoredUser};
use super::jwt::{Claims, Jwt};
use super::last_uses::{Digest, LastUses};
use super::permit::Caller;

/// Life of a signed token for which the setting names none.
const SIGNED_TTL: Duration = Duration::from_secs(300);

/// How tokens are made, as the setting says: `simple`, or `jwt,sign-method=…,priv-key=…,pub-key=…,ttl=…`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TokenKind {
    /// Sealed with a secret of the ensemble's own, prolonged by use.
    #[default]
    Simple,
    /// Signed with the keys in these files.
    Signed {
        /// The method's name in the header of the token.
        method: String,
        /// The file with the public key.
        public_key: Option<String>,
        /// The file with the private key, or the shared secret.
        private_key: Option<String>,
        /// How long a token is valid.
        ttl: Duration,
    },
}

/// A setting for tokens that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid token type {setting:?}: {problem}")]
pub struct TokenError {
    setting: String,
    problem: String,
}

impl TokenKind {
    /// Reads the setting as etcd's `--auth-token` spells it.
    ///
    /// # Errors
    /// [`TokenError`] with what is wrong.
    pub fn parse(setting: &str) -> Result<TokenKind, TokenError> {
        let refuse = |problem: String| TokenError { setting: setting.to_owned(), problem };
        let mut parts = setting.split(',');
        let kind = parts.next().unwrap_or_default();
        let mut values = BTreeMap::new();
        for part in parts {
            let (name, value) = part.split_once('=').ok_or_else(|| refuse(format!("{part:?} is not name=value")))?;
            if values.insert(name, value).is_some() {
                return Err(refuse(format!("duplicate {name}")));
            }
        }

        match kind {
            "simple" => Ok(TokenKind::Simple),
            "jwt" => {
                let method = values.get("sign-method").ok_or_else(|| refuse("sign-method is missing".to_owned()))?;
                let ttl = match values.get("ttl") {
                    Some(text) => go_milliseconds(text)
                        .filter(|milliseconds| *milliseconds > 0)
                        .map(Duration::from_millis)
                        .ok_or_else(|| refuse(format!("invalid ttl {text:?}: use a duration like 90s, 5m or 1h30m")))?,
                    None => SIGNED_TTL,
                };
                let path = |name| values.get(name).map(|path: &&str| (*path).to_owned());
                Ok(TokenKind::Signed {
                    method: (*method).to_owned(),
                    public_key: path("pub-key"),
                    private_key: path("priv-key"),
                    ttl,
                })
            }
            _ => Err(refuse("unknown type, use simple or jwt".to_owned())),
        }
    }
}

/// Makes tokens and reads them.
pub(crate) struct Tokens {
    kind: Kind,
}

enum Kind {
    Simple(Arc<LastUses>),
    Signed(Box<Jwt>),
}

/// What a simple token says.
#[derive(Clone, PartialEq, Message)]
struct SimpleClaims {
    #[prost(string, tag = "1")]
    user: String,
    #[prost(uint64, tag = "2")]
    generation: u64,
    #[prost(uint64, tag = "3")]
    made_seconds: u64,
    /// Makes two tokens of one second differ.
    #[prost(fixed64, tag = "4")]
    salt: u64,
}

impl Tokens {
    /// Tokens of this kind. `ttl` is the life of simple tokens.
    ///
    /// # Errors
    /// A file with a key cannot be read, or does not hold one.
    pub(crate) fn new(setting: &TokenKind, ttl: Duration) -> Result<Tokens, TokenError> {
        let TokenKind::Signed { method, public_key, private_key, ttl: signed_ttl } = setting else {
            let ttl_seconds = ttl.as_secs().max(1);
            return Ok(Tokens { kind: Kind::Simple(Arc::new(LastUses::new(ttl_seconds))) });
        };
        let refuse = |problem: String| TokenError { setting: format!("jwt with {method}"), problem };
        let read = |path: &Option<String>| {
            let read = |path: &String| {
                std::fs::read(Path::new(path)).map_err(|error| refuse(format!("cannot read {path}: {error}")))
            };
            path.as_ref().map(read).transpose()
        };
        let public = read(public_key)?;
        let private = read(private_key)?;
        let jwt = Jwt::new(method, public.as_deref(), private.as_deref(), signed_ttl.as_secs()).map_err(refuse)?;
        Ok(Tokens { kind: Kind::Signed(Box::new(jwt)) })
    }

    /// `None` for signed tokens, which no use extends.
    pub(crate) fn last_uses(&self) -> Option<&Arc<LastUses>> {
        match &self.kind {
            Kind::Simple(uses) => Some(uses),
            Kind::Signed(_) => None,
        }
    }

    /// A token for a user whose password was right; `None` if tokens can only be read here.
    pub(crate) fn make(
        &self,
        settings: &Settings,
        name: &str,
        user: &StoredUser,
        now_seconds: u64,
        salt: u64,
    ) -> Option<String> {
        match &self.kind {
            Kind::Simple(_) => {
                let sealed = SimpleClaims {
                    user: name.to_owned(),
                    generation: user.generation,
                    made_seconds: now_seconds,
                    salt,
                };
                let body = sealed.encode_to_vec();
                let seal = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &settings.secret), &body);
                Some(format!("{}.{}", URL_SAFE_NO_PAD.encode(&body), URL_SAFE_NO_PAD.encode(seal)))
            }
            Kind::Signed(jwt) => jwt.sign(&Claims { user: name.to_owned(), revision: settings.revision }, now_seconds),
        }
    }

    /// Who shows this token; `None` if it is not valid, or not any more. Whether the user still exists and his password
    /// still is the same is looked up where his request is answered.
    pub(crate) fn read(&self, settings: &Settings, token: &str, now_seconds: u64) -> Option<Caller> {
        match &self.kind {
            Kind::Simple(uses) => {
                let (body, seal) = token.split_once('.')?;
                let body = URL_SAFE_NO_PAD.decode(body).ok()?;
                let seal = URL_SAFE_NO_PAD.decode(seal).ok()?;
                hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, &settings.secret), &body, &seal).ok()?;
                let sealed = SimpleClaims::decode(body.as_slice()).ok()?;
                let digest = Digest::from_be_bytes(*seal.first_chunk()?);
                let is_valid = uses.extend(digest, sealed.made_seconds, now_seconds);
                is_valid.then_some(Caller { user: sealed.user, generation: sealed.generation, revision: 0 })
            }
            Kind::Signed(jwt) => {
                let Claims { user, revision } = jwt.verify(token, now_seconds)?;
                Some(Caller { user, generation: 0, revision })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(secret: &[u8]) -> Settings {
        Settings { enabled: true, revision: 5, secret: secret.to_vec() }
    }

    #[test]
    fn a_simple_token_lives_as_long_as_it_is_used() {
        let tokens = Tokens::new(&TokenKind::Simple, Duration::from_secs(10)).unwrap();
        let user = StoredUser { generation: 4, ..StoredUser::default() };
        let token = tokens.make(&settings(b"one"), "alice", &user, 100, 1).unwrap();
        let expected = Some(Caller { user: "alice".to_owned(), generation: 4, revision: 0 });
        assert_eq!(tokens.read(&settings(b"one"), &token, 110), expected);
        assert_eq!(tokens.read(&settings(b"one"), &token, 120), expected, "it was used in time");
        assert_eq!(tokens.read(&settings(b"one"), &token, 131), None);
        let other = Tokens::new(&TokenKind::Simple, Duration::from_secs(10)).unwrap();
        assert_eq!(other.read(&settings(b"one"), &token, 105), expected, "any member can read it");
        assert_eq!(other.read(&settings(b"two"), &token, 105), None, "authentication was enabled anew since");
        for garbage in ["", ".", "a.b", &token[1..], &token[..token.len() - 1]] {
            assert_eq!(other.read(&settings(b"one"), garbage, 100), None);
        }
        assert_ne!(tokens.make(&settings(b"one"), "alice", &user, 100, 2).unwrap(), token);
    }

    #[test]
    fn the_setting_is_read_as_etcd_spells_it() {
        assert_eq!(TokenKind::parse("simple"), Ok(TokenKind::Simple));
        let signed = TokenKind::parse("jwt,pub-key=a.pub,priv-key=a.key,sign-method=RS256,ttl=1h30m").unwrap();
        let expected = TokenKind::Signed {
            method: "RS256".to_owned(),
            public_key: Some("a.pub".to_owned()),
            private_key: Some("a.key".to_owned()),
            ttl: Duration::from_secs(5400),
        };
        assert_eq!(signed, expected);
        assert_eq!(TokenKind::parse("jwt,pub-key=a.pub,priv-key=a.key,sign-method=RS256,ttl=1.5h"), Ok(expected));
        for (setting, problem) in [
            ("magic", "use simple or jwt"),
            ("jwt", "sign-method is missing"),
            ("jwt,sign-method", "not name=value"),
            ("jwt,ttl=1s,ttl=2s", "duplicate ttl"),
            ("jwt,sign-method=RS256,ttl=5", "use a duration like"),
            ("jwt,sign-method=RS256,ttl=0s", "use a duration like"),
        ] {
            let error = TokenKind::parse(setting).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
        }
        let missing = TokenKind::parse("jwt,sign-method=HS256,priv-key=/nowhere/key").unwrap();
        let error = Tokens::new(&missing, Duration::ZERO).err().unwrap().to_string();
        assert!(error.contains("/nowhere/key"), "{error}");
    }
}
