//! The checks of credentials that all ports share. Accounts and rights stay in the protocols.
//!
//! | module | content |
//! |---|---|
//! | `hasher` | bcrypt on a bounded number of threads |
//! | `password`, `users` | the only user of a port, and files with several users |
//! | `prepared` | each user's rights, prepared once for each change of the accounts |
//! | `reloaded` | the problems of files that cannot be reloaded |
//! | `login`, `attempts` | the limit on failed logins, and their lines in the audit log |
//! | `network` | networks in CIDR notation, and the client behind trusted proxies |

mod attempts;
mod hasher;
mod login;
mod network;
mod password;
mod prepared;
mod reloaded;
mod users;

pub use reload::Reloaded;
use ring::rand::{SecureRandom as _, SystemRandom};
use subtle::ConstantTimeEq as _;

pub use self::attempts::Attempts;
pub use self::hasher::{HashCounts, HashError, Hasher};
pub use self::login::{Login, LoginLimit, Sent};
pub use self::network::{Network, Proxies};
pub use self::password::{DEFAULT_USER, Password};
pub use self::prepared::PreparedRights;
pub use self::reloaded::{NO_USERS, NOT_RELOADED, files_without_users, reload_problems};
pub use self::users::{Passwords, UserFile};

/// Compares two secrets. The time depends only on their lengths.
#[must_use]
pub fn is_equal(one: &[u8], other: &[u8]) -> bool {
    one.ct_eq(other).into()
}

/// Whether a secret is one of these. All are compared, so the time does not tell which one fits.
#[must_use]
pub fn is_one_of(sent: &[u8], known: &[String]) -> bool {
    known.iter().fold(false, |fits, password| fits | is_equal(sent, password.as_bytes()))
}

/// Random bytes of the operating system, for keys. `None`: it returns none.
#[must_use]
pub fn secret() -> Option<[u8; 32]> {
    let mut secret = [0; 32];
    SystemRandom::new().fill(&mut secret).ok().map(|()| secret)
}
