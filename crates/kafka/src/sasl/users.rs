//! The users of the configuration: a file with a line `user:password` for each.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use ring::rand::{SecureRandom as _, SystemRandom};

use super::Hash;
use crate::records::UserScramCredentialRecord;

/// Users with their passwords. Deliberately without `Debug`: nothing prints them.
#[derive(Default)]
pub(crate) struct Users(BTreeMap<String, User>);

struct User {
    password: String,
    salt: [u8; 16],
    /// Made at the first login by each mechanism, since they take milliseconds.
    sha_256: OnceLock<UserScramCredentialRecord>,
    sha_512: OnceLock<UserScramCredentialRecord>,
}

impl Users {
    /// The users in the file that `key` names.
    ///
    /// # Errors
    /// A sentence with key, file and line. It has no password.
    pub(crate) fn read(key: &str, file: &Path) -> Result<Users, String> {
        let text = settings::text::read(file);
        text.and_then(|text| Users::parse(&text)).map_err(|cause| format!("{key} = {}: {cause}", file.display()))
    }

    /// The users in the text of such a file.
    ///
    /// # Errors
    /// What is wrong with it, without the text itself.
    pub(super) fn parse(text: &str) -> Result<Users, String> {
        let random = SystemRandom::new();
        let mut users = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines().map(trimmed)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, password) = split(line).map_err(|cause| format!("line {number} {cause}"))?;
            let mut salt = [0; 16];
            random.fill(&mut salt).map_err(|_| "the system has no random numbers".to_owned())?;
            let user = User { password: password.to_owned(), salt, sha_256: OnceLock::new(), sha_512: OnceLock::new() };
            if users.insert(name.to_owned(), user).is_some() {
                return Err(format!("line {number} names the user {name:?} again: remove one of its lines"));
            }
        }
        if users.is_empty() {
            return Err("the file has no user: add a line `user:password`".to_owned());
        }
        Ok(Users(users))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// What both SCRAM mechanisms need to know of all users. Each user takes milliseconds.
    pub(crate) fn credentials(&self) -> Vec<UserScramCredentialRecord> {
        let both = |name| [Hash::Sha256, Hash::Sha512].map(|hash| self.credential(name, hash));
        self.0.keys().flat_map(|name| both(name)).flatten().collect()
    }

    pub(super) fn password(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|user| &*user.password)
    }

    /// What SCRAM needs to know of a user.
    pub(super) fn credential(&self, name: &str, hash: Hash) -> Option<UserScramCredentialRecord> {
        let user = self.0.get(name)?;
        let kept = match hash {
            Hash::Sha256 => &user.sha_256,
            Hash::Sha512 => &user.sha_512,
        };
        Some(kept.get_or_init(|| hash.credential(name, &user.password, &user.salt)).clone())
    }
}

/// A text without blanks and invisible marks around it.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || matches!(character, '\u{FEFF}' | '\u{200B}'))
}

/// The user and the password in a line. Where a line can be read in two ways, it is refused.
fn split(line: &str) -> Result<(&str, &str), &'static str> {
    let invalid = "is invalid: use `user:password`";
    let (name, password) = line.split_once(':').ok_or(invalid)?;
    let (name, password) = (trimmed(name), trimmed(password));
    if [name, password].iter().any(|part| part.starts_with(['“', '”', '„', '‘', '’', '«'])) {
        return Err("has typographic quotes: use straight ones, or none");
    }
    let name = match quoted(name) {
        None if name.starts_with(['"', '\'']) => return Err(invalid),
        quoted => quoted.unwrap_or(name),
    };
    let password = match quoted(password) {
        None if password.split(char::is_whitespace).skip(1).any(|word| word.starts_with('#')) => {
            return Err(
                "has a blank and `#` in its password: put the password in quotes, or the comment on its own line",
            );
        }
        quoted => quoted.unwrap_or(password),
    };
    if name.is_empty() || password.is_empty() { Err(invalid) } else { Ok((name, password)) }
}

/// The text between quotes, if no more than a comment follows them.
fn quoted(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let (inner, rest) = text[1..].split_once(quote)?;
    (rest.is_empty() || rest.starts_with(char::is_whitespace) && rest.trim_start().starts_with('#')).then_some(inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Users, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        Users::read("kafka.sasl_users", file.path())
    }

    #[test]
    fn a_file_as_people_type_it_has_the_users_of_the_clean_file() {
        let typed = [
            "\u{FEFF}broker:pw\r\n",
            "# users: all of them\n\n  broker : pw \t\n",
            "broker:\u{A0}pw\rother:x",
            "broker:\"pw\"",
            "'broker': 'pw' # it's the first",
        ];
        let utf_16: Vec<u8> = "\u{FEFF}broker:pw\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in typed.map(str::as_bytes).into_iter().chain([&utf_16[..]]) {
            assert_eq!(read(bytes).unwrap().password("broker"), Some("pw"), "{bytes:?}");
        }
    }

    #[test]
    fn a_password_can_have_any_sign() {
        for (written, password) in
            [("a:b#c d", "a:b#c d"), ("#a", "#a"), ("\" a #b \"", " a #b "), ("'\"a\"'", "\"a\""), ("\"a\"b", "\"a\"b")]
        {
            assert_eq!(Users::parse(&format!("bob:{written}")).unwrap().password("bob"), Some(password));
        }
    }

    #[test]
    fn a_doubtful_file_is_refused_with_its_line_and_without_a_password() {
        let refused: [(&[u8], &str); 10] = [
            (b"a:b\nbob=secret", "line 2 is invalid"),
            (b":secret", "line 1 is invalid"),
            (b"bob: ", "line 1 is invalid"),
            (b"\"bob:secret\"", "line 1 is invalid"),
            (b"bob:secret # note", "line 1 has a blank and `#`"),
            ("bob:“secret”".as_bytes(), "line 1 has typographic quotes"),
            (b"bob:secret\nbob:other", "line 2 names the user \"bob\" again"),
            (b"bob:secret\xE9", "line 1: invalid UTF-8"),
            (b"", "has no user"),
            (b"# bob:secret\n", "has no user"),
        ];
        for (bytes, cause) in refused {
            let error = read(bytes).err().unwrap();
            assert!(
                error.starts_with("kafka.sasl_users = ") && error.contains(cause) && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
