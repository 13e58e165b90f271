//! The files that a configuration names, and whether the member can use them.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use tls::{Acceptor, ClientCertificates};

use super::{Configuration, Keyed as _, section_of};
use crate::protocols::FRONT_ENDS;

impl Configuration {
    /// The file that a key names or inherits. `None` also for an unknown key.
    pub(super) fn file_of(&self, key: &str) -> Option<PathBuf> {
        if !self.stated.contains(key) && !self.inherited.contains(key) {
            return None;
        }
        let file = self.show(key);
        if file == Configuration::default().show(key) { None } else { Some(self.base.join(file)) }
    }
}

/// Each key with a file that this member needs and this user cannot read, with a sentence about it.
pub(crate) fn unreadable_files(configuration: &Configuration) -> Vec<(&'static str, String)> {
    let default = Configuration::default();
    let keys =
        Configuration::keys().iter().filter(|key| key.names_file() && !configuration.inherited.contains(key.name));
    let mut named: Vec<(&str, String)> = keys.map(|key| (key.name, configuration.show(key.name))).collect();
    named.retain(|(key, file)| *file != default.show(key));
    for &front_end in FRONT_ENDS {
        named.extend(configuration.protocols.of(front_end).files_in_values());
        if configuration.listen_on(front_end.name).is_none() {
            named.retain(|(key, _)| section_of(key) != front_end.name);
        }
    }
    let unreadable = |(key, file): (&'static str, String)| {
        let path = configuration.base.join(file);
        let problem = try_to_read(&path).err()?;
        Some((key, format!("cannot read {} ({key}): {problem}. The member needs it to start", path.display())))
    };
    let audit = configuration.audit.check_file(&configuration.base).map(|problem| ("audit.file", problem));
    named.into_iter().filter_map(unreadable).chain(audit).collect()
}

/// What is wrong with the content of the files that this member needs. A protocol with an `unreadable` file is skipped: the
/// configuration may be checked on another machine.
pub(crate) fn invalid_files(configuration: &Configuration, unreadable: &[(&str, String)]) -> Vec<String> {
    let is_readable = |name: &str| unreadable.iter().all(|(key, _)| section_of(key) != name);
    let checked = FRONT_ENDS
        .iter()
        .filter(|front_end| configuration.listen_on(front_end.name).is_some() && is_readable(front_end.name));
    let accounts =
        if is_readable(super::ADMIN) { configuration.accounts.open(&configuration.base).err() } else { None };
    checked
        .flat_map(|&front_end| configuration.protocols.of(front_end).check_files(&configuration.base))
        .chain(accounts)
        .collect()
}

/// A sentence for each port whose certificate, key and CAs can be read, but not loaded, and for a certificate that peers would refuse.
pub(crate) async fn unusable_certificates(configuration: &Configuration) -> Vec<String> {
    let served =
        FRONT_ENDS.iter().map(|front_end| front_end.name).filter(|name| configuration.listen_on(name).is_some());
    let problem = |section: &str| {
        let file = |ending: &str| configuration.file_of(&format!("{section}.tls_{ending}"));
        let certificate = file("certificate")?;
        let key = file("key")?;
        let client_authorities = file("client_authorities").or_else(|| file("authorities"));
        [&certificate, &key]
            .into_iter()
            .chain(&client_authorities)
            .try_for_each(|file| try_to_read(file).map(drop))
            .ok()?;

        let clients =
            if client_authorities.is_some() { ClientCertificates::Required } else { ClientCertificates::Ignored };
        let error = Acceptor::new(tls::Settings {
            certificate,
            key,
            client_authorities,
            clients,
            application_protocols: Vec::new(),
        })
        .err()?;
        Some(format!("{error}. The member needs it to start"))
    };

    let mut problems: Vec<String> = served.chain(["peers", "console"]).filter_map(problem).collect();
    // Most ports share their certificate.
    problems.dedup();

    if let Ok(Some(encryption)) = configuration.encryption()
        && let Err(error) = encryption.mutual.check_own_certificate(&configuration.own().addresses[super::PEER]).await
    {
        problems.push(format!("peers with these peers.tls_authorities refuse this member's certificate: {error}"));
    }
    problems
}

/// A folder can be opened as well, so a byte is read.
fn try_to_read(path: &Path) -> io::Result<usize> {
    File::open(path)?.read(&mut [0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_whose_text_begins_with_a_file_is_known_to_name_one() {
        for key in Configuration::keys().iter().filter(|key| key.allowed == "text") {
            let is_file = key.help.split([' ', '.', ',']).take(3).any(|word| word.eq_ignore_ascii_case("file"));
            assert!(key.names_file() || !is_file, "{}: declare it with the mark `File`", key.name);
        }
    }

    #[test]
    fn missing_files_of_served_protocols_are_named_with_their_keys() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("there.pem"), "x").unwrap();
        let text = "ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"h:1\"\n\
                    etcd = \"h:2\"\nzookeeper = \"h:3\"\nadmin = \"h:4\"\n\
                    [peers]\ntls_certificate = \"there.pem\"\ntls_key = \"a\"\ntls_authorities = \".\"\n\
                    [etcd]\ntokens = \"jwt,sign-method=HS256,priv-key=b\"\n[zookeeper]\nsasl_users = \"c\"\n\
                    [rocketmq]\ntls_certificate = \"d\"\ntls_key = \"e\"\n";
        let configuration = crate::config::parse(&folder.path().join("m1.toml"), text).unwrap().configuration;
        let keys: Vec<&str> = unreadable_files(&configuration).into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, ["peers.tls_key", "peers.tls_authorities", "zookeeper.sasl_users", "etcd.tokens"]);
    }
}
