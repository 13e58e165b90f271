//! The user and the password of a port. Knows no connection.

use std::fmt;
use std::hint::black_box;
use std::path::Path;

use crate::PortSettings;

/// The user of a client that sends only a password.
pub(crate) const DEFAULT_USER: &str = "default";

const PASSWORD_BYTES_MAX: usize = 1024;

/// The credentials that clients must send. The default demands none.
#[derive(Clone, Default)]
pub struct Password {
    user: Option<String>,
    secret: Option<String>,
}

impl Password {
    /// Reads the password's file, which is relative to `base`. `section` is the protocol's name.
    ///
    /// # Errors
    /// A sentence that names the key and the file.
    pub fn open(section: &str, settings: &PortSettings, base: &Path) -> Result<Password, String> {
        let Some(file) = &settings.password_file else { return Ok(Password::default()) };
        let file = base.join(file);
        let failed = |cause: &str| format!("{section}.password_file = {}: {cause}", file.display());
        let text = ::settings::text::read(&file).map_err(|cause| failed(&cause))?;
        let secret = text.trim();
        if secret.is_empty() || secret.len() > PASSWORD_BYTES_MAX || secret.contains(['\n', '\r']) {
            let rule = format!("the file must have one line with a password of 1 to {PASSWORD_BYTES_MAX} bytes");
            return Err(failed(&rule));
        }
        Ok(Password { user: settings.user.clone(), secret: Some(secret.to_owned()) })
    }

    /// Whether clients must authenticate.
    #[must_use]
    pub fn is_required(&self) -> bool {
        self.secret.is_some()
    }

    /// The name of the only user.
    #[must_use]
    pub fn user(&self) -> &str {
        self.user.as_deref().unwrap_or(DEFAULT_USER)
    }

    /// Whether these are the credentials. Without a password, the user `default` may send any, as in Redis.
    #[must_use]
    pub fn accepts(&self, user: &[u8], password: &[u8]) -> bool {
        let is_right = self.secret.as_ref().is_none_or(|secret| is_equal(password, secret.as_bytes()));
        is_equal(user, self.user().as_bytes()) & is_right
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Password").field("user", &self.user()).finish_non_exhaustive()
    }
}

/// Takes one step for each byte of `sent`, wherever the first difference is.
fn is_equal(sent: &[u8], expected: &[u8]) -> bool {
    let pairs = sent.iter().zip(expected.iter().cycle());
    let lengths = u8::from(sent.len() != expected.len());
    pairs.fold(lengths, |differences, (one, other)| black_box(differences | (one ^ other))) == 0
}
