//! Errors of a login, for the server's log. None shows a key.

use std::fmt;

use crate::Principal;

/// The way out of an unsupported encryption type.
pub(crate) const USE_AES: &str =
    "Give the service new keys at the KDC, as with: ktadd -e aes256-cts-hmac-sha1-96 PRINCIPAL";

/// A login that is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The client, if its ticket is genuine.
    pub client: Option<Principal>,
    /// The reason.
    pub cause: Cause,
}

/// The reason of a [`Refusal`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The named part cannot be decoded, or breaks a rule of the protocol.
    #[error("invalid Kerberos {0}")]
    Invalid(&'static str),
    /// A key has this encryption type.
    #[error("unsupported encryption type {}. {USE_AES}", EncryptionType(*.0))]
    Unsupported(i32),
    /// No key of the keytab opens the ticket.
    #[error("no key in the keytab decrypts the ticket for {service:?} (kvno {version}, {}). Compare with klist -ke", EncryptionType(*.encryption_type))]
    NoKey {
        /// The beginning of the service's name, as the client sent it.
        service: String,
        /// The version of the key; 0 if the ticket names none.
        version: u32,
        /// The number of the encryption type.
        encryption_type: i32,
    },
    /// The ticket ended this many seconds ago.
    #[error("the ticket expired {0} s ago. Renew it with kinit")]
    Expired(u64),
    /// The ticket is postdated.
    #[error("the ticket is not yet valid. Synchronize the clocks of the KDC and the server")]
    NotYetValid,
    /// The clocks of client and server differ.
    #[error(
        "clock skew too great: {seconds} s, the limit is {limit_seconds} s. Synchronize the clocks of the client and the server"
    )]
    ClockSkew {
        /// The difference.
        seconds: u64,
        /// The allowed difference.
        limit_seconds: u64,
    },
    /// The authenticator was used before, or is older than all that the cache remembers.
    #[error(
        "the request is a replay, or older than an entry that the replay cache has dropped. Check the clocks and the cache's size"
    )]
    Replay,
    /// The client's clock is ahead, and such clients have used up their part of the replay cache.
    #[error(
        "clients whose clocks are ahead fill half of the replay cache. Synchronize the clocks of the client and the server"
    )]
    TooManyAhead,
}

impl From<Cause> for Refusal {
    fn from(cause: Cause) -> Refusal {
        Refusal { client: None, cause }
    }
}

/// Shows an encryption type by the name that `klist -e` prints.
pub(crate) struct EncryptionType(pub(crate) i32);

impl fmt::Display for EncryptionType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self.0 {
            1 => "des-cbc-crc",
            3 => "des-cbc-md5",
            16 => "des3-cbc-sha1",
            17 => "aes128-cts-hmac-sha1-96",
            18 => "aes256-cts-hmac-sha1-96",
            19 => "aes128-cts-hmac-sha256-128",
            20 => "aes256-cts-hmac-sha384-192",
            23 => "arcfour-hmac",
            25 => "camellia128-cts-cmac",
            26 => "camellia256-cts-cmac",
            other => return write!(formatter, "number {other}"),
        })
    }
}
