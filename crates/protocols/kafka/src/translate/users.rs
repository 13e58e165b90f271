//! The users of SASL/PLAIN: from the options of a JAAS line to a file of ours. No password reaches a message or the configuration.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use settings::translation::{Document, SourceSettings};

use super::source::LISTENER;

/// A file that is to be written once the translation has succeeded.
pub(super) struct UsersFile {
    path: PathBuf,
    text: String,
}

impl UsersFile {
    /// Only its owner can read it.
    pub(super) fn write(&self) -> Result<(), String> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.path);
        let written = file.and_then(|mut file| file.write_all(self.text.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(|error| format!("--users-file: cannot write {}: {error}", self.path.display()))
    }
}

/// Sets `kafka.sasl_users`. Returns the file if it is not there yet.
pub(super) fn translate(
    settings: &SourceSettings,
    wanted: Option<&Path>,
    document: &mut Document<'_>,
) -> Result<Option<UsersFile>, String> {
    // Kafka ignores the line without the name of the listener, so its users could not log in.
    let line = settings.get("plain.sasl.jaas.config").filter(|line| line.name.starts_with(LISTENER));
    let by_hand = "Write a line user:password for each user into a file, and name it with --users-file";
    let Some(wanted) = wanted else {
        return Err(match line {
            Some(line) => {
                format!("{}: members read these users from a file. Add --users-file FILE to write it", line.named())
            }
            None => {
                format!(
                    "sasl.enabled.mechanisms has PLAIN, but the listener has no sasl.jaas.config in this file. {by_hand}"
                )
            }
        });
    };

    let path = std::path::absolute(wanted).map_err(|error| format!("--users-file {}: {error}", wanted.display()))?;
    document.put("kafka.sasl_users", &path.display().to_string());
    if settings.value("sasl.enabled.mechanisms").is_some_and(|names| names.contains("SCRAM")) {
        let both = "users in kafka.sasl_users log in by SCRAM too, with the password in that file and not the one in the metadata";
        document.remarks.push(both.to_owned());
    }

    if path.exists() {
        document.remarks.push(format!("{} exists and is used as it is", path.display()));
        return Ok(None);
    }
    let line = line
        .ok_or_else(|| format!("{} is missing, and so is the sasl.jaas.config of PLAIN. {by_hand}", path.display()))?;
    let text = lines(&line.value).map_err(|why| format!("{}: {why}. {by_hand}", line.named()))?;
    Ok(Some(UsersFile { path, text }))
}

/// A line for each option `user_NAME="PASSWORD"`.
fn lines(jaas: &str) -> Result<String, String> {
    // A provider can stand for a password, a name or any number of options.
    if jaas.contains("${") {
        return Err("config providers are not supported".to_owned());
    }
    let tokens =
        tokens(jaas).ok_or("cannot read the line: a quote is open, or it has a comment or an unusual escape")?;

    let mut users = BTreeMap::new();
    for option in tokens.windows(3) {
        if let [Token::Word(name), Token::Equals, Token::Word(password)] = option
            && let Some(name) = name.strip_prefix("user_")
        {
            users.insert(name, password);
        }
    }

    let mut text = String::new();
    for (name, password) in users {
        match (written(name), written(password)) {
            (Some(name), Some(password)) if !name.contains(':') => text.extend([&*name, ":", &*password, "\n"]),
            _ => {
                return Err(format!(
                    "the name or password of {name:?} is empty, or has signs that the file cannot hold"
                ));
            }
        }
    }
    if text.is_empty() { Err("it has no option user_NAME".to_owned()) } else { Ok(text) }
}

/// A name or a password as the file has it: in quotes, unless it is a plain word.
fn written(text: &str) -> Option<String> {
    if text.is_empty() || text.contains(char::is_control) {
        return None;
    }
    if text.chars().all(|sign| sign.is_ascii_graphic() && !"#\"'".contains(sign)) {
        return Some(text.to_owned());
    }
    ['"', '\''].into_iter().find(|quote| !text.contains(*quote)).map(|quote| format!("{quote}{text}{quote}"))
}

enum Token {
    Word(String),
    Equals,
}

fn tokens(jaas: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut signs = jaas.chars().peekable();
    let ends_word = |sign: char| sign.is_whitespace() || "=;\"'/".contains(sign);
    while let Some(first) = signs.next() {
        match first {
            '=' => tokens.push(Token::Equals),
            '/' => return None,
            '"' | '\'' => {
                let mut word = String::new();
                loop {
                    match signs.next()? {
                        '\\' => word.push(signs.next().filter(|sign| "\\\"'".contains(*sign))?),
                        sign if sign == first => break,
                        sign => word.push(sign),
                    }
                }
                tokens.push(Token::Word(word));
            }
            _ if ends_word(first) => {}
            _ => {
                let rest = std::iter::from_fn(|| signs.next_if(|sign| !ends_word(*sign)));
                tokens.push(Token::Word([first].into_iter().chain(rest).collect()));
            }
        }
    }
    Some(tokens)
}
