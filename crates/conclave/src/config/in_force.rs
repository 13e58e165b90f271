//! The settings of a running member for its admin address, and the rule for which of them must be equal on all members.
//!
//! The leader decides by its own settings, so a member that missed a change behaves differently once it leads. Each key is therefore
//! compared, also a new one, unless it describes the member's machine or its listeners.

use std::collections::{BTreeMap, BTreeSet};

use settings::KeyDescription;

use super::{Configuration, Keyed as _, common};

/// Sections that each member may set for itself.
const OWN_SECTIONS: [&str; 6] = ["admin.", "audit.", "backup.", "bootstrap.", "console.", "tls."];

/// Parts of the names of other such keys.
const OWN_KEYS: &[&str] = &[
    // Listeners, and the member's names.
    "_listen",
    "connections",
    ".tls_client_optional",
    ".tls_mode",
    ".tls_on_plain_port",
    ".tls_required",
    "etcd.tokens",
    "eureka.peers",
    "registry.login_optional",
    "zookeeper.kerberos_principal",
    "zookeeper.read_only_mode",
    // The machine's cores, disk and network.
    "threads",
    "_per_second",
    "_log_bytes",
    "limits.reserve_segments",
    "limits.scrub_interval",
    "limits.segment_bytes",
    // Keys that count only at the beginning.
    "first_revision",
    ".first_release",
    ".awaits_import",
];

/// The ends of the keys that name files with the passwords of clients.
const PASSWORD_FILES: [&str; 3] = [".password_file", ".sasl_users", ".digest_users"];

/// The end of a key whose value is the hash of a password.
const PASSWORD_HASH: &str = ".super_digest";

fn must_be_equal(key: &KeyDescription) -> bool {
    !key.names_file()
        && !OWN_SECTIONS.iter().any(|section| key.name.starts_with(section))
        && !OWN_KEYS.iter().any(|part| key.name.contains(part))
}

impl Configuration {
    /// The value of a key, unless it is the hash of a password, or a URL with a user.
    fn show_without_secret(&self, name: &str) -> String {
        let value = self.show(name);
        let is_secret =
            (name.ends_with(PASSWORD_HASH) && self.states(name)) || (value.contains("://") && value.contains('@'));
        if is_secret { "(hidden)".to_owned() } else { value }
    }

    /// The order of the lines and the comments of a file do not count. An unreadable file has a problem of its own.
    fn passwords_of(&self, name: &str) -> Option<String> {
        if name.ends_with(PASSWORD_HASH) {
            return Some(self.show(name));
        }
        PASSWORD_FILES.iter().find(|end| name.ends_with(**end))?;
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
        for part in OWN_KEYS {
            assert!(Configuration::keys().iter().any(|key| key.name.contains(part)), "no key has {part}");
        }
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
