//! Ports that bypass the login of another port. A member does not start with one, unless a key accepts it.
//!
//! Commands such as `conclave status` still read such a file, because the member of an older version may run with it.

use std::collections::BTreeSet;

use admin::Role;
use frontend::FrontEnd;
use node::View;
use settings::translation::{Address, is_loopback};

use super::{ADMIN, Configuration, PEER};
use crate::protocols::FRONT_ENDS;

const PEER_REMEDIES: &str = "set peers.tls_certificate, peers.tls_key and peers.tls_authorities, or accept the risk with \
                             the line `tls_optional = true` in [peers]";

const UPGRADE_STEP: &str = "Up to 0.3.0 this file was valid: see \"Before you upgrade from 0.3.0\" in CHANGELOG.md";

impl Configuration {
    /// The reasons for which a member must not start with this file.
    pub(crate) fn access_refusals(&self) -> Vec<String> {
        let registry = self.registry_bypass(None).map(|(_, problem)| problem);
        let found = [self.peer_bypass(None), registry, self.impossible_join()];
        found.into_iter().flatten().map(|problem| format!("{problem}. {UPGRADE_STEP}")).collect()
    }

    /// Without a view of the state, only the logins of the file are known.
    fn has_login(&self, front_end: &FrontEnd, view: Option<&View>) -> bool {
        let ports = (front_end.access.exposure)(self.protocols.of(front_end), view.map(|view| &view.state));
        ports.iter().any(|port| port.has_login)
    }

    /// The served protocols that have a login.
    pub(crate) fn logins(&self, view: Option<&View>) -> Vec<&'static str> {
        self.served().filter(|front_end| self.has_login(front_end, view)).map(|front_end| front_end.name).collect()
    }

    /// Whether the port of this name listens only on loopback, or not at all.
    pub(super) fn is_on_loopback(&self, port: &str) -> bool {
        self.listen_on(port).is_none_or(|listen| are_loopback(listen.address))
    }

    /// The remedies, if a client on another machine can act as a member and no key accepts that.
    pub(crate) fn open_peer_port(&self) -> Option<&'static str> {
        let is_chosen = self.peers_tls.certificate.is_some() || self.peers_tls.client_optional;
        if is_chosen || self.is_on_loopback(PEER) { None } else { Some(PEER_REMEDIES) }
    }

    /// The problem of an open peer port beside a login.
    pub(crate) fn peer_bypass(&self, view: Option<&View>) -> Option<String> {
        let remedies = self.open_peer_port()?;
        let mut logins = self.logins(view);
        if self.accounts.exist() || self.login_proxies().is_some() {
            logins.push(ADMIN);
        }
        if logins.is_empty() {
            return None;
        }

        Some(format!("the peer port has no TLS, so its clients bypass the login of {}: {remedies}", logins.join(", ")))
    }

    /// A served protocol without a login, whose data have a login in another protocol of any member, and that problem.
    pub(crate) fn registry_bypass(&self, view: Option<&View>) -> Option<(&'static str, String)> {
        if self.is_registry_login_optional {
            return None;
        }

        let is_listed = |name: &str| self.members.iter().any(|member| member.addresses.contains_key(name));
        self.served().filter(|front_end| !self.has_login(front_end, view)).find_map(|open| {
            let protocol = open.name;
            let data = open.shared?.name;
            let shares = |other: &FrontEnd| other.shared.is_some_and(|shared| shared.name == data);
            let is_bypassed = |other: &FrontEnd| shares(other) && is_listed(other.name) && self.has_login(other, view);
            let other = FRONT_ENDS.iter().find(|other| is_bypassed(other))?.name;
            let problem = format!(
                "{protocol} has no login, so its clients bypass the login of {other} and change the {data}: set a password file in \
                 [{protocol}], remove members.{protocol}, or accept the risk with the line `login_optional = true` in [registry]"
            );
            Some((protocol, problem))
        })
    }

    /// An empty member asks the leader's admin address to add it, and needs the role `operator` there.
    fn impossible_join(&self) -> Option<String> {
        let has_credentials = self.peers_tls.certificate.is_some() || self.accounts.operators.is_some();
        if !self.limits.auto_join || has_credentials || self.stranger_role() == Role::Operator {
            return None;
        }

        let addresses = self.members.iter().filter_map(|member| Address::read(&member.addresses[ADMIN]));
        let hosts: BTreeSet<String> = addresses.map(|address| address.host).collect();
        let is_one_machine = hosts.iter().all(|host| is_loopback(host)) || (hosts.len() == 1 && self.members.len() > 1);
        if self.trusts_machine() && is_one_machine {
            return None;
        }

        Some(
            "membership.auto_join needs the role operator, which a joining member cannot get: set peers.tls_certificate, or \
             admin.operators_file and CONCLAVE_CREDENTIALS, or accept the risk with the line `anonymous_role = \"operator\"` in [admin]"
                .to_owned(),
        )
    }
}

