//! The options of `SENTINEL SET`: their names, values and limits.

use std::ops::RangeInclusive;

use bytes::Bytes;
use resp::{Value, parse_integer, printable};

use crate::tables::SetOptions;

/// Numbers fit into the `int` of a Java client. As milliseconds they are 24 days.
const NUMBER_MAX: u64 = (1 << 31) - 1;
const CREDENTIAL_BYTES_MAX: usize = 1024;
const COMMAND_BYTES_MAX: usize = 256;
const RENAMED_COMMANDS_MAX: usize = 32;
/// The most options in one command. Each may become an event.
const OPTIONS_MAX: usize = 64;

/// Stands for a secret in events and records.
const HIDDEN: &str = "******";

/// Applies options with their values. Returns a line without secrets for each option that changed something.
///
/// The error is the reply. `options` may then have some of the changes.
pub(super) fn apply(options: &mut SetOptions, mut words: &[Bytes]) -> Result<Vec<String>, Value> {
    let mut changes = Vec::new();
    for _ in 0..OPTIONS_MAX {
        let [option, values @ ..] = words else { break };
        let option = printable(option);
        let before = options.clone();
        let name = option.to_ascii_lowercase();
        let (shown, rest) = match (name.as_str(), values) {
            ("rename-command", [usual, renamed, rest @ ..]) => (rename(options, usual, renamed)?, rest),
            (_, [value, rest @ ..]) => (apply_one(options, &option, value)?, rest),
            (_, []) => return Err(unknown(&option)),
        };
        if *options != before {
            changes.push(format!("{name} {shown}"));
        }
        words = rest;
    }
    if words.is_empty() {
        return Ok(changes);
    }
    Err(Value::over_fixed_limit(format!("ERR too many options for SENTINEL SET: the limit is {OPTIONS_MAX}")))
}

/// Applies an option with one value, and returns the value to show.
fn apply_one(options: &mut SetOptions, option: &str, value: &[u8]) -> Result<String, Value> {
    let invalid = || Value::error(format!("ERR Invalid argument '{}' for SENTINEL SET '{option}'", printable(value)));
    let number = |range: RangeInclusive<u64>| {
        let number = parse_integer(value).and_then(|number| u64::try_from(number).ok());
        number.filter(|number| range.contains(number)).ok_or_else(invalid)
    };

    match option.to_ascii_lowercase().as_str() {
        "down-after-milliseconds" => options.down_after_milliseconds = number(1..=NUMBER_MAX)?,
        "failover-timeout" => options.failover_timeout_milliseconds = number(1..=NUMBER_MAX)?,
        "parallel-syncs" => options.parallel_syncs = number(1..=NUMBER_MAX)?,
        "quorum" => options.quorum = number(1..=NUMBER_MAX)?,
        "master-reboot-down-after-period" => options.reboot_down_after_milliseconds = number(0..=NUMBER_MAX)?,
        "fence" if value.eq_ignore_ascii_case(b"yes") => options.fence = true,
        "fence" if value.eq_ignore_ascii_case(b"no") => options.fence = false,
        "fence" => return Err(invalid()),
        "auth-user" => options.auth_user = text(option, value, 0..=CREDENTIAL_BYTES_MAX)?,
        "auth-pass" => {
            options.auth_pass = text(option, value, 0..=CREDENTIAL_BYTES_MAX)?;
            return Ok(HIDDEN.to_owned());
        }
        "notification-script" | "client-reconfig-script" => {
            return Err(Value::error(format!(
                "ERR {option} is not supported: subscribe to the events +switch-master, +sdown and +odown"
            )));
        }
        _ => return Err(unknown(option)),
    }
    Ok(printable(value))
}

/// A command that gets its usual name again leaves the map.
fn rename(options: &mut SetOptions, usual: &[u8], renamed: &[u8]) -> Result<String, Value> {
    let word = |word: &[u8]| text("rename-command", word, 1..=COMMAND_BYTES_MAX);
    let usual = word(usual)?.to_ascii_uppercase();
    let renamed = word(renamed)?;
    let shown = format!("{} {HIDDEN}", printable(usual.as_bytes()));
    if usual.eq_ignore_ascii_case(&renamed) {
        options.renamed_commands.remove(&usual);
    } else {
        options.renamed_commands.insert(usual, renamed);
    }
    if options.renamed_commands.len() > RENAMED_COMMANDS_MAX {
        return Err(Value::over_fixed_limit(format!(
            "ERR too many renamed commands: the limit is {RENAMED_COMMANDS_MAX}"
        )));
    }
    Ok(shown)
}

/// The error does not repeat the value, which may be a secret.
fn text(option: &str, value: &[u8], bytes: RangeInclusive<usize>) -> Result<String, Value> {
    let text = str::from_utf8(value).ok().filter(|text| bytes.contains(&text.len()));
    text.map(str::to_owned).ok_or_else(|| {
        let (least, most) = bytes.into_inner();
        Value::error(format!("ERR Invalid argument for SENTINEL SET '{option}': use {least} to {most} bytes of UTF-8"))
    })
}

fn unknown(option: &str) -> Value {
    Value::error(format!("ERR Unknown option or number of arguments for SENTINEL SET '{option}'"))
}
