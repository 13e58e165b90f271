//! Keys whose defaults follow from other sections: the files of `[tls]`, and the right to change members. It finds keys by their endings.

use frontend::security::access::Protection;

use super::{Configuration, Keyed as _};
use crate::protocols::FRONT_ENDS;

impl Configuration {
    /// Fills these keys, unless the file sets them.
    pub(super) fn inherit(&mut self) {
        let own = self.members.iter().find(|member| member.name == self.member).map(|own| own.addresses.clone());
        for section in FRONT_ENDS
            .iter()
            .map(|front_end| front_end.name)
            .filter(|name| own.as_ref().is_some_and(|own| own.contains_key(name)))
        {
            self.inherit_tls(section);
        }

        if self.peers_tls.client_authorities.is_some() {
            self.inherit_certificate("peers");
        }
        if !self.console.listen.is_empty() && !self.console.is_tls_off {
            self.inherit_certificate("console");
        }

        if own.is_some() && self.stranger_role() < admin::Role::Operator {
            for front_end in FRONT_ENDS {
                let ports = (front_end.access.exposure)(self.protocols.of(front_end), None);
                let is_guarded = ports.first().is_none_or(|port| port.protection == Protection::Guarded);
                // A stated `local` may stand behind a proxy, which only the admin address tells from a local client.
                let has_only_operators =
                    self.trusts_machine() && !self.is_local_role_stated && self.is_on_loopback(front_end.name);
                if !is_guarded && !has_only_operators {
                    self.default_to(front_end.name, "member_changes", Some("false".to_owned()));
                }
            }
        }
    }

    /// Fills the keys for TLS in the section of a protocol, as for a member that serves it.
    pub(super) fn inherit_tls(&mut self, section: &str) {
        let mode = self.show(&format!("{section}.tls_mode"));
        let has_port = self.stated.contains(&format!("{section}.tls_listen"));
        if (mode != "off" || has_port) && self.inherit_certificate(section) {
            self.default_to(section, "tls_client_authorities", self.tls.client_authorities.clone());
            // Beside a port for TLS alone, the usual one is meant to be plain. Older keys choose a mode too.
            let is_chosen = ["tls_required", "tls_on_plain_port"]
                .iter()
                .any(|key| self.stated.contains(&format!("{section}.{key}")));
            if mode == "auto" && !has_port && !is_chosen {
                self.stated.remove(&format!("{section}.tls_mode"));
                self.default_to(section, "tls_mode", Some("required".to_owned()));
            }
        }
    }

    /// Returns whether the section gets the files. A certificate and its key come only together.
    fn inherit_certificate(&mut self, section: &str) -> bool {
        let has_own =
            ["tls_certificate", "tls_key"].iter().any(|key| self.stated.contains(&format!("{section}.{key}")));
        let inherits = !has_own && self.tls.certificate.is_some() && self.tls.key.is_some();
        if inherits {
            self.default_to(section, "tls_certificate", self.tls.certificate.clone());
            self.default_to(section, "tls_key", self.tls.key.clone());
        }
        inherits
    }

    fn default_to(&mut self, section: &str, key: &str, value: Option<String>) {
        let key = Configuration::find(&format!("{section}.{key}")).filter(|key| !self.stated.contains(key.name));
        if let Some((key, value)) = key.zip(value) {
            self.read(key.name, &value).expect("the key takes the values that it inherits");
            self.stated.remove(key.name);
            self.inherited.insert(key.name.to_owned());
        }
    }
}
