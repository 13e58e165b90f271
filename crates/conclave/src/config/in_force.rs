//! The settings of a running member for its admin address, and the rule for which of them must be equal on all members.
//!
//! The leader decides by its own settings, so a member that missed a change behaves differently once it leads. Each key is therefore
//! compared, also a new one, unless its marks or its section say that it describes the member's machine or its listeners.

use std::collections::{BTreeMap, BTreeSet};

use settings::{KeyDescription, Mark};

use super::{Configuration, Keyed as _, common, section_of};

/// Sections that each member may set for itself.
const OWN_SECTIONS: [&str; 6] = ["admin", "audit", "backup", "bootstrap", "console", "tls"];

fn must_be_equal(key: &KeyDescription) -> bool {
    let is_local = key.has(Mark::Local) || key.has(Mark::Listen) || key.names_file();
    !is_local && !OWN_SECTIONS.contains(&section_of(key.name))
}

impl Configuration {
    /// The value of a key, unless it is the hash of a password, or a URL with a user.
    fn show_without_secret(&self, name: &str) -> String {
        let value = self.show(name);
        let is_hash = self.states(name) && Configuration::is_marked(name, Mark::PasswordHash);
        let is_secret = is_hash || (value.contains("://") && value.contains('@'));
        if is_secret { "(hidden)".to_owned() } else { value }
    }

    /// The order of the lines and the comments of a file do not count. An unreadable file has a problem of its own.
    fn passwords_of(&self, name: &str) -> Option<String> {
        if Configuration::is_marked(name, Mark::PasswordHash) {
            return Some(self.show(name));
        }
        if !Configuration::is_marked(name, Mark::Passwords) {
            return None;
        }

        let text = settings::text::read(&self.base.join(self.show(name))).ok()?;
        let lines: BTreeSet<&str> =
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        Some(Vec::from_iter(lines).join("\n"))
    }
}

impl admin::Settings for Configuration {
    fn in_force(&self) -> BTreeMap<String, String> {
        Configuration::keys().iter().map(|key| (key.name.to_owned(), self.show_without_secret(key.name))).collect()
    }

    fn shared(&self) -> BTreeMap<String, String> {
        let names = common(self).into_keys().filter(|name| Configuration::find(name).is_some_and(must_be_equal));
        names.map(|name| (name.clone(), self.show_without_secret(&name))).collect()
    }

    fn passwords(&self) -> BTreeMap<String, String> {
        self.stated.iter().filter_map(|name| Some((name.clone(), self.passwords_of(name)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use admin::Settings as _;

    use super::*;

    fn with(keys: &[(&str, &str)]) -> Configuration {
        let mut configuration = Configuration::default();
        for (name, value) in keys {
            configuration.read(name, value).unwrap();
        }
        configuration.derive_defaults();
        configuration
    }

    #[test]
    fn each_key_that_the_manual_wants_equal_is_compared() {
        for key in Configuration::keys().iter().filter(|key| key.help.contains("he same on all members")) {
            assert!(must_be_equal(key) || key.name == "kafka.first_release", "{}", key.name);
        }
    }

    #[test]
    fn the_connections_of_the_leader_are_compared_but_not_those_of_a_listener() {
        let keys = [("sentinel.server_connections", "100"), ("sentinel.connections", "100")];
        assert_eq!(Vec::from_iter(with(&keys).shared().into_keys()), ["sentinel.server_connections"]);
    }

    #[test]
    fn derived_values_defaults_and_keys_of_the_machine_are_not_compared() {
        let keys = [
            ("limits.memory_bytes", "1GiB"),
            ("timing.heartbeat", &Configuration::default().show("timing.heartbeat")),
            ("backup.folder", "/mnt/backup"),
            ("redis.password_file", "passwords"),
            ("limits.threads", "3"),
        ];
        assert_eq!(Vec::from_iter(with(&keys).shared().into_keys()), ["limits.memory_bytes"]);
    }

    #[test]
    fn secrets_are_not_shown() {
        let configuration =
            with(&[("zookeeper.super_digest", "super:secret"), ("eureka.peers", "http://a:secret@h/eureka")]);
        assert!(!format!("{:?} {:?}", configuration.in_force(), configuration.shared()).contains("secret"));
        assert_eq!(configuration.passwords()["zookeeper.super_digest"], "super:secret");
    }

    #[test]
    fn only_the_passwords_of_a_file_count() {
        let passwords = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            with(&[("kafka.sasl_users", file.path().to_str().unwrap())]).passwords()
        };
        assert_eq!(passwords("a:1\nb:2\n"), passwords("# users\r\nb:2\r\n\r\na:1"));
        assert_ne!(passwords("a:1\nb:2\n"), passwords("a:1\nb:3\n"));
    }
}
