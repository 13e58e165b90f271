//! SASL on the port for brokers, and as their client: mechanisms, and users with their passwords. It knows texts and proofs, no
//! connection and no table.

pub(crate) mod client;
mod plain;
mod scram;
mod users;

use frontend::security::credentials::is_equal;

use crate::records::UserScramCredentialRecord;
pub(crate) use scram::Hash;
pub(crate) use users::Users;

/// How a client proves its password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    /// It sends the password.
    Plain,
    /// It sends a proof that is of no use to others.
    Scram(Hash),
}

/// All mechanisms, by the names that clients choose them by.
pub(crate) const MECHANISMS: [(&str, Mechanism); 3] = [
    ("PLAIN", Mechanism::Plain),
    ("SCRAM-SHA-256", Mechanism::Scram(Hash::Sha256)),
    ("SCRAM-SHA-512", Mechanism::Scram(Hash::Sha512)),
];

/// Their names alone.
pub(crate) const MECHANISM_NAMES: [&str; 3] = [MECHANISMS[0].0, MECHANISMS[1].0, MECHANISMS[2].0];

/// The longest token that is looked at. Names and passwords have 255 bytes at most in other servers.
const TOKEN_BYTES: usize = 4096;

/// One client's way through a mechanism.
pub(crate) enum Exchange {
    /// Nothing was said yet.
    Begun(Mechanism),
    /// The client must answer this.
    Challenged(scram::Challenge),
}

/// What a token of the client leads to.
pub(crate) enum Step {
    /// The client must answer this text.
    Challenge(Exchange, String),
    /// The client is this user. The text proves that the server knows the user as well.
    Proven { user: String, proof: String },
}

impl Exchange {
    /// The user whose password this token would prove, if it exists.
    pub(crate) fn known_user(&self, token: &[u8], users: &Users) -> Option<String> {
        let user = match self {
            Exchange::Challenged(challenge) => return Some(challenge.user()),
            Exchange::Begun(_) => str::from_utf8(token.split(|byte| *byte == 0).nth(1)?).ok()?,
        };
        users.verify(user, "").map(|_| user.to_owned())
    }

    /// Takes a client's token. `recorded` finds the credentials of users that the configuration does not have. `nonce` is a text that
    /// nobody can foretell.
    ///
    /// # Errors
    /// Why the client is refused, for the log. The client must not hear it.
    pub(crate) fn step(
        self,
        token: &[u8],
        nonce: &str,
        users: &Users,
        recorded: impl FnOnce(&str, Hash) -> Option<UserScramCredentialRecord>,
    ) -> Result<Step, String> {
        if token.len() > TOKEN_BYTES {
            return Err(format!("the message has {} bytes: the limit is {TOKEN_BYTES}", token.len()));
        }

        match self {
            Exchange::Begun(Mechanism::Plain) => {
                let user = plain::verify(token, users)?;
                Ok(Step::Proven { user, proof: String::new() })
            }
            Exchange::Begun(Mechanism::Scram(hash)) => {
                let find = |user: &str| match users.credentials_of(user, hash) {
                    none if none.is_empty() => recorded(user, hash).into_iter().collect(),
                    of_file => of_file,
                };
                let (challenge, text) = scram::challenge(hash, token, nonce, find)?;
                Ok(Step::Challenge(Exchange::Challenged(challenge), text))
            }
            Exchange::Challenged(challenge) => {
                let proof = challenge.verify(token)?;
                Ok(Step::Proven { user: challenge.user(), proof })
            }
        }
    }
}
