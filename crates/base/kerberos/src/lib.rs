//! The server's side of SASL GSSAPI with Kerberos 5 (RFC 4752), without a security layer. It opens no socket or file, and never contacts a KDC.
//!
//! - `keytab` reads the service's keys.
//! - `accept` checks the client's ticket; `handshake` has the remaining steps of a login.
//! - `replays` remembers the logins that were accepted.
//! - `names` has principals, and the rules of `auth_to_local`.
//!
//! The library `picky-krb` encrypts, computes checksums and decodes the messages; `key` and `encoding` wrap it. The time is passed in.

mod accept;
mod encoding;
mod handshake;
mod key;
mod keytab;
mod names;
mod refusal;
mod replays;
pub mod testing;
#[cfg(test)]
mod tests;

pub use accept::{Accepted, RANDOM_BYTES, accept};
pub use handshake::{Handshake, Progress};
pub use keytab::{KEYTAB_BYTES_MAX, Keytab};
pub use names::{NameRules, Principal};
pub use refusal::{Cause, Refusal};
pub use replays::{Replays, Stamp};
