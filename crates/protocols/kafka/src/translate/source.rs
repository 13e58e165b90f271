//! A `server.properties` as the controller's listener sees it: settings with its prefix replace the plain ones. Translates nothing.

use std::collections::BTreeMap;
use std::path::Path;

use settings::text;
use settings::translation::{SourceSetting, SourceSettings, properties};

use super::keys::{self, Translation};

/// What stands before the name of a listener in its own settings.
pub(super) const LISTENER: &str = "listener.name.";

/// Values that decide which clients get in, so they count exactly as Kafka reads them: with quotes and notes, and in ISO 8859-1.
const LITERAL: [&str; 5] = [
    "super.users",
    "allow.everyone.if.no.acl.found",
    "ssl.client.auth",
    "ssl.principal.mapping.rules",
    "sasl.jaas.config",
];

/// The beginnings of the settings that a listener can have for itself.
const OF_LISTENERS: [&str; 7] = [
    "ssl.",
    "sasl.",
    "connections.max.reauth.ms",
    "max.connection.creation.rate",
    "num.network.threads",
    "principal.builder.class",
    "security.providers",
];

/// Limits that hold for the whole node even if a listener has its own.
const BOTH_HOLD: [&str; 2] = ["max.connections", "max.connection.creation.rate"];

/// The settings of a file by their names as they are written.
pub(super) fn read(path: &Path) -> Result<SourceSettings, String> {
    let shown = path.display().to_string();
    let text = text::read(path).map_err(|problem| format!("{shown}: {problem}"))?;
    let all = properties::read(&shown, &text);
    let literal = properties::read(&shown, &as_latin_1(&text)).into_iter();
    let literal: BTreeMap<_, _> = literal.map(|(setting, _)| (setting.named(), setting.value)).collect();

    // An empty value takes back all earlier ones.
    let emptied = all.iter().enumerate().filter(|(_, (setting, _))| setting.value.is_empty());
    let emptied: BTreeMap<_, _> = emptied.map(|(at, (empty, _))| (empty.name.clone(), at)).collect();

    let mut settings = SourceSettings::default();
    for (at, (mut setting, is_read_so)) in all.into_iter().enumerate() {
        let lower = setting.name.to_lowercase();
        let is_known = is_for_controllers(&lower);
        if is_known && lower != setting.name {
            return Err(format!("{}: Kafka ignores this name. Write {lower}, or remove the line", setting.named()));
        }
        if !is_read_so && LITERAL.contains(&plain_name(&lower)) {
            return Err(format!(
                "{}: Kafka takes the quotes or the note as part of the value. Remove them, or write \\# for a # in the value",
                setting.named()
            ));
        }

        if LITERAL.contains(&plain_name(&lower)) {
            let ignored =
                || format!("{}: Kafka ignores this line. Remove the invisible characters from it", setting.named());
            setting.value = literal.get(&setting.named()).cloned().ok_or_else(ignored)?;
        }
        if emptied.get(&setting.name).is_some_and(|last| *last > at) {
            continue;
        }

        let name = setting.name.clone();
        // A part of a key or a password on a line of its own looks like a name, and names become comments.
        let is_name = |sign: char| sign.is_ascii_lowercase() || sign.is_ascii_digit() || "._-".contains(sign);
        if !((is_known || name.contains('.')) && name.chars().all(is_name)) {
            "this line".clone_into(&mut setting.name);
        }
        settings.insert(&name, setting);
    }
    Ok(settings)
}

/// Kafka takes each byte of the file for a character, so brokers send a password `ä` as `Ã¤`. Escapes keep these characters as they are.
fn as_latin_1(text: &str) -> String {
    let sign = |byte: u8| if byte.is_ascii() { char::from(byte).to_string() } else { format!("\\u{byte:04x}") };
    text.bytes().map(sign).collect()
}

/// Whether a controller's file may have this setting in a way that matters to the translation.
pub(crate) fn is_for_controllers(name: &str) -> bool {
    !matches!(keys::find(plain_name(name)), None | Some(Translation::Brokers | Translation::No(_)))
}

/// The name without the listener and the SASL mechanism in front of it.
pub(super) fn plain_name(name: &str) -> &str {
    let name = name.strip_prefix(LISTENER).and_then(|rest| rest.split_once('.')).map_or(name, |(_, rest)| rest);
    let rest = name.split_once('.').map(|(_, rest)| rest);
    rest.filter(|rest| rest.starts_with("sasl.") || *rest == "connections.max.reauth.ms").unwrap_or(name)
}

/// The settings that hold for a listener. Those of a mechanism keep its name in front, as in `plain.sasl.jaas.config`. Those of other
/// listeners keep their whole names.
pub(super) fn for_listener(all: &SourceSettings, listener: &str) -> SourceSettings {
    let prefix = format!("{LISTENER}{}.", listener.to_lowercase());
    let mut settings = all.clone();
    for (whole, own) in all.iter() {
        let Some(name) = whole.strip_prefix(&prefix) else { continue };
        let number = |setting: &SourceSetting| setting.value.parse::<i64>().ok();
        let is_taken = if BOTH_HOLD.contains(&name) {
            all.get(name).is_none_or(|of_node| number(own) < number(of_node))
        } else {
            OF_LISTENERS.iter().any(|start| plain_name(whole).starts_with(start))
        };
        if is_taken {
            settings.insert(name, own.clone());
        }
    }
    settings
}

/// The items of a list.
pub(super) fn items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}
