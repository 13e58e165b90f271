//! The frame's hashes and secrets, with Nacos's rules and errors.

use frontend::security::credentials::{self, HashError, Hasher};

use crate::error::Error;

/// bcrypt ignores further bytes.
pub(super) const PASSWORD_BYTES_MAX: usize = 72;
const THREADS: usize = 2;

pub(super) struct Passwords(Hasher);

impl Passwords {
    pub(super) fn new(cost: u32, waiting: usize) -> Passwords {
        Passwords(Hasher::new(cost, THREADS, waiting))
    }

    pub(super) async fn hash(&self, password: &str) -> Result<String, Error> {
        self.0.hash(password.to_owned()).await.map_err(refusal)
    }

    /// Whether the password has this hash. The check of an unknown user (`None`) takes the same time.
    pub(super) async fn matches(&self, password: &str, hash: Option<&str>) -> Result<bool, Error> {
        match hash {
            _ if password.len() > PASSWORD_BYTES_MAX => Ok(false),
            Some(hash) => self.0.matches(password.to_owned(), hash.to_owned()).await.map_err(refusal),
            None => self.hash(password).await.map(|_| false),
        }
    }
}

fn refusal(error: HashError) -> Error {
    match error {
        HashError::Busy { waiting } => {
            Error::OverLimit(format!("too many logins: the limit is nacos.logins_waiting = {waiting}"))
                .by_limit("nacos.logins_waiting")
        }
        HashError::NoThread(error) => Error::Unavailable(format!("cannot start a thread: {error}")),
        HashError::Failed => Error::Internal("the check of the password failed".to_owned()),
    }
}

/// Checks the form `$2a$10$…` of a hash. A higher cost than a member may have would occupy the threads for logins.
pub(super) fn check_hash(hash: &str) -> Result<(), Error> {
    let is_digest =
        |text: &str| text.len() == 53 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./".contains(&byte));
    let is_cost = |text: &str| text.len() == 2 && text.parse::<u8>().is_ok_and(|cost| (4..=16).contains(&cost));
    match hash.splitn(4, '$').collect::<Vec<_>>()[..] {
        ["", "2a" | "2b" | "2y", cost, digest] if is_cost(cost) && is_digest(digest) => Ok(()),
        _ => Err(Error::Invalid("the password is no bcrypt hash with a cost of 4 to 16".to_owned())),
    }
}

/// Random bytes of the operating system.
pub(super) fn secret() -> Result<[u8; 32], Error> {
    credentials::secret().ok_or_else(|| Error::Internal("the operating system returns no random bytes".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_hash_fits_only_its_password() {
        let passwords = Passwords::new(4, 1);
        let longest = "x".repeat(PASSWORD_BYTES_MAX);
        let hash = passwords.hash(&longest).await.unwrap();
        assert_eq!(passwords.matches(&longest, Some(&hash)).await, Ok(true));
        assert_eq!(passwords.matches(&format!("{longest}y"), Some(&hash)).await, Ok(false));
        assert_eq!(passwords.matches("other", Some(&hash)).await, Ok(false));
        assert_eq!(passwords.matches(&longest, None).await, Ok(false));
    }

    #[tokio::test]
    async fn a_user_is_made_from_a_hash_in_the_form_of_nacos() {
        let passwords = Passwords::new(4, 1);
        let hash = passwords.hash("secret").await.unwrap().replacen("$2b$", "$2a$", 1);
        let user = crate::auth::accounts::user_of_hash(&hash, vec!["team".to_owned()]).unwrap();
        assert_eq!(passwords.matches("secret", Some(&user.secrets.password_hash)).await, Ok(true));
        for other in ["", "******", &hash[..59], &hash.replacen("$04$", "$31$", 1)] {
            assert!(check_hash(other).is_err(), "{other}");
        }
    }

    #[test]
    fn a_full_queue_names_its_limit() {
        assert!(refusal(HashError::Busy { waiting: 1 }).to_string().ends_with("nacos.logins_waiting = 1"));
    }
}
