//! The `-D` flags of a server's JVM, from a command line or a script, and their precedence beside `zoo.cfg`. No output shows a value.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use settings::text;
use settings::translation::{SourceSetting, SourceSettings};

use super::keys::{KEYS, Translation, lost_access_rule};

/// The property that names the JAAS file.
const JAAS: &str = "java.security.auth.login.config";

/// The rules for Kerberos names, which contain `$` and blanks.
const RULES: &str = "security.auth_to_local";

/// Properties without the prefix `zookeeper.`. A line of `zoo.cfg` cannot set them there.
const UNPREFIXED: [&str; 3] = ["jute.maxbuffer", "znode.container.checkIntervalMs", "readonlymode.enabled"];

/// The beginnings of the translated keys that ZooKeeper reads only from its file.
const FILE_ONLY: [&str; 15] = [
    "dataDir",
    "clientPort",
    "secureClientPort",
    "tickTime",
    "maxClientCnxns",
    "minSessionTimeout",
    "maxSessionTimeout",
    "quorumListenOnAllIPs",
    "peerType",
    "dynamicConfigFile",
    "standaloneEnabled",
    "reconfigEnabled",
    "sslQuorum",
    "portUnification",
    "quorum.auth.",
];

const QUOTES: [char; 2] = ['"', '\''];
const FILE_BYTES_MAX: u64 = 4 << 20;

const MISSING: &str = "warning: no JVM flags were given. They can demand logins, raise jute.maxbuffer or allow four-letter words, and this \
                       file then lacks that. Pass --jvm-flags /proc/PID/cmdline, or --jvm-flags none";

/// Adds the flags of `sources` to the settings of a file that has the keys `written`. Returns the JAAS file that they name.
pub(super) fn take(
    sources: &[String],
    written: &[String],
    settings: &mut SourceSettings,
) -> Result<Option<String>, String> {
    let mut flags = Vec::new();
    for source in sources.iter().filter(|source| *source != "none") {
        flags.extend(read(source, &mut settings.replaced).map_err(|problem| format!("--jvm-flags: {problem}"))?);
    }
    if flags.is_empty() && !sources.iter().any(|source| source == "none") {
        settings.replaced.push(MISSING.to_owned());
    }

    let mut jaas = None;
    for (property, value) in flags {
        if property == JAAS {
            jaas = Some(value.trim_start_matches('=').trim_start_matches("file:").to_owned());
            continue;
        }

        let name = property.strip_prefix("zookeeper.").unwrap_or(&property);
        let has_prefix = name != property;
        let setting = SourceSetting { place: String::new(), name: format!("-D{property}"), value };
        if let Some(effect) = lost_access_rule(name, &setting.value) {
            settings.replaced.push(format!("warning: {}: ignored: {effect}", setting.named()));
            continue;
        }

        let why = match KEYS.iter().find(|(known, _)| *known == name) {
            None if UNPREFIXED.iter().any(|known| known.eq_ignore_ascii_case(name)) => {
                "ZooKeeper reads no flag of this name"
            }
            None if !has_prefix || ["log.", "root.logger", "jmx."].iter().any(|start| name.starts_with(start)) => {
                continue;
            }
            None => "it has no counterpart",
            Some(_) if FILE_ONLY.iter().any(|start| name.starts_with(start)) => "ZooKeeper reads it only from zoo.cfg",
            Some(_) if has_prefix == UNPREFIXED.contains(&name) => "ZooKeeper reads no flag of this name",
            Some(_) if has_prefix && written.iter().any(|key| key == name) => "zoo.cfg overrides it, as in ZooKeeper",
            Some((_, Translation::None(why))) => *why,
            Some(_) if name != RULES && setting.value.contains(['$', '`']) => {
                return Err(format!(
                    "{}: the value has a shell variable. Write it out, or pass /proc/PID/cmdline",
                    setting.named()
                ));
            }
            Some(_) => {
                settings.insert(name, setting);
                continue;
            }
        };
        settings.replaced.push(format!("{}: ignored: {why}", setting.named()));
    }
    Ok(jaas)
}

