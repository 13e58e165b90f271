//! `conclave config from-kafka`: a controller's `server.properties` as a configuration of ours. What has a counterpart is translated,
//! everything else is named, and a guard without a counterpart ends the translation. It starts nothing and connects to nothing.
//!
//! | module | what it holds |
//! |---|---|
//! | [`keys`] | the table of all settings |
//! | [`source`], [`listener`] | the file as Kafka reads it |
//! | [`quorum`] | members, addresses and the cluster ID |
//! | [`security`], [`users`] | TLS, SASL and ACLs |

mod keys;
mod listener;
mod quorum;
mod security;
mod source;
#[cfg(test)]
mod tests;
mod users;

use std::collections::BTreeSet;
use std::path::PathBuf;

use settings::translation::{Document, REQUEST_BYTES_MAX, Schema, SourceSetting, SourceSettings, raise_request_limits};

use self::keys::Translation::{Brokers, Count, Elsewhere, Flag, GroupLimit, Guard, Limit, No, Text, Time};
use self::keys::UNLIMITED;
use self::listener::Listener;
pub(crate) use self::source::is_for_controllers;
use self::source::{LISTENER, items, plain_name};

/// The default of `socket.request.max.bytes`, which the files that come with Kafka state.
const KAFKA_REQUEST_BYTES: u64 = 100 << 20;

/// Convert a Kafka controller's server.properties to a Conclave configuration; lists unsupported settings
#[derive(clap::Parser, Default)]
#[command(name = "from-kafka")]
pub(crate) struct Arguments {
    /// The file of a controller, or of a node that is broker and controller
    file: PathBuf,
    /// All voters, if the file does not list them [default: controller.quorum.voters, or else the bootstrap servers]
    #[arg(long, value_name = "ID@HOST:PORT,...")]
    voters: Option<String>,
    /// Host of this controller among the bootstrap servers, if its listener names none
    #[arg(long)]
    host: Option<String>,
    /// Cluster ID [default: that in `meta.properties` of the controller's log directory]
    #[arg(long)]
    cluster_id: Option<String>,
    /// File for the users of SASL/PLAIN. It is written from their JAAS line unless it exists
    #[arg(long, value_name = "FILE")]
    users_file: Option<PathBuf>,
}

/// The translation of a controller's file.
pub(crate) fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let all = source::read(&arguments.file)?;
    let listener = Listener::of(&all, &arguments.file.display().to_string())?;
    let settings = source::for_listener(&all, &listener.name);

    let mut document = Document::new(schema, &settings);
    "kafka".clone_into(&mut document.ensemble);
    "/var/lib/conclave".clone_into(&mut document.data);
    if let Err(problem) = quorum::translate(&settings, &listener, arguments, &mut document) {
        document.problems.push(problem);
    }

    security::authorizer(&settings, &mut document);
    security::peers(&listener, &mut document);
    if listener.has_tls {
        security::encryption(&settings, &all, &listener, &mut document);
    }
    let mut users = None;
    if listener.has_sasl && security::mechanisms(&settings, &mut document) {
        match users::translate(&settings, arguments.users_file.as_deref(), &mut document) {
            Ok(file) => users = file,
            Err(problem) => document.problems.push(problem),
        }
    }

    from_table(&settings, &listener, &mut document);

    let text = document.finish()?;
    users.iter().try_for_each(users::UsersFile::write)?;
    Ok(text)
}

