//! The command line of a container, which may have only environment variables. It is rewritten before it is parsed.
//!
//! | command line | becomes |
//! |---|---|
//! | `container` | `dev` if `CONCLAVE_DEV_HOST` is set, or else `serve` with the mounted file |
//! | `container health` | the probe for that command |
//! | `dev …` | the same with an option for each variable `CONCLAVE_DEV_OPTION`. Options on the command line win |

use std::ffi::OsString;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, bail};
use settings::translation::yes_or_no;

use crate::commands::common::config_variable;
use crate::commands::common::dev_defaults::{dev_variable, name_of};

/// The options of `dev` with one value, and its flags.
const OPTIONS: [&str; 5] = ["members", "host", "advertise", "protocols", "data"];
const FLAGS: [&str; 2] = ["fresh", "json"];

pub(crate) fn expand(words: Vec<OsString>) -> anyhow::Result<Vec<OsString>> {
    let file = config_variable::file().unwrap_or(Path::new(config_variable::PACKAGE_FILE));
    rewrite(words, file, dev_variable)
}

fn rewrite(
    mut words: Vec<OsString>,
    file: &Path,
    variable: impl Fn(&str) -> Option<String>,
) -> anyhow::Result<Vec<OsString>> {
    if words.get(1).is_some_and(|command| command == "container") {
        refuse_unreadable(file)?;
        let is_probe = words.get(2).is_some_and(|task| task == "health");
        let command: &[&str] = match (is_probe, file.exists(), variable("host").is_some()) {
            // A member without a quorum must not be restarted. Tests wait for `dev` until it serves.
            (true, true, _) => &["health", "--alive"],
            (true, false, _) => &["health"],
            (false, true, false) => &["serve"],
            (false, false, true) => &["dev"],
            (false, true, true) => {
                bail!("CONCLAVE_DEV_HOST starts a test cluster, which ignores {}: remove one of them", file.display())
            }
            (false, false, false) => bail!(
                "missing {}: mount that file, or set CONCLAVE_DEV_HOST=0.0.0.0 for a test cluster",
                file.display()
            ),
        };
        words.splice(1..2 + usize::from(is_probe), command.iter().map(OsString::from));
    }

    if words.get(1).is_some_and(|command| command == "dev") {
        words.splice(2..2, dev_options(&variable)?.into_iter().map(OsString::from));
    }
    Ok(words)
}

/// A mounted folder belongs to a user of the host. Its file would look as if it were missing.
fn refuse_unreadable(file: &Path) -> anyhow::Result<()> {
    if !File::open(file).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        return Ok(());
    }
    let user = rustix::process::geteuid().as_raw();
    bail!(
        "user {user} may not read {}: run `chown -R {user}` on the mounted folder, or start the container as its owner with --user",
        file.display()
    )
}

fn dev_options(variable: &impl Fn(&str) -> Option<String>) -> anyhow::Result<Vec<String>> {
    let mut options: Vec<String> =
        OPTIONS.iter().filter_map(|name| Some(format!("--{name}={}", variable(name)?))).collect();
    for flag in FLAGS {
        let Some(value) = variable(flag) else { continue };
        if yes_or_no(&value).with_context(|| format!("invalid {} {value:?}: use true or false", name_of(flag)))? {
            options.push(format!("--{flag}"));
        }
    }

    // Values may have commas.
    let settings = variable("set").unwrap_or_default();
    let settings = settings.split([';', '\n']).map(str::trim).filter(|setting| !setting.is_empty());
    options.extend(settings.map(|setting| format!("--set={setting}")));
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(line: &str, has_file: bool, variables: &[(&str, &str)]) -> String {
        let file = Path::new(if has_file { "/" } else { "/missing.toml" });
        let variable =
            |option: &str| variables.iter().find(|(name, _)| *name == option).map(|(_, value)| (*value).to_owned());
        match rewrite(format!("conclave {line}").split(' ').map(OsString::from).collect(), file, variable) {
            Ok(words) => words[1..].join(" ".as_ref()).display().to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_container_serves_its_file_or_its_variables_and_never_guesses() {
        let host = [("host", "0.0.0.0")];
        assert_eq!(rewritten("container", true, &[]), "serve");
        assert_eq!(rewritten("container", false, &host), "dev --host=0.0.0.0");
        assert!(rewritten("container", true, &host).ends_with("remove one of them"));
        assert!(rewritten("container", false, &[]).starts_with("missing /missing.toml: mount that file"));
        assert_eq!(
            [true, false].map(|has_file| rewritten("container health", has_file, &host)),
            ["health --alive", "health"]
        );
    }

    #[test]
    fn variables_come_before_the_options_of_dev_and_reach_no_other_command() {
        let variables = [("members", "1"), ("fresh", "Yes"), ("json", "0"), ("set", "a.b=1,2; c.d=3\n")];
        assert_eq!(
            rewritten("dev --members 3", false, &variables),
            "dev --members=1 --fresh --set=a.b=1,2 --set=c.d=3 --members 3"
        );
        assert_eq!(rewritten("serve", false, &variables), "serve");
        assert!(rewritten("dev", false, &[("fresh", "maybe")]).starts_with("invalid CONCLAVE_DEV_FRESH"));
    }
}