/// The properties in a text, or in the file that it names.
fn read(source: &str, remarks: &mut Vec<String>) -> Result<Vec<(String, String)>, String> {
    let path = Path::new(if source == "-" { "/dev/stdin" } else { source });
    let is_text = source.is_empty() || source.starts_with('-') || source.contains(['=', ' ', '\n']);
    if is_text && !path.exists() {
        return Ok(of_text(source, remarks));
    }

    let mut bytes = Vec::new();
    let length = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if length.map_err(|error| format!("cannot read {source}: {error}"))? as u64 > FILE_BYTES_MAX {
        return Err(format!("{source} is too large: the limit is {FILE_BYTES_MAX} bytes"));
    }

    match text::decode(&bytes) {
        Ok(text) => Ok(of_text(&text, remarks)),
        // The kernel ends each argument with a zero byte.
        Err(_) if bytes.ends_with(&[0]) => {
            let text = String::from_utf8_lossy(&bytes);
            let flags = text.split('\0').filter_map(|word| word.strip_prefix("-D")?.split_once('='));
            note_hidden_flags(&text, remarks);
            let [mut all, last] = of_environment(path, remarks);
            all.extend(flags.map(|(name, value)| (name.to_owned(), value.to_owned())).chain(last));
            Ok(all)
        }
        Err(problem) => Err(format!("{source}: {problem}")),
    }
}

/// The properties that a JVM takes from its variables: those before its command line `/proc/PID/cmdline`, and those behind it.
fn of_environment(command_line: &Path, remarks: &mut Vec<String>) -> [Vec<(String, String)>; 2] {
    let file = command_line.with_file_name("environ");
    let bytes = std::fs::read(&file).unwrap_or_else(|error| {
        remarks.push(format!(
            "warning: cannot read {}: {error}. If the server has JAVA_TOOL_OPTIONS, JDK_JAVA_OPTIONS or _JAVA_OPTIONS, \
             pass them with --jvm-flags too",
            file.display()
        ));
        Vec::new()
    });
    let text = String::from_utf8_lossy(&bytes);
    let [tool, launcher, last] = ["JAVA_TOOL_OPTIONS=", "JDK_JAVA_OPTIONS=", "_JAVA_OPTIONS="].map(|name| {
        of_text(text.split('\0').find_map(|variable| variable.strip_prefix(name)).unwrap_or_default(), remarks)
    });
    [[tool, launcher].concat(), last]
}

/// Warns of flags that a command line does not show. Kafka's script puts them behind a long class path, where `ps` may cut the line.
fn note_hidden_flags(text: &str, remarks: &mut Vec<String>) {
    let words: Vec<&str> = text.split(['\0', ' ', '\t', '\n']).collect();
    if words.iter().any(|word| word.starts_with('@') || word.starts_with("-XX:VMOptionsFile=")) {
        remarks.push(
            "warning: the JVM reads more flags from an @ file or a VMOptionsFile. Pass it with --jvm-flags too"
                .to_owned(),
        );
    }
    let has_program = words.iter().any(|word| *word == "java" || word.ends_with("bin/java"));
    if has_program && !words.iter().any(|word| *word == "-jar" || word.starts_with("org.")) {
        remarks.push(
            "warning: --jvm-flags shows no main class, so the line may be cut off. `ps -efww` shows all of it"
                .to_owned(),
        );
    }
}

/// The properties in the output of `ps`, a script or a unit file.
fn of_text(text: &str, remarks: &mut Vec<String>) -> Vec<(String, String)> {
    let text = text::plain_characters(text)
        .replace(['\u{2013}', '\u{2014}'], "-")
        .replace("\\\"", "\"")
        .replace("\",\"", "\" \"");

    let mut flags = Vec::new();
    note_hidden_flags(&text, remarks);
    let mut has_variables = false;
    for line in text.lines() {
        let mut words = line.split_whitespace().take_while(|word| !word.starts_with('#')).peekable();
        while let Some(word) = words.next() {
            let flag = word.split_once("-D").filter(|(before, _)| !before.ends_with(char::is_alphanumeric));
            let Some((name, value)) = flag.and_then(|(_, flag)| flag.split_once('=')) else {
                has_variables |= word.contains('$');
                continue;
            };

            // `ps` shows no quotes around a value with blanks.
            let has_blanks = value.starts_with(QUOTES)
                || [RULES, "Provider.superUser", "whitelist", "schemes"].iter().any(|end| name.ends_with(end));
            let mut value = value.to_owned();
            while has_blanks
                && !value.trim_end_matches([';', ',']).ends_with(QUOTES)
                && let Some(more) = words.next_if(|next| continues_value(next))
            {
                value.push(' ');
                value.push_str(more);
            }
            let value = value.trim_start_matches(QUOTES).split(QUOTES).next().unwrap_or_default();
            flags.push((name.to_owned(), value.trim_end_matches([';', '\\', '}', ' ']).to_owned()));
        }
    }

    if has_variables {
        remarks.push(
            "warning: --jvm-flags has shell variables, which may hold more flags. /proc/PID/cmdline shows them all"
                .to_owned(),
        );
    }
    flags
}

/// Whether a word is neither a flag, a variable nor the main class.
fn continues_value(word: &str) -> bool {
    !["-", "$", "org.", "com.", "io."].iter().any(|start| word.trim_start_matches(QUOTES).starts_with(start))
}
