//! `conclave config from-zoo-cfg`: a ZooKeeper server's configuration as one of ours. What has a counterpart is translated,
//! everything else is named with what takes its place or why there is none. It starts nothing and connects to nothing.

mod encryption;
mod jaas;
mod jvm;
mod keys;
mod servers;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use keys::Translation::{Bytes, Count, Elsewhere, Flag, Limit, Milliseconds, Needless, None as No, Restriction, Text};
use keys::{KEYS, WHITELIST};

use settings::text;
use settings::translation::{
    Document, REQUEST_BYTES_MAX, Schema, SourceSetting, SourceSettings, properties, raise_request_limits, whole,
};

use crate::serve::WORDS;

/// Keys that let more clients or servers in. ZooKeeper ignores them in another letter case, and with quotes or a note.
const OPENING: [&str; 7] = [
    "skipACL",
    "ssl.clientAuth",
    "client.portUnification",
    "portUnification",
    "quorumListenOnAllIPs",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
];

/// Convert a zoo.cfg to a Conclave configuration; lists unsupported settings
#[derive(Default, clap::Parser)]
#[command(name = "from-zoo-cfg")]
pub(crate) struct Arguments {
    /// The server's configuration file. Its dynamic file is read as well
    file: PathBuf,
    /// ID of the server [default: the content of `myid` in its data folder]
    #[arg(long)]
    member: Option<u64>,
    /// Host name or address of this server, if its line has 0.0.0.0
    #[arg(long)]
    host: Option<String>,
    /// Data folder of the member, such as /var/lib/conclave [default: `conclave` in dataDir]
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    /// The server's JVM flags (repeatable): a text such as its line in `ps`, a file such as /proc/PID/cmdline or java.env, `-` for
    /// standard input, or `none`
    #[arg(long, value_name = "TEXT|FILE", allow_hyphen_values = true)]
    jvm_flags: Vec<String>,
    /// The server's JAAS file (`java.security.auth.login.config`), for its Kerberos keytab and principal
    #[arg(long, value_name = "FILE")]
    jaas: Option<PathBuf>,
    /// Run beside ZooKeeper for `conclave import follow`: use another peer port, and keep the client ports closed until the switch
    #[arg(long)]
    live: bool,
}

/// The translation of a server's file, and of the dynamic one that it names.
pub(crate) fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let path = &arguments.file;
    let mut settings = SourceSettings::default();
    let written = take(path, &mut settings)?;
    let jaas_flag = jvm::take(&arguments.jvm_flags, &written, &mut settings)?;

    let jaas_file = match (&jaas_flag, &arguments.jaas) {
        (Some(named), None) => Some(beside(path, named).ok_or_else(|| {
            format!("-Djava.security.auth.login.config={named}: file not found. Pass a copy with --jaas")
        })?),
        _ => arguments.jaas.clone(),
    };

    if let Some(named) = settings.get("dynamicConfigFile").cloned() {
        let file = beside(path, &named.value).ok_or_else(|| {
            format!("{}: file not found. Copy the file with the server.N lines to this path", named.shown())
        })?;
        take(&file, &mut settings)?;
    }

    let Some(folder) = settings.value("dataDir") else {
        return Err(format!(
            "{}: dataDir is missing, so this is not a zoo.cfg. For a dynamic file, translate the zoo.cfg that names it",
            path.display()
        ));
    };
    let own = arguments.member.or_else(|| {
        let file = beside(path, &format!("{folder}/myid"))?;
        text::read(&file).ok()?.trim().parse().ok()
    });

    let mut document = Document::new(schema, &settings);
    from_settings(&settings, &mut document);
    jaas::translate(&settings, jaas_file.as_deref(), jaas_flag.is_some(), &mut document)?;
    servers::translate(&settings, own, arguments.host.as_deref(), &mut document);

    if let Some(data) = &arguments.data {
        data.clone_into(&mut document.data);
    }
    if arguments.live {
        live(&settings, &mut document);
    }
    document.finish()
}

