//! The listener on which a controller serves brokers: its name, its addresses and its security protocol.

use settings::translation::{Address, SourceSettings};

use super::source::items;

/// The first of `controller.listener.names`.
pub(super) struct Listener {
    /// In upper case, as Kafka compares it.
    pub(super) name: String,
    /// Where it listens.
    pub(super) bound: Address,
    /// Where others reach it, if the file says so.
    pub(super) advertised: Option<Address>,
    pub(super) has_tls: bool,
    pub(super) has_sasl: bool,
}

const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

impl Listener {
    /// # Errors
    /// The settings are those of no controller, or Kafka would not start with them.
    pub(super) fn of(settings: &SourceSettings, file: &str) -> Result<Listener, String> {
        let needed = |name: &str| {
            settings
                .get(name)
                .ok_or_else(|| format!("{file}: {name} is missing: use the server.properties of a KRaft controller"))
        };

        let roles = needed("process.roles")?;
        if !items(&roles.value).any(|role| role == "controller") {
            return Err(format!(
                "{}: the role `controller` is missing. Translate the file of a controller",
                roles.shown()
            ));
        }

        let names = needed("controller.listener.names")?;
        let name = items(&names.value).next().unwrap_or_default().to_uppercase();
        let listeners = needed("listeners")?;
        let address = |setting: &str| {
            let Some(setting) = settings.get(setting) else { return Ok(None) };
            let Some(text) = entry(&setting.value, "://", &name) else { return Ok(None) };
            Address::read(text).map(Some).ok_or_else(|| format!("{}: write {name}://HOST:PORT", setting.shown()))
        };
        let bound = address("listeners")?
            .ok_or_else(|| format!("{}: the listener of {} is missing", listeners.shown(), names.shown()))?;

        let protocol = match settings.get("listener.security.protocol.map") {
            Some(map) => entry(&map.value, ":", &name)
                .map(str::to_uppercase)
                .filter(|protocol| PROTOCOLS.contains(&&**protocol))
                .ok_or_else(|| format!("{}: map {name} to one of {}", map.shown(), PROTOCOLS.join(", ")))?,
            None if PROTOCOLS.contains(&&*name) => name.clone(),
            None => PROTOCOLS[0].to_owned(),
        };

        let advertised = address("advertised.listeners")?;
        Ok(Listener {
            name,
            bound,
            advertised,
            has_tls: protocol.ends_with("SSL"),
            has_sasl: protocol.starts_with("SASL"),
        })
    }
}

/// What a list says of a listener.
fn entry<'a>(list: &'a str, separator: &str, listener: &str) -> Option<&'a str> {
    let mut entries = items(list).filter_map(|item| item.split_once(separator));
    entries.find(|(name, _)| name.trim().eq_ignore_ascii_case(listener)).map(|(_, value)| value.trim())
}
