//! The replica sets of a file, and the commands that add them. Sets are replicated data, so no member's configuration has them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::Bytes;
use settings::translation::Document;

use super::file::{Line, lossy, number};
use crate::prepare::check_name;

const MONITOR: &str = "sentinel monitor";
const RENAME: &str = "sentinel rename-command";
const REBOOT_PERIOD: &str = "sentinel master-reboot-down-after-period";

/// The directives that become commands.
pub(super) const DIRECTIVES: [&str; 8] = [
    MONITOR,
    REBOOT_PERIOD,
    RENAME,
    "sentinel auth-pass",
    "sentinel auth-user",
    "sentinel down-after-milliseconds",
    "sentinel failover-timeout",
    "sentinel parallel-syncs",
];

const SCRIPTS: [&str; 2] = ["sentinel client-reconfig-script", "sentinel notification-script"];

/// A rewritten file leaves Sentinel's default out. Conclave's is shorter, so a slow command could cause a failover.
const DOWN_AFTER: (&str, &str) = ("down-after-milliseconds", "30000");

/// The arguments of a set's commands.
pub(super) struct Set {
    /// Host, port and quorum.
    master: [Bytes; 3],
    options: BTreeMap<String, Bytes>,
    renamed: Vec<[Bytes; 2]>,
}

/// The sets by their names. An option may stand before its `monitor` line, as in Redis.
pub(super) fn read(lines: &[Line]) -> Result<BTreeMap<String, Set>, String> {
    let mut sets = BTreeMap::new();
    for line in lines.iter().filter(|line| line.name == MONITOR) {
        let [name, host, port, quorum] = line.exactly("NAME HOST PORT QUORUM")?;
        let name = check_name(name).map_err(|rule| format!("{}: {rule}", line.named()))?;
        number::<u16>(port).ok_or_else(|| format!("{}: the port must be a number up to 65535", line.named()))?;
        let master = [host.clone(), plain_number(port), at_least(1, line, quorum)?];
        let options = [(DOWN_AFTER.0.to_owned(), DOWN_AFTER.1.into())].into();
        if sets.insert(name.to_owned(), Set { master, options, renamed: Vec::new() }).is_some() {
            return Err(format!("{}: the set {name} has two such lines. Remove one", line.named()));
        }
    }

    for line in lines {
        if SCRIPTS.contains(&line.name.as_str()) {
            return Err(format!(
                "{}: members run no scripts. Subscribe to the events +switch-master, +sdown and +odown, and remove the line",
                line.named()
            ));
        }
        if line.name != MONITOR && DIRECTIVES.contains(&line.name.as_str()) {
            add_option(line, &mut sets)?;
        }
    }
    Ok(sets)
}

fn add_option(line: &Line, sets: &mut BTreeMap<String, Set>) -> Result<(), String> {
    // Without the name: if the name was left out, this word is a password.
    let unknown = || format!("{}: no `sentinel monitor` line has the name in the first argument", line.named());
    let set = line.arguments.first().and_then(|name| sets.get_mut(&lossy(name))).ok_or_else(unknown)?;
    if line.name == RENAME {
        let [_, usual, renamed] = line.exactly("NAME COMMAND NEW-NAME")?;
        set.renamed.push([usual.clone(), renamed.clone()]);
    } else {
        let [_, value] = line.exactly("NAME VALUE")?;
        let option = line.name.trim_start_matches("sentinel ");
        // A period of 0 is off.
        let least = i32::from(line.name != REBOOT_PERIOD);
        let value = if option.starts_with("auth-") { value.clone() } else { at_least(least, line, value)? };
        set.options.insert(option.to_owned(), value);
    }
    Ok(())
}

fn at_least(least: i32, line: &Line, word: &[u8]) -> Result<Bytes, String> {
    let wrong = || format!("{}: {:?} must be a whole number from {least} to {}", line.named(), lossy(word), i32::MAX);
    number::<i32>(word).filter(|number| *number >= least).map(|_| plain_number(word)).ok_or_else(wrong)
}

/// A file may have `+5` or `05`, which no command takes.
fn plain_number(word: &[u8]) -> Bytes {
    number::<i32>(word).unwrap_or_default().to_string().into()
}

/// One `SENTINEL MONITOR` with options for each set, as `redis-cli` reads them from its input.
pub(super) fn commands(sets: &BTreeMap<String, Set>) -> Result<String, String> {
    if sets.is_empty() {
        return Err("the file has no `sentinel monitor` line, so there is no set to add".to_owned());
    }
    let mut text = String::new();
    for (name, Set { master, options, renamed }) in sets {
        let options = options.iter().flat_map(|(option, value)| [option.as_bytes(), value]);
        let renamed = renamed.iter().flat_map(|[usual, renamed]| [&b"rename-command"[..], usual, renamed]);
        let master: Vec<String> = master.iter().map(|word| quoted(word)).collect();
        let options: Vec<String> = options.chain(renamed).map(quoted).collect();
        let name = quoted(name.as_bytes());
        let _ = writeln!(text, "SENTINEL MONITOR {name} {} {}", master.join(" "), options.join(" "));
    }
    Ok(text)
}

/// A word in ASCII that `redis-cli` reads as these bytes.
fn quoted(word: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'\\".contains(byte);
    if !word.is_empty() && word.iter().all(is_plain) {
        return lossy(word);
    }
    let escaped =
        word.iter().map(|byte| if is_plain(byte) { char::from(*byte).into() } else { format!("\\x{byte:02x}") });
    format!("\"{}\"", escaped.collect::<String>())
}

/// Says that the sets need a step of their own, and frees the name of the reserved set if the file uses it.
pub(super) fn describe(sets: &BTreeMap<String, Set>, reserved: &str, document: &mut Document<'_>) {
    if sets.is_empty() {
        return;
    }
    document.remarks.push(format!(
        "sets ({}) are not in this file. Once the members run, pipe the output of this command with --sets into redis-cli",
        sets.len()
    ));
    if sets.contains_key(reserved) {
        let mut free = reserved.to_owned();
        while sets.contains_key(&free) {
            free.push_str("-locks");
        }
        document.put("sentinel.lock_set", &free);
    }
}