/// Whether all these addresses, with commas between, are for this machine alone.
pub(super) fn are_loopback(addresses: &str) -> bool {
    addresses.split(',').all(|one| Address::read(one).is_some_and(|one| one.is_loopback()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    const NACOS: &str = "nacos.admin_password_file = 'p'";
    const EUREKA: &str = "eureka.user = 'u'\neureka.password_file = 'p'";
    const REDIS: &str = "redis.password_file = 'p'";
    const PEER_TLS: &str = "peers.tls_certificate = 'c'\npeers.tls_key = 'k'\npeers.tls_authorities = 'a'";

    /// Checks the beginning of the only refusal of a member with these keys. Without one, the member must start.
    #[track_caller]
    fn check(host: &str, keys: &[&str], expected: Option<&str>) {
        let ports = ["peer", "admin", "etcd", "zookeeper", "redis", "eureka", "nacos"].into_iter().zip(1..);
        let ports: Vec<String> = ports.map(|(port, number)| format!("{port} = '{host}:{number}'")).collect();
        let text = format!(
            "ensemble = 'e'\nmember = 'm1'\ndata = 'd'\n{}\n[[members]]\nid = 1\nname = 'm1'\n{}",
            keys.join("\n"),
            ports.join("\n")
        );
        let found = crate::config::parse(Path::new("m1.toml"), &text).unwrap().configuration.access_refusals();
        assert_eq!(found.len(), usize::from(expected.is_some()), "{keys:?}: {found:?}");
        assert!(expected.is_none_or(|start| found[0].starts_with(start)), "{keys:?}: {found:?}");
    }

    #[test]
    fn a_login_needs_a_peer_port_that_is_closed_or_accepted() {
        check("10.0.0.1", &[], None);
        for login in
            [REDIS, "admin.readers_file = 'r'", "zookeeper.sasl_users = 'u'", "zookeeper.required_schemes = 'x509'"]
        {
            check("10.0.0.1", &[login], Some("the peer port has no TLS"));
            check("127.0.0.1", &[login, "listen.peer = '[::]:1'"], Some("the peer port has no TLS"));
            check("127.0.0.1", &[login], None);
            for remedy in [PEER_TLS, "peers.tls_optional = true", "listen.peer = '127.0.0.1:1'"] {
                check("10.0.0.1", &[login, remedy], None);
            }
        }
    }

    #[test]
    fn protocols_with_shared_data_need_a_login_each_or_a_key_that_accepts_it() {
        check("127.0.0.1", &[NACOS], Some("eureka has no login"));
        check("127.0.0.1", &["nacos.authentication = true"], Some("eureka has no login"));
        check("127.0.0.1", &[EUREKA], Some("nacos has no login"));
        for remedy in [EUREKA, "registry.login_optional = true", "nacos.authentication = false"] {
            check("127.0.0.1", &[NACOS, remedy], None);
        }
    }

    #[test]
    fn the_login_of_a_protocol_on_another_member_counts_too() {
        let text = format!(
            "ensemble = 'e'\nmember = 'm1'\ndata = 'd'\n{NACOS}\nmembers = [\
             {{ id = 1, name = 'm1', peer = 'a:1', admin = 'a:2', eureka = 'a:3' }}, \
             {{ id = 2, name = 'm2', peer = 'b:1', admin = 'b:2', nacos = 'b:8848' }}]"
        );
        let found = crate::config::parse(Path::new("m1.toml"), &text).unwrap().configuration.access_refusals();
        assert!(found.iter().any(|refusal| refusal.starts_with("eureka has no login")), "{found:?}");
    }

    #[test]
    fn automatic_joins_need_a_way_to_the_role_operator() {
        let join = "membership.auto_join = true";
        check("10.0.0.1", &[join], Some("membership.auto_join needs"));
        check("127.0.0.1", &[join, "admin.anonymous_role = 'monitor'"], Some("membership.auto_join needs"));
        check("127.0.0.1", &[join], None);
        let account = "admin.operators_file = 'o'\npeers.tls_optional = true";
        for remedy in [PEER_TLS, account, "admin.anonymous_role = 'operator'"] {
            check("10.0.0.1", &[join, remedy], None);
        }
    }
}