/// A live import joins the servers as an observer, without TLS.
fn live(settings: &SourceSettings, document: &mut Document<'_>) {
    const INSTEAD: &str = "Leave out --live, and use `conclave import zookeeper` with the data folder";
    // The translation of the keys has named the values that are neither true nor false.
    let is_set = |name: &str| is_on(settings, name, &mut document.empty());
    let is_encrypted = is_set("sslQuorum") && !is_set("portUnification");
    let servers = settings.iter().filter(|(name, _)| name.starts_with("server.")).count();
    if servers == 0 || (servers == 1 && servers::may_stand_alone(settings)) {
        document.problems.push(format!("--live: a standalone server has no live import. {INSTEAD}"));
    } else if is_encrypted {
        document.problems.push(format!("--live: sslQuorum=true: a live import does not support TLS. {INSTEAD}"));
    }
    document.await_import("zookeeper");
}

/// The setting of a port for clients, unless it is missing or 0: both turn the port off.
fn open_port<'a>(settings: &'a SourceSettings, name: &str) -> Option<&'a SourceSetting> {
    settings.get(name).filter(|setting| setting.value.parse() != Ok(0_u16))
}

/// The file of this name: as it stands, or in the folder of the file that names it.
fn beside(path: &Path, named: &str) -> Option<PathBuf> {
    let folder = path.parent().unwrap_or(Path::new(""));
    let places = [folder.join(named), PathBuf::from(named), folder.join(Path::new(named).file_name()?)];
    places.into_iter().find(|place| place.is_file())
}

/// Takes the properties of a file, by the names of the table. Letter case does not count. Returns their names as they are written.
fn take(path: &Path, settings: &mut SourceSettings) -> Result<Vec<String>, String> {
    let mut written = Vec::new();
    let shown = path.display().to_string();
    let text = text::read(path).map_err(|problem| format!("{shown}: {problem}"))?;
    for (setting, is_read_so) in properties::read(&shown, &text) {
        written.push(setting.name.clone());
        let name = setting.name.strip_prefix("zookeeper.").unwrap_or(&setting.name);
        let known = KEYS.iter().map(|(known, _)| *known).find(|known| known.eq_ignore_ascii_case(name));
        if let Some(known) = known
            && OPENING.contains(&known)
            && !(is_read_so && known == name)
        {
            return Err(format!(
                "{}: ZooKeeper does not take this line as it is written. Write {known}=value without quotes or a note, or leave it out",
                setting.named()
            ));
        }

        let name = known.unwrap_or(name).to_owned();
        let is_server = name.to_lowercase().starts_with("server.");
        if is_server && setting.value.is_empty() {
            return Err(format!(
                "{}: the server's address is missing: write host:port:port, or remove the line",
                setting.named()
            ));
        }
        settings.insert(&if is_server { name.to_lowercase() } else { name }, setting);
    }
    Ok(written)
}

/// What all keys say but those of the servers.
fn from_settings(settings: &SourceSettings, document: &mut Document<'_>) {
    "zookeeper".clone_into(&mut document.ensemble);
    let folder = settings.value("dataDir").unwrap_or("data");
    document.data = format!("{}/conclave", folder.trim_end_matches('/'));
    for (name, setting) in settings.iter().filter(|(name, _)| !name.starts_with("server.")) {
        single(name, setting, document);
    }
    match settings.get("tickTime") {
        Some(setting) => milliseconds("zookeeper.tick", setting, document),
        None => document.put("zookeeper.tick", "3s"),
    }
    words(settings, document);
    identities(settings, document);
    encryption::clients(settings, document);
    encryption::peers(settings, document);
}

/// What one key says by itself.
fn single(name: &str, setting: &SourceSetting, document: &mut Document<'_>) {
    let value = setting.value.as_str();
    if let Some(effect) = keys::lost_access_rule(name, value) {
        return document.remarks.push(format!("warning: {}: ignored: {effect}", setting.named()));
    }

    let Some((_, translation)) = KEYS.iter().find(|(known, _)| *known == name) else {
        let is_group = ["group.", "weight."].iter().any(|prefix| name.starts_with(prefix));
        let why = if is_group { "hierarchical quorums are not supported" } else { "unknown key" };
        return document.remarks.push(format!("{}: ignored: {why}", setting.named()));
    };

    match translation {
        Elsewhere => {}
        Needless(why) => document.note_needless(name, why),
        No(why) => document.remark(setting, &format!("ignored: {why}")),
        Restriction(why) => {
            if says(setting, document) {
                document.refuse(setting, &format!("{why}. To continue without this restriction, remove the setting"));
            }
        }
        Milliseconds(_) if value == "-1" => {}
        Milliseconds(key) => milliseconds(key, setting, document),
        Limit(key) => {
            if let Some(number) = number(setting, document) {
                document.set(key, &number.max(0).to_string(), setting);
            }
        }
        Count(key) => document.set(key, value, setting),
        Bytes(key) => match whole(value).and_then(|bytes| u64::try_from(bytes).ok()) {
            Some(bytes) => {
                if bytes > REQUEST_BYTES_MAX {
                    document.remark(setting, &format!("the maximum request size is {REQUEST_BYTES_MAX} bytes"));
                }
                let bytes = bytes.min(REQUEST_BYTES_MAX);
                document.set(key, &format!("{bytes}B"), setting);
                raise_request_limits(document, bytes);
            }
            None => document.refuse(setting, "must be a whole number of bytes"),
        },
        Flag(key) => {
            let answer = says(setting, document);
            document.set(key, &answer.to_string(), setting);
        }
        Text(key) => document.set(key, value, setting),
    }
}

