//! Access keys in files and variables, in the forms that other tools use. An error never quotes a line.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use object_store::aws::AwsCredential;

use super::options::fits_header;
use crate::read_text;

/// The names of the ID, the secret and the session token in the environment.
pub(super) const VARIABLES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// Their other names, as [`place_of`] shortens them.
const NAMES: [&[&str]; 3] = [&["accesskeyid", "accesskey"], &["secretaccesskey", "secretkey"], &["sessiontoken"]];

/// Values in the order of [`VARIABLES`].
type Values = [Option<String>; 3];

/// The key with these values. An empty value counts as none.
pub(super) fn credential(values: Values) -> Result<AwsCredential, String> {
    let [id, secret, token] = values.map(|value| Some(value?.trim().to_owned()).filter(|value| !value.is_empty()));
    let key_id = id.ok_or_else(|| format!("{} is missing", VARIABLES[0]))?;
    let secret_key = secret.ok_or_else(|| format!("{} is missing", VARIABLES[1]))?;
    for (name, value) in [(VARIABLES[0], Some(&key_id)), (VARIABLES[2], token.as_ref())] {
        if value.is_some_and(|value| !fits_header(value)) {
            return Err(format!("{name} has a space or a character outside ASCII"));
        }
    }
    Ok(AwsCredential { key_id, secret_key, token })
}

/// The key in a file, or in a folder with a file for each variable, as Kubernetes mounts a Secret.
pub(crate) fn read(path: &Path, profile: Option<&str>) -> io::Result<AwsCredential> {
    let values = if path.is_dir() {
        let file = |name| Some(path.join(name)).filter(|file| file.exists()).map(|file| read_text(&file)).transpose();
        Ok([file(VARIABLES[0])?, file(VARIABLES[1])?, file(VARIABLES[2])?])
    } else {
        parse(&read_text(path)?, profile)
    };
    values.and_then(credential).map_err(|problem| io::Error::other(format!("{}: {problem}", path.display())))
}

/// Reads lines `NAME = VALUE` or `NAME: VALUE` below optional `[profiles]`, or the one line `ID:SECRET`.
fn parse(text: &str, wanted: Option<&str>) -> Result<Values, String> {
    let lines: Vec<&str> =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])).collect();
    let mut profiles = BTreeMap::<Option<&str>, Values>::new();
    let mut profile = None;
    for line in &lines {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            profile = Some(name.trim().trim_start_matches("profile ").trim());
        } else if let Some((name, value)) = line.split_once(['=', ':']) {
            match place_of(name) {
                Some(place) => profiles.entry(profile).or_default()[place] = Some(unquoted(value).to_owned()),
                None if lines.len() == 1 && line[name.len()..].starts_with(':') && fits_header(name) => {
                    return Ok([Some(name.to_owned()), Some(value.to_owned()), None]);
                }
                None => {}
            }
        }
    }

    let name = wanted.unwrap_or("default");
    match profiles.remove(&Some(name)).or_else(|| profiles.remove(&None)) {
        Some(values) => Ok(values),
        None if profiles.is_empty() || (wanted.is_none() && profiles.len() == 1) => {
            Ok(profiles.into_values().next().unwrap_or_default())
        }
        None => Err(format!("it has no profile [{name}]. AWS_PROFILE selects the profile")),
    }
}

/// Which of the three values has this name.
fn place_of(name: &str) -> Option<usize> {
    let letters = name.trim_start_matches("export ").chars().filter(char::is_ascii_alphanumeric);
    let name = letters.collect::<String>().to_ascii_lowercase();
    NAMES.iter().position(|names| names.contains(&name.trim_start_matches("aws")))
}

/// A value without its quotes, or without a comment behind it.
fn unquoted(value: &str) -> &str {
    let value = value.trim();
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.split_once(quote));
    quoted.or_else(|| value.split_once(" #")).map_or(value, |(value, _)| value)
}
