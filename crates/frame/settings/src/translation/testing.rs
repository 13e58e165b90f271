//! For tests of translations: the keys of one protocol without the program. All other keys take any value.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::{ClientPort, Schema};
use crate::Section;

/// The configuration of a program that has a single protocol.
pub struct OneProtocol {
    /// The protocol's port.
    pub port: ClientPort,
    /// The protocol's settings, with their defaults.
    pub section: Section,
}

/// A translation, read as a member would read it.
pub struct Translated {
    /// The translation.
    pub text: String,
    /// The protocol's settings.
    pub section: Section,
    table: Table,
}

impl OneProtocol {
    fn has(&self, key: &str) -> bool {
        self.section.keys().iter().any(|known| known.name == key)
    }

    /// Reads a translation.
    ///
    /// # Errors
    /// It is no TOML, or has a key or value that the protocol does not know.
    pub fn read(&self, text: &str) -> Result<Translated, String> {
        let table: Table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
        let mut section = self.section.clone();
        if let Some(Value::Table(values)) = table.get(self.port.name) {
            for (name, value) in values {
                let key = format!("{}.{name}", self.port.name);
                if !self.has(&key) {
                    return Err(format!("unknown key {key}"));
                }
                section.read(&key, &shown(value)).map_err(|problem| format!("{key} {problem}"))?;
            }
        }
        Ok(Translated { text: text.to_owned(), section, table })
    }
}

impl Schema for OneProtocol {
    fn client_ports(&self) -> Vec<ClientPort> {
        vec![self.port]
    }

    fn clamped(&self, key: &str, text: &str) -> Result<(String, bool), String> {
        match key.split_once('.') {
            Some((section, _)) if section == self.port.name && !self.has(key) => Err("is an unknown key".to_owned()),
            _ if self.has(key) => self.section.clamped(key, text),
            _ => Ok((text.to_owned(), true)),
        }
    }

    fn default_value(&self, key: &str) -> String {
        if self.has(key) { self.section.show(key) } else { "0".to_owned() }
    }

    fn lines(&self, values: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut sections: BTreeMap<String, String> = BTreeMap::new();
        for (key, value) in values {
            let (section, name) = key.split_once('.').unwrap_or(("", key));
            let value = Value::String(value.clone());
            sections.entry(section.to_owned()).or_default().push_str(&format!("{name} = {value}\n"));
        }
        sections
    }

    fn check(&self, text: &str) -> Result<(), String> {
        self.read(text).map(drop)
    }
}

impl Translated {
    /// The value of a key, as text. `None` if the translation does not state it.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<String> {
        let value = match key.split_once('.') {
            Some((section, name)) => self.table.get(section)?.get(name)?,
            None => self.table.get(key)?,
        };
        Some(shown(value))
    }

    /// The value of a key of each member, in their order.
    #[must_use]
    pub fn members(&self, key: &str) -> Vec<String> {
        let members = self.table.get("members").and_then(Value::as_array).into_iter().flatten();
        members.filter_map(|member| member.get(key)).map(shown).collect()
    }
}

fn shown(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
