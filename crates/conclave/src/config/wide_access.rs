//! Checks for settings that let more clients in than they seem to. It finds the protocols' keys by their endings.

use admin::{PortAccess, Role};
use frontend::security::credentials::Proxies;
use tls::Bundle;

use super::{ADMIN, Configuration, PEER};

impl Configuration {
    /// The warnings about one port.
    pub(super) fn wide_access(&self, port: &PortAccess) -> Vec<String> {
        let found = match port.port.as_str() {
            PEER => [self.optional_peer_tls(), None],
            ADMIN => [self.unneeded_accounts(), None],
            "console.listen" => [self.shared_authority("console"), self.wide_proxies()],
            section if port.is_guarded => [self.shared_authority(section), None],
            section => [self.shared_authority(section), self.unused_authority(section)],
        };
        found.into_iter().flatten().collect()
    }

    fn optional_peer_tls(&self) -> Option<String> {
        let text = "peers.tls_optional lets a client without a certificate act as a member: remove it once all members have TLS";
        (self.peers_tls.certificate.is_some() && self.peers_tls.client_optional).then(|| text.to_owned())
    }

    fn unneeded_accounts(&self) -> Option<String> {
        let text = "admin.anonymous_role makes every client an operator, so nobody needs an account: remove that key";
        (self.accounts.exist() && self.stranger_role() == Role::Operator).then(|| text.to_owned())
    }

    fn wide_proxies(&self) -> Option<String> {
        let text = "console.trusted_proxies has a network of more than 256 addresses, and each can log in by two headers: \
                    list only the addresses of the proxy";
        let proxies = Proxies::parse("", self.login_proxies()?).ok()?;
        proxies.has_wide_network().then(|| text.to_owned())
    }

    /// The addresses whose headers name a user of the console.
    pub(super) fn login_proxies(&self) -> Option<&str> {
        if self.console.proxy_user_header.is_some() { self.console.trusted_proxies.as_deref() } else { None }
    }

    /// Two keys with the same path need no file: the configuration may be checked on another machine.
    fn shared_authority(&self, section: &str) -> Option<String> {
        let key = format!("{section}.tls_client_authorities");
        let clients = self.file_of(&key)?;
        let members = self.file_of("peers.tls_authorities")?;
        let is_shared = clients == members || Bundle::in_use(&clients)?.is_trusted_by(&Bundle::in_use(&members)?);
        if !is_shared {
            return None;
        }

        Some(format!(
            "peers.tls_authorities trusts a CA of {key}, so each of these clients can act as a member and download all data: \
             give the members a CA of their own"
        ))
    }

    /// With a certificate of its own, a protocol follows its original, which may take clients without TLS.
    fn unused_authority(&self, section: &str) -> Option<String> {
        self.file_of(&format!("{section}.tls_client_authorities"))?;
        let choices = ["tls_mode", "tls_listen", "tls_client_optional", "tls_required", "tls_on_plain_port"];
        let is_chosen = choices.iter().any(|key| self.stated.contains(&format!("{section}.{key}")));
        if is_chosen {
            return None;
        }

        Some(format!(
            "{section}.tls_client_authorities is set, but a client without TLS needs no certificate: set {section}.tls_mode to required"
        ))
    }
}

#[cfg(test)]
mod tests {
    use test_kit::Authority;

    #[test]
    fn each_setting_that_lets_more_clients_in_gets_one_warning() {
        let members = Authority::default();
        let clients = Authority::default();
        let [members_pem, clients_pem] =
            [&members, &clients].map(|one| std::fs::read(one.file("authority.pem")).unwrap());
        std::fs::write(members.file("clients.pem"), &clients_pem).unwrap();
        std::fs::write(members.file("both.pem"), [clients_pem, members_pem].concat()).unwrap();
        let start = "ensemble = 'e'\nmember = 'm1'\ndata = 'd'\n[[members]]\nid = 1\nname = 'm1'\npeer = 'h:1'\netcd = 'h:2'\nrocketmq = 'h:9876'\n\
                     zookeeper = 'h:3'\nadmin = 'h:4'\n[tls]\ncertificate = 'c'\nkey = 'k'\n[peers]\ntls_authorities = 'authority.pem'\n";
        let proxy = "[console]\nlisten = 'h:5'\nproxy_user_header = 'u'\nproxy_groups_header = 'g'\noperator_groups = 'o'\ntrusted_proxies";
        for (lines, expected) in [
            ("[etcd]\ntls_client_authorities = 'clients.pem'", None),
            ("[etcd]\ntls_client_authorities = 'authority.pem'", Some("a CA of etcd.tls_client_authorities")),
            ("[etcd]\ntls_client_authorities = 'both.pem'", Some("a CA of etcd.tls_client_authorities")),
            (&format!("{proxy} = '10.0.0.0/24, ::1'"), None),
            (&format!("{proxy} = '10.0.0.1, 0.0.0.0/0'"), Some("console.trusted_proxies")),
            ("tls_optional = true", Some("peers.tls_optional")),
            ("[admin]\noperators_file = 'o'\nanonymous_role = 'operator'", Some("nobody needs an account")),
            ("[zookeeper]\nrequired_schemes = 'digest'", Some("accepts any password")),
            ("[zookeeper]\nrequired_schemes = 'sasl'", Some("no client can log in")),
            (
                "[rocketmq]\ntls_certificate = 'c'\ntls_key = 'k'\ntls_client_authorities = 'clients.pem'",
                Some("rocketmq.tls_mode"),
            ),
        ] {
            let loaded = crate::config::parse(&members.folder().join("m1.toml"), &format!("{start}{lines}\n")).unwrap();
            let ports = loaded.configuration.port_access(None);
            let found: Vec<&String> = ports.iter().flat_map(|port| &port.warnings).collect();
            assert_eq!(found.len(), usize::from(expected.is_some()), "{lines}: {found:?}");
            let is_printed = |text| loaded.warnings.iter().any(|warning| warning.contains(text));
            assert!(expected.is_none_or(is_printed), "{lines}: {found:?}");
        }
    }
}
