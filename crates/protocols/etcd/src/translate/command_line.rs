//! A command line as Go's flag package reads it: one dash or two, the value behind `=` or in the next word.

use settings::text::plain_characters;
use settings::translation::{SourceSetting, yes_or_no};

use super::flags::{FLAGS, SWITCHES};

/// The flags of a command line. The name of the program may stand in front.
///
/// # Errors
/// A sentence for the first word that is no flag, or a flag without its value.
pub(crate) fn read(words: &[String]) -> Result<Vec<(String, SourceSetting)>, String> {
    // Somebody put quotes around the whole line, or around a flag and its value.
    let is_line = |word: &str| {
        let name = word.split('=').next().unwrap_or_default().trim();
        words.len() == 1 || (name.starts_with('-') && name.contains(char::is_whitespace))
    };
    let words: Vec<String> =
        words.iter().flat_map(|word| if is_line(word) { split(word) } else { vec![word.clone()] }).collect();

    let mut found = Vec::new();
    let mut words = words.iter().enumerate().peekable();
    while let Some((number, written)) = words.next() {
        // Web pages and word processors make one long dash of two.
        let word = plain_characters(written);
        let word = word.strip_prefix(['\u{2013}', '\u{2014}']).map_or(word.clone(), |flag| format!("--{flag}"));
        let Some(flag) = word.strip_prefix("--").or_else(|| word.strip_prefix('-')).filter(|flag| !flag.is_empty())
        else {
            let is_program = number == 0 && word.rsplit('/').next().is_some_and(|name| name.starts_with("etcd"));
            if is_program || ["", "\\"].contains(&word.trim()) {
                continue;
            }
            return Err(format!("{written:?} is not a flag: write --flag=value"));
        };

        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, value.trim().to_owned()),
            None if SWITCHES.contains(&plain(flag)) => {
                let said = words.next_if(|(_, next)| yes_or_no(next).is_some());
                (flag, said.map_or_else(|| "true".to_owned(), |(_, said)| said.clone()))
            }
            None => {
                let is_flag =
                    |next: &str| next.starts_with('-') && !next[1..].starts_with(|sign: char| sign.is_ascii_digit());
                match words.next_if(|(_, next)| !is_flag(next)) {
                    Some((_, value)) => (flag, plain_characters(value).trim().to_owned()),
                    None if is_known(flag) => return Err(format!("{written} has no value: write {written}=value")),
                    None => (flag, "true".to_owned()),
                }
            }
        };

        let unquoted = value.trim_matches(['"', '\'']).to_owned();
        found.push((
            name.to_lowercase(),
            SourceSetting { place: String::new(), name: format!("--{name}"), value: unquoted },
        ));
    }
    Ok(found)
}

/// The words of a line. A value may contain blanks if its flag is the only one, or if it stands in quotes.
fn split(line: &str) -> Vec<String> {
    let line = plain_characters(line).replace("\\\r\n", " ").replace("\\\n", " ");
    let mut flags: Vec<String> = Vec::new();
    for word in line.split_inclusive(char::is_whitespace).filter(|word| word.trim() != "\\") {
        match flags.last_mut() {
            Some(flag) if !begins_flag(word) => flag.push_str(word),
            _ => flags.push(word.to_owned()),
        }
    }
    let words = flags.iter().flat_map(|flag| match flag.trim().split_once(char::is_whitespace) {
        // What follows a value may stand for further flags, as `$TLS_FLAGS` does.
        _ if flags.len() > 1 && !flag.trim().ends_with(['"', '\'']) => flag.split_whitespace().collect(),
        Some((name, value)) if !name.contains('=') => vec![name, value],
        _ => vec![flag.as_str()],
    });
    words.map(|word| word.trim().trim_matches(['"', '\'']).to_owned()).collect()
}

fn begins_flag(word: &str) -> bool {
    let name = word.trim().trim_matches(['"', '\'']).split('=').next().unwrap_or_default();
    let is_name = |name: &str| {
        name.starts_with(|sign: char| sign.is_ascii_alphabetic())
            && name.chars().all(|sign| sign.is_ascii_alphanumeric() || ['-', '_'].contains(&sign))
    };
    name.strip_prefix(['-', '\u{2013}', '\u{2014}']).is_some_and(|name| is_name(name.strip_prefix('-').unwrap_or(name)))
}

fn is_known(flag: &str) -> bool {
    FLAGS.iter().any(|(known, _)| *known == plain(flag))
}

/// The name of a flag that may still be called experimental.
pub(super) fn plain(name: &str) -> &str {
    name.strip_prefix("experimental-").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &[&str]) -> Result<Vec<(String, String)>, String> {
        let words: Vec<String> = line.iter().map(|word| (*word).to_owned()).collect();
        Ok(read(&words)?.into_iter().map(|(name, setting)| (name, setting.value)).collect())
    }

    #[test]
    fn flags_are_the_same_however_they_are_written() {
        let expected = Ok(vec![("name".to_owned(), "a".to_owned()), ("auto-tls".to_owned(), "true".to_owned())]);
        for line in [
            &["--name=a", "--auto-tls"][..],
            &["-name", "a", "-auto-tls=true"],
            &["/usr/bin/etcd", "--name", "a", "--auto-tls", "true"],
            &["\u{2014}name", "a", "\u{2013}auto-tls"],
            &["--name a --auto-tls"],
            &["etcd --name='a' \\\n  --auto-tls"],
            &["--name a", "--auto-tls true"],
        ] {
            assert_eq!(check(line), expected, "{line:?}");
        }
    }

    #[test]
    fn a_value_keeps_its_blanks() {
        let file = "my  files - old/etcd.conf.yml";
        for line in [format!("--config-file={file}"), format!("--config-file \"{file}\" --name a")] {
            assert_eq!(check(&[&line]).unwrap()[0], ("config-file".to_owned(), file.to_owned()), "{line}");
        }
    }

    #[test]
    fn a_value_in_a_line_of_flags_does_not_take_the_words_behind_it() {
        assert_eq!(check(&["--name a --client_cert_auth"]).unwrap()[1].0, "client_cert_auth");
        for word in ["$TLS_FLAGS", "#", ">log"] {
            let refused = check(&[&format!("--name a --data-dir=/d {word}")]).unwrap_err();
            assert!(refused.contains(word) && refused.contains("is not a flag"), "{refused}");
        }
    }

    #[test]
    fn values_may_be_negative_and_are_never_taken_from_the_next_flag() {
        assert_eq!(check(&["--quota-backend-bytes", "-1"]).unwrap()[0].1, "-1");
        assert!(check(&["--name", "--data-dir", "d"]).unwrap_err().contains("--name has no value"));
        assert!(check(&["--name", "a", "b"]).unwrap_err().contains("\"b\" is not a flag"));
    }
}
