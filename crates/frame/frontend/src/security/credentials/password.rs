//! The only user of a port, and the file with its passwords.

use std::path::Path;

use node::Meter;

use super::{Login, Reloaded, is_equal, is_one_of};
use crate::view::browser::{self, BrowseError, BrowseErrorKind, BrowseResult, Caller};

const PASSWORD_BYTES_MAX: usize = 1024;
const PASSWORDS_MAX: usize = 16;

/// The user of a port whose settings name none.
pub const DEFAULT_USER: &str = "default";

/// The credentials that clients must send. The default demands none.
#[derive(Clone, Debug, Default)]
pub struct Password {
    user: Option<String>,
    passwords: Option<Reloaded<Vec<String>>>,
}

impl Password {
    /// Reads the file of `SECTION.password_file`, if there is one. It has one password on each line, and is relative to `base`.
    ///
    /// # Errors
    /// A sentence that names the key and the file, and shows no password.
    pub fn open(section: &str, user: Option<&str>, file: Option<&str>, base: &Path) -> Result<Password, String> {
        let Some(file) = file.map(|file| base.join(file)) else { return Ok(Password::default()) };
        let key = format!("{section}.password_file");
        let passwords = Reloaded::open(&key.clone(), move || read(&key, &file))?;
        Ok(Password { user: user.map(str::to_owned), passwords: Some(passwords) })
    }

    /// Whether clients must authenticate.
    #[must_use]
    pub fn is_required(&self) -> bool {
        self.passwords.is_some()
    }

    /// The name of the only user.
    #[must_use]
    pub fn user(&self) -> &str {
        self.user.as_deref().unwrap_or(DEFAULT_USER)
    }

    /// Whether these are the credentials. Without a file, the user may send any password.
    #[must_use]
    pub fn accepts(&self, user: &[u8], password: &[u8]) -> bool {
        let is_right = self.passwords.as_ref().is_none_or(|passwords| is_one_of(password, &passwords.get()));
        is_equal(user, self.user().as_bytes()) & is_right
    }

    /// The same for the client of a connection, within the limit on failed logins, and with a line in the audit log.
    pub async fn log_in(&self, meter: &Meter, user: &[u8], password: &[u8]) -> bool {
        let login = Login::begin(Some(meter), None, Some((user, password))).await;
        let is_accepted = self.accepts(user, password);
        if is_accepted {
            login.succeed(self.user());
        } else {
            login.fail(Some(self.user()).filter(|known| known.as_bytes() == user)).await;
        }
        is_accepted
    }

    /// The console's login.
    ///
    /// # Errors
    /// The port has no password, or the user or the password is wrong.
    pub fn login(&self, user: &str, password: &str) -> BrowseResult<browser::Login> {
        if !self.is_required() {
            return Err(BrowseError::unsupported("login"));
        }
        if !self.accepts(user.as_bytes(), password.as_bytes()) {
            return Err(BrowseError::new(BrowseErrorKind::LoginNeeded, "wrong user name or password"));
        }
        Ok(browser::Login { user: user.to_owned(), token: password.into(), is_verified: true })
    }

    /// Checks a user of the console as the port checks a client.
    ///
    /// # Errors
    /// The port has a password, and the caller has not logged in with it.
    pub fn admit(&self, caller: &Caller) -> BrowseResult<()> {
        let is_right = |login: &browser::Login| self.accepts(login.user.as_bytes(), &login.token);
        if !self.is_required() || caller.sees_all || caller.login.as_ref().is_some_and(is_right) {
            return Ok(());
        }
        let message = "the port has a password: log in. The user is `default`, unless the configuration names another";
        Err(BrowseError::new(BrowseErrorKind::LoginNeeded, message))
    }
}

pub(super) fn read(key: &str, file: &Path) -> Result<Vec<String>, String> {
    let passwords = settings::text::read(file).and_then(|text| parse(&text));
    passwords.map_err(|cause| format!("{key} = {}: {cause}", file.display()))
}

fn parse(text: &str) -> Result<Vec<String>, String> {
    // The decoder passes a damaged character in a line that looks like a comment, but this file has no comments.
    if let Some(line) = text.lines().position(|line| line.contains(char::REPLACEMENT_CHARACTER)) {
        return Err(format!("line {} has a damaged character. Save the file as UTF-8", line + 1));
    }

    let lines: Vec<&str> = text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty()).collect();
    if !(1..=PASSWORDS_MAX).contains(&lines.len()) || lines.iter().any(|line| line.len() > PASSWORD_BYTES_MAX) {
        return Err(format!(
            "the file must have one line with a password of 1 to {PASSWORD_BYTES_MAX} bytes, or up to {PASSWORDS_MAX} such lines"
        ));
    }
    // A note must not become a password, and a password must not pass for a note.
    let is_single = lines.len() == 1;
    let password = |line: &str| match line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        _ if is_single => Ok(line.to_owned()),
        Some(quoted) if quoted.starts_with('#') => Ok(quoted.to_owned()),
        _ if line.starts_with('#') => {
            Err("a line begins with `#`: remove that note, or put that password in double quotes".to_owned())
        }
        _ => Ok(line.to_owned()),
    };
    lines.into_iter().map(password).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_password_is_refused_although_it_looks_like_a_comment() {
        let text = settings::text::decode(b"first\n!caf\xE9\n").unwrap();
        assert_eq!(parse(&text).unwrap_err(), "line 2 has a damaged character. Save the file as UTF-8");
    }

    #[test]
    fn a_note_is_never_a_password_beside_another_one() {
        assert_eq!(parse("#only\n").unwrap(), ["#only"]);
        assert_eq!(parse("\"#old\"\n\"new\"").unwrap(), ["#old", "\"new\""]);
        assert!(parse("# until May\nold").unwrap_err().contains("remove that note"));
        assert!(parse(&"a\n".repeat(PASSWORDS_MAX + 1)).is_err());
    }
}