/// Yes or no as ZooKeeper reads it, in any letter case. Anything else is refused.
fn says(setting: &SourceSetting, document: &mut Document<'_>) -> bool {
    match setting.value.to_lowercase().as_str() {
        "true" => true,
        "false" => false,
        _ => {
            document.refuse(setting, "must be true or false");
            false
        }
    }
}

/// The same, for a key that may be missing, which is no.
fn is_on(settings: &SourceSettings, name: &str, document: &mut Document<'_>) -> bool {
    settings.get(name).is_some_and(|setting| says(setting, document))
}

fn number(setting: &SourceSetting, document: &mut Document<'_>) -> Option<i64> {
    let number = setting.value.parse().ok();
    if number.is_none() {
        document.refuse(setting, "must be a whole number");
    }
    number
}

fn milliseconds(key: &'static str, setting: &SourceSetting, document: &mut Document<'_>) {
    match number(setting, document) {
        Some(number) if number >= 0 => document.set(key, &format!("{number}ms"), setting),
        Some(_) => document.refuse(setting, "must be a number of milliseconds, 0 or more"),
        None => {}
    }
}

/// The four-letter words that are answered: those of the list that there are, and without a list only one.
fn words(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(setting) = settings.get(WHITELIST) else {
        document.put("zookeeper.words", "srvr");
        return document.remarks.push(format!(
            "{WHITELIST} is not set, so `srvr` is the only enabled four-letter word. zookeeper.words = \"*\" enables all"
        ));
    };
    let wanted = setting.value.split(',').map(str::trim).filter(|word| !word.is_empty());
    let (known, unknown): (Vec<&str>, Vec<&str>) = wanted.partition(|word| *word == "*" || WORDS.contains(word));
    if !unknown.is_empty() {
        document.remark(setting, &format!("unsupported four-letter words: {}", unknown.join(", ")));
    }
    let words = if known.is_empty() { "none".to_owned() } else { known.join(",") };
    document.set("zookeeper.words", &words, setting);
}

/// Whether clients must prove who they are, and whether access lists count.
fn identities(settings: &SourceSettings, document: &mut Document<'_>) {
    let schemes = settings.get("enforce.auth.schemes");
    if is_on(settings, "sessionRequireClientSASLAuth", document) {
        document.put("zookeeper.required_schemes", "sasl");
        document.remarks.push(
            "sessionRequireClientSASLAuth=true: clients must authenticate with SASL. They need zookeeper.kerberos_keytab_file \
             (see --jaas) or zookeeper.sasl_users"
                .to_owned(),
        );
    } else if is_on(settings, "enforce.auth.enabled", document) {
        match schemes {
            Some(setting) => document.set("zookeeper.required_schemes", &setting.value, setting),
            None => {
                document.problems.push(
                    "enforce.auth.enabled=true: enforce.auth.schemes is missing: set it to a scheme, such as sasl"
                        .to_owned(),
                );
            }
        }
    } else if let Some(setting) = schemes {
        document.remark(
            setting,
            "ignored without enforce.auth.enabled=true. Clients connect without authentication, as before",
        );
    }

    if let Some(setting) = settings.get("skipACL") {
        let is_skipped = setting.value == "yes";
        document.put("zookeeper.skip_access_lists", &is_skipped.to_string());
        if !is_skipped && setting.value != "no" {
            document.remark(setting, "access lists (ACLs) stay on, because ZooKeeper turns them off only for `yes`");
        }
    }
}
