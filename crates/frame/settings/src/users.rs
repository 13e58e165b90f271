//! Files with a line `user:password` for each user, as people type them. No error shows a password.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use crate::text;

/// A login checks all passwords of its user.
const PASSWORDS_MAX: usize = 4;

/// The length of the shortest hash, that of `htpasswd -s`.
const HASH_BYTES_MIN: usize = 33;

/// One line of such a file. Deliberately without `Debug`: nothing prints it.
pub struct UserLine {
    /// The number of the line, from 1.
    pub number: usize,
    /// The user's name.
    pub name: String,
    /// The password, without outer blanks and quotes.
    pub password: String,
}

/// A file of users cannot be used.
#[derive(Debug)]
pub struct UsersError {
    key: String,
    file: PathBuf,
    cause: String,
}

impl UsersError {
    /// The file that `key` names is refused. The cause must not show a password.
    pub fn new(key: &str, file: &Path, cause: impl Into<String>) -> UsersError {
        UsersError { key: key.to_owned(), file: file.to_owned(), cause: cause.into() }
    }
}

impl fmt::Display for UsersError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} = {}: {}", self.key, self.file.display(), self.cause)
    }
}

impl std::error::Error for UsersError {}

/// The users in the file that `key` names. Blank lines and those that begin with `#` are skipped.
///
/// # Errors
/// The file cannot be read, or a line can be read in two ways or in none.
pub fn read(key: &str, file: &Path) -> Result<Vec<UserLine>, UsersError> {
    let refused = |cause: String| UsersError::new(key, file, cause);
    let text = text::read(file).map_err(refused)?;
    let lines = (1..).zip(text.lines().map(trimmed)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let user = |(number, line)| {
        let (name, password) = split(line).map_err(|cause| refused(format!("line {number} {cause}")))?;
        Ok(UserLine { number, name: name.to_owned(), password: password.to_owned() })
    };
    lines.map(user).collect()
}

/// The passwords of each user in the file that `key` names, in the order of their lines.
///
/// # Errors
/// As [`read`], or a user has too many lines.
pub fn passwords(key: &str, file: &Path) -> Result<BTreeMap<String, Vec<String>>, UsersError> {
    let mut users = BTreeMap::<String, Vec<String>>::new();
    for UserLine { number, name, password } in read(key, file)? {
        let passwords = users.entry(name.clone()).or_default();
        if passwords.len() == PASSWORDS_MAX {
            let cause = format!("line {number} names the user {name:?} again: the limit is {PASSWORDS_MAX} passwords");
            return Err(UsersError::new(key, file, cause));
        }
        passwords.push(password);
    }
    Ok(users)
}

/// A text without blanks and invisible marks around it.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || matches!(character, '\u{FEFF}' | '\u{200B}'))
}

/// The user and the password in a line. Where a line can be read in two ways, it is refused.
fn split(line: &str) -> Result<(&str, &str), &'static str> {
    let invalid = "is invalid: use `user:password`";
    let (name, password) = line.split_once(':').ok_or(invalid)?;
    let name = trimmed(name);
    let password = trimmed(password);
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
        None if is_hash(password) => {
            return Err(
                "has a hash, and this file takes plain passwords: write the password itself. If this is one, put it in quotes",
            );
        }
        quoted => quoted.unwrap_or(password),
    };

    if name.is_empty() || password.is_empty() { Err(invalid) } else { Ok((name, password)) }
}

/// Whether this is a hash of `htpasswd` or `mkpasswd`. Taken as a password, it would let in everybody who has seen the hash.
fn is_hash(password: &str) -> bool {
    const PREFIXES: [&str; 11] =
        ["$2a$", "$2b$", "$2y$", "$apr1$", "$1$", "$5$", "$6$", "$y$", "$argon2", "{SHA}", "{bcrypt}"];
    password.len() >= HASH_BYTES_MIN && PREFIXES.iter().any(|prefix| password.starts_with(prefix))
}

/// The text between quotes, if no more than a comment follows them.
fn quoted(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let (inner, rest) = text[1..].split_once(quote)?;
    let is_comment = rest.starts_with(char::is_whitespace) && rest.trim_start().starts_with('#');
    if rest.is_empty() || is_comment { Some(inner) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<BTreeMap<String, Vec<String>>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        passwords("x.users", file.path()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_hash_is_no_password_unless_it_is_quoted() {
        for hash in [format!("$2y$05${}", "x".repeat(53)), format!("{{SHA}}{}=", "x".repeat(27))] {
            let error = read(format!("ada:one\nhans:{hash}").as_bytes()).unwrap_err();
            assert!(error.contains("line 2 has a hash") && !error.contains(&hash), "{error}");
            assert_eq!(read(format!("hans:'{hash}'").as_bytes()).unwrap()["hans"], [hash]);
        }
        assert_eq!(read(b"hans:$1$ort").unwrap()["hans"], ["$1$ort"]);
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
            assert_eq!(read(bytes).unwrap()["broker"], ["pw"], "{bytes:?}");
        }
    }

    #[test]
    fn a_password_can_have_any_sign() {
        for (written, password) in
            [("a:b#c d", "a:b#c d"), ("#a", "#a"), ("\" a #b \"", " a #b "), ("'\"a\"'", "\"a\""), ("\"a\"b", "\"a\"b")]
        {
            assert_eq!(read(format!("bob:{written}").as_bytes()).unwrap()["bob"], [password]);
        }
    }

    #[test]
    fn a_doubtful_file_is_refused_with_its_line_and_without_a_password() {
        let refused: [(&[u8], &str); 8] = [
            (b"a:b\nbob=secret", "line 2 is invalid"),
            (b":secret", "line 1 is invalid"),
            (b"bob: ", "line 1 is invalid"),
            (b"\"bob:secret\"", "line 1 is invalid"),
            (b"bob:secret # note", "line 1 has a blank and `#`"),
            ("bob:“secret”".as_bytes(), "line 1 has typographic quotes"),
            (b"bob:secret\nbob:2\nbob:3\nbob:4\nbob:5", "line 5 names the user \"bob\" again"),
            (b"bob:secret\xE9", "line 1: invalid UTF-8"),
        ];
        for (bytes, cause) in refused {
            let error = read(bytes).err().unwrap();
            assert!(error.starts_with("x.users = /") && error.contains(cause) && !error.contains("secret"), "{error}");
        }
    }
}
