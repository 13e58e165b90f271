//! Kerberos as ZooKeeper uses it: the keytab of the settings, and the `sasl` identity of a principal.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use frontend::security::credentials::Reloaded;
use kerberos::{KEYTAB_BYTES_MAX, Keytab, NameRules, Principal};

use super::SASL;
use crate::settings::ZooKeeperOptions;
use crate::wire::Identity;

/// The keys of `principal` in the file of `zookeeper.kerberos_keytab_file`. Without a principal, those of each `zookeeper/HOST`.
pub(crate) fn keytab(file: &Path, principal: Option<&str>) -> Result<Reloaded<Keytab>, String> {
    const KEY: &str = "zookeeper.kerberos_keytab_file";
    let file = file.to_owned();
    let principal = principal.unwrap_or("zookeeper").to_owned();
    Reloaded::open(KEY, move || {
        let mut bytes = Vec::new();
        let read = File::open(&file).and_then(|file| file.take(KEYTAB_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        let parsed = read
            .map_err(|error| format!("cannot read the file: {error}"))
            .and_then(|_| Keytab::parse(&bytes, &principal));
        parsed.map_err(|error| format!("{KEY} = {}: {error}", file.display()))
    })
}

/// Turns principals into identities.
pub(crate) struct Naming {
    rules: NameRules,
    keeps_host: bool,
    keeps_realm: bool,
}

impl Naming {
    pub(crate) fn new(options: &ZooKeeperOptions) -> Result<Naming, String> {
        let rules = NameRules::parse(options.kerberos_auth_to_local.as_deref().unwrap_or_default())
            .map_err(|error| format!("zookeeper.kerberos_auth_to_local: {error}"))?;
        Ok(Naming { rules, keeps_host: !options.kerberos_remove_host, keeps_realm: !options.kerberos_remove_realm })
    }

    /// A principal without a rule keeps its whole name. ZooKeeper takes the name that the client asks for then, whatever it is.
    pub(crate) fn identity(&self, client: &Principal, own_realm: &str) -> Identity {
        let Some(mut name) = self.rules.short_name(client, own_realm) else {
            return Identity::new(SASL, &client.to_string());
        };
        if let Some(host) = &client.host
            && self.keeps_host
        {
            name.extend(["/", host]);
        }
        if self.keeps_realm {
            name.extend(["@", &client.realm]);
        }
        Identity::new(SASL, &name)
    }
}

/// Whether ZooKeeper takes this id in an ACL: any text without `@`, or `name[/host]@REALM`.
pub(super) fn is_valid_id(id: &str) -> bool {
    id.split_once('@').is_none_or(|(name, realm)| name.matches('/').count() <= 1 && !realm.contains(['/', '@']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_principals_with_a_rule_lose_their_host_and_realm() {
        for (kerberos_remove_host, kerberos_remove_realm, own) in
            [(false, false, "hbase/a@OWN"), (true, false, "hbase@OWN"), (false, true, "hbase/a"), (true, true, "hbase")]
        {
            let options =
                ZooKeeperOptions { kerberos_remove_host, kerberos_remove_realm, ..ZooKeeperOptions::default() };
            let naming = Naming::new(&options).unwrap();
            let client = |realm: &str| Principal {
                name: "hbase".to_owned(),
                host: Some("a".to_owned()),
                realm: realm.to_owned(),
            };
            assert_eq!(["OWN", "OTHER"].map(|realm| naming.identity(&client(realm), "OWN").id), [own, "hbase/a@OTHER"]);
        }
    }

    #[test]
    fn an_id_with_a_realm_must_be_a_principal() {
        assert!(["", "bob", "a/b/c", "yarn@", "hbase/a@OWN"].into_iter().all(is_valid_id));
        assert!(!["a@OWN@OWN", "a/b/c@OWN", "a@OWN/b"].into_iter().any(is_valid_id));
    }
}