/// What each setting says by itself.
fn from_table(settings: &SourceSettings, listener: &Listener, document: &mut Document<'_>) {
    let own = format!("{LISTENER}{}.", listener.name.to_lowercase());
    let mut group_limits = Vec::new();
    for (name, setting) in settings.iter() {
        let plain = plain_name(name);
        let is_of_sasl = plain.starts_with("sasl.") || plain == "connections.max.reauth.ms";
        let ignored = match (name.strip_prefix(&own), keys::find(plain)) {
            // It stands in the list a second time, without the prefix.
            (Some(rest), _) if settings.get(rest) == Some(setting) => continue,
            (Some(_), _) => {
                "ignored, as by Kafka: a listener cannot override this setting, or not by a higher limit".to_owned()
            }
            _ if name.starts_with(LISTENER) => format!("ignored: members have only the listener {}", listener.name),
            (_, None) => "ignored: unknown setting".to_owned(),
            (_, Some(Brokers)) => {
                document.note_needless(name, "only brokers read these");
                continue;
            }
            _ if plain.starts_with("ssl.") && !listener.has_tls => format!("ignored: {} has no TLS", listener.name),
            _ if is_of_sasl && !listener.has_sasl => format!("ignored: {} has no SASL", listener.name),
            (_, Some(No(why))) => format!("not supported: {why}"),
            (_, Some(GroupLimit)) => {
                group_limits.extend(number(setting, document).map(|number| format!("{name}={number}")));
                continue;
            }
            (_, Some(translation)) => {
                single(plain, translation, setting, document);
                continue;
            }
        };
        // Without the value, which may be a secret.
        document.remarks.push(format!("{}: {ignored}", setting.named()));
    }

    if !group_limits.is_empty() {
        document.put("kafka.group_limits", &group_limits.join(","));
    }

    if let Some(names) = settings.get("controller.listener.names").filter(|names| items(&names.value).count() > 1) {
        document.remark(names, &format!("members have only the listener {}", listener.name));
    }
    if settings.get("min.insync.replicas").is_none() {
        let unset = "min.insync.replicas is not set. If the brokers' files have it, set kafka.min_in_sync_replicas to the same value";
        document.remarks.push(unset.to_owned());
    }
    if let Some(setting) = settings.get("socket.request.max.bytes") {
        request_bytes(setting, document);
    }
}

fn single(name: &str, translation: keys::Translation, setting: &SourceSetting, document: &mut Document<'_>) {
    let value = setting.value.as_str();
    // Passwords and keys are not translated, so their source does not matter.
    let is_secret = name.ends_with("password") || name == "sasl.jaas.config" || value.contains("-----BEGIN");
    let is_inline =
        ["ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.truststore.certificates"].contains(&name);
    if value.contains("${") && !is_secret && !is_inline {
        return document
            .problems
            .push(format!("{}: config providers are not supported: write the value itself", setting.named()));
    }

    match translation {
        Count(key) | Time(key, _) | Limit(key) => {
            let Some(number) = number(setting, document) else { return };
            match translation {
                Time(_, unit) => document.set(key, &format!("{number}{unit}"), setting),
                Limit(_) if number == 0 => {
                    document.refuse(setting, &format!("not supported: {key} = 0 means no limit"));
                }
                Limit(_) if value == UNLIMITED => document.put(key, "0"),
                _ => document.set(key, &number.to_string(), setting),
            }
        }
        Flag(key) => match &*value.to_lowercase() {
            answer @ ("true" | "false") => document.set(key, answer, setting),
            _ => document.refuse(setting, "must be true or false"),
        },
        Text(_) if name == "ssl.principal.mapping.rules" && value == "DEFAULT" => {}
        Text(key) => document.set(key, value, setting),
        Guard(harmless, why) => {
            let words = |list| items(list).map(str::to_lowercase).collect::<BTreeSet<_>>();
            // Members accept fewer versions than such a list, and no other.
            let is_wider = name == "ssl.enabled.protocols" && words(value).is_superset(&words(harmless));
            if words(value) != words(harmless) && !is_wider {
                let setting = setting.named();
                document
                    .problems
                    .push(format!("{setting}: not supported: {why}. To continue without it, remove the setting"));
            }
        }
        Elsewhere(_) | GroupLimit | No(_) | Brokers => {}
    }
}

fn number(setting: &SourceSetting, document: &mut Document<'_>) -> Option<u64> {
    let number = setting.value.parse().ok();
    if number.is_none() {
        document.refuse(setting, "must be a whole number, 0 or more");
    }
    number
}

/// Room for large requests raises several limits, so it is made only for a size that somebody chose.
fn request_bytes(setting: &SourceSetting, document: &mut Document<'_>) {
    match number(setting, document) {
        Some(KAFKA_REQUEST_BYTES) => {
            document.remark(setting, "Kafka's default, so kafka.max_request_bytes keeps its own, which is lower");
        }
        Some(bytes) => {
            if bytes > REQUEST_BYTES_MAX {
                document.remark(setting, &format!("the maximum request size is {REQUEST_BYTES_MAX} bytes"));
            }
            document.set("kafka.max_request_bytes", &format!("{}B", bytes.min(REQUEST_BYTES_MAX)), setting);
            raise_request_limits(document, bytes);
        }
        None => {}
    }
}
