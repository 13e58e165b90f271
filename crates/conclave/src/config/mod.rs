//! The configuration of one member: what it holds, and how it is read.
//!
//! Every key is defined once, in [`keys`] or by its protocol; reading, checking, the listing of `conclave config keys` and the
//! page `docs/configuration.md` all derive from that table. It opens no data folder, and knows no protocol.

mod access;
pub(crate) mod account;
mod advice;
pub(crate) mod backup_place;
mod bypasses;
mod client_limits;
mod file;
mod in_force;
mod inheritance;
mod keys;
mod load;
mod named_files;
mod ports;
mod reference;
mod sizing;
pub(crate) mod template;
#[cfg(test)]
mod tests;
mod wide_access;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use access::{table as access_table, warnings as access_warnings};
use admin::source::Source;
pub(crate) use admin::{ADMIN, PEER};
pub(crate) use client_limits::ClientLimits;
pub(crate) use frontend::Listen;
use frontend::{FrontEnd, TlsFiles};
pub(crate) use keys::{Keyed, clamped, common, settable_on_all, written};
pub(crate) use load::{Loaded, load, load_as, load_to_serve, parse};
pub(crate) use named_files::{invalid_files, unreadable_files, unusable_certificates};
pub(crate) use ports::{Binding, Port, offset_conflicts, ports};
pub(crate) use reference::{listing, page};
use settings::{Addresses, Section};
pub(crate) use sizing::Need;

use crate::protocols::{FRONT_ENDS, components};

/// Members with data call a lost peer twice a second. Other machines cannot call a peer port on loopback.
const BOOTSTRAP_LISTEN: Duration = Duration::from_secs(2);

/// Everything one member is told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Configuration {
    /// The ensemble's name.
    pub(crate) ensemble: String,
    /// This member's name; one of `members`.
    pub(crate) member: String,
    /// The data folder as written; [`Configuration::data_folder`] resolves it.
    pub(crate) data: String,
    /// The folder of the configuration file, to which `data` is relative.
    pub(crate) base: PathBuf,
    /// Whether this member is added to an ensemble that exists, and founds none.
    pub(crate) join: bool,
    /// The revision at which a new ensemble begins; 0 and 1 are the same.
    pub(crate) first_revision: u64,
    /// All members, this one included.
    pub(crate) members: Vec<Member>,
    /// Where this member listens, where that differs from its addresses in `members`. Further ports have their full names here.
    pub(crate) listen: Addresses,
    /// Further host names of the admin address, separated by commas.
    pub(crate) admin_hosts: Option<String>,
    /// The role of clients of the admin address without a certificate. `None` stands for `auto` or `local`.
    pub(crate) anonymous_role: Option<admin::Role>,
    /// That role is `local`: clients on the member's machine are operators, and others monitors.
    pub(crate) is_local_role_stated: bool,
    /// Protocols that share the registry may differ in whether they have a login.
    pub(crate) is_registry_login_optional: bool,
    /// Named operators and readers.
    pub(crate) accounts: admin::AccountFiles,
    /// The audit log.
    pub(crate) audit: frontend::security::audit::Settings,
    /// The files that listeners inherit.
    pub(crate) tls: TlsFiles,
    /// What connections between members are encrypted by. That clients are optional means that members need not encrypt.
    pub(crate) peers_tls: TlsFiles,
    /// Heartbeats and elections.
    pub(crate) timing: node::Timing,
    /// `limits.memory_bytes`, from which the defaults of other bounds follow.
    pub(crate) memory_bytes: Option<usize>,
    /// The member's bounds.
    pub(crate) limits: node::Limits,
    /// The bounds of its clients' connections.
    pub(crate) clients: ClientLimits,
    /// Where this member keeps a continuous backup.
    pub(crate) backup_folder: Option<String>,
    /// Its bucket and its encryption.
    pub(crate) backup_keys: backup_place::Keys,
    /// How it keeps it; the place follows from the fields above.
    pub(crate) backup: backup::BackupOptions,
    /// The web console.
    pub(crate) console: console::Settings,
    /// The sections of the protocols.
    pub(crate) protocols: Sections,
    /// `NAME.quota_bytes` of each protocol.
    pub(crate) quotas: BTreeMap<&'static str, Option<usize>>,
    /// The keys that the file sets.
    pub(crate) stated: BTreeSet<String>,
    /// The keys whose values follow from other sections.
    pub(crate) inherited: BTreeSet<String>,
}

/// One line of the list of members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Member {
    /// Its number in the ensemble.
    pub(crate) id: u64,
    /// Its name.
    pub(crate) name: String,
    /// Where others reach it. Ports that it does not have are missing.
    pub(crate) addresses: Addresses,
    /// How much it is wished for as leader.
    pub(crate) priority: u8,
    /// Its zone or site.
    pub(crate) zone: Option<String>,
}

/// The settings of each protocol and service, by its name.
#[derive(Clone, Debug)]
pub(crate) struct Sections(BTreeMap<&'static str, Section>);

impl Default for Sections {
    fn default() -> Sections {
        Sections(components().into_iter().map(|component| (component.name, (component.settings)())).collect())
    }
}

impl Sections {
    /// The settings of this protocol.
    pub(crate) fn of(&self, front_end: &FrontEnd) -> &Section {
        self.holding(front_end.name)
    }

    /// The settings of this service.
    pub(crate) fn of_service(&self, service: &frontend::Service) -> &Section {
        self.holding(service.description.name)
    }

    /// The section that holds the key `name`.
    fn holding(&self, name: &str) -> &Section {
        self.0.get(section_of(name)).expect("keys of protocols begin with the name of one")
    }

    fn holding_mut(&mut self, name: &str) -> &mut Section {
        self.0.get_mut(section_of(name)).expect("keys of protocols begin with the name of one")
    }
}

fn section_of(key: &str) -> &str {
    key.split_once('.').map_or(key, |(section, _)| section)
}

impl Configuration {
    /// This member's own line in the list of members.
    pub(crate) fn own(&self) -> &Member {
        let own = self.members.iter().find(|member| member.name == self.member);
        own.expect("a configuration is only handed out after its own member was found in the list")
    }

    /// The zones of the listed members, by name. A file that all members share may leave the own one to the environment.
    pub(crate) fn zones(&self) -> BTreeMap<String, String> {
        let own = std::env::var("CONCLAVE_ZONE").ok().map(|zone| (self.member.clone(), zone));
        let listed = self.members.iter().filter_map(|member| Some((member.name.clone(), member.zone.clone()?)));
        own.into_iter().chain(listed).filter(|(_, zone)| !zone.trim().is_empty()).collect()
    }

    /// The data folder, relative to the folder of the configuration file.
    pub(crate) fn data_folder(&self) -> PathBuf {
        self.base.join(&self.data)
    }

    /// Where this member listens on the port of this name. `None` if it has no such port.
    pub(crate) fn listen_on(&self, port: &str) -> Option<Listen<'_>> {
        let address = self.own().addresses.get(port)?;
        Some(match self.listen.get(port) {
            Some(stated) => Listen { address: stated, key: format!("listen.{port}") },
            None => Listen { address, key: format!("members.{port} of {}", self.member) },
        })
    }

    /// The protocols for which this member has an address.
    pub(crate) fn served(&self) -> impl Iterator<Item = &'static FrontEnd> {
        FRONT_ENDS.iter().copied().filter(|front_end| self.listen_on(front_end.name).is_some())
    }

    /// The listed members, as a client of their admin addresses needs them.
    pub(crate) fn sources(&self) -> Vec<Source> {
        let source = |member: &Member| Source {
            name: member.name.clone(),
            admin: member.addresses[ADMIN].clone(),
            ensemble: Some(self.ensemble.clone()),
            data: (member.name == self.member).then(|| self.data_folder()),
            ..Source::default()
        };
        self.members.iter().map(source).collect()
    }

    /// Whether this member refuses members without TLS.
    pub(crate) fn requires_peer_tls(&self) -> bool {
        self.peers_tls.certificate.is_some() && !self.peers_tls.client_optional
    }

    /// How members speak with each other, with the certificates read.
    pub(crate) fn encryption(&self) -> Result<Option<node::Encryption>, tls::TlsError> {
        let Some(settings) = self.peers_tls.settings(&self.base) else { return Ok(None) };
        let settings = tls::Settings { clients: tls::ClientCertificates::Required, ..settings };
        let mutual = Arc::new(tls::MutualTls::new(settings)?);
        Ok(Some(node::Encryption { mutual, optional: self.peers_tls.client_optional }))
    }

    /// What the member's room is told, but for what lies in files: see [`Configuration::encryption`].
    pub(crate) fn node_options(&self) -> node::Options {
        node::Options {
            ensemble: self.ensemble.clone(),
            id: node::NodeId(self.own().id),
            members: self.members.iter().map(Member::node_address).collect(),
            join: self.join || joins_by_environment(),
            listen_peer: self.listen.get(PEER).cloned(),
            encryption: None,
            data: self.data_folder(),
            timing: self.timing,
            limits: node::Limits {
                bootstrap_listen: if self.is_on_loopback(PEER) { Duration::ZERO } else { BOOTSTRAP_LISTEN },
                protocol_quotas: self.protocol_quotas(),
                served_protocols: self.served().count(),
                ..self.adaptive_limits()
            },
        }
    }

    /// Where and how this member keeps a continuous backup, if it does.
    pub(crate) fn backup_options(&self) -> Option<backup::BackupOptions> {
        backup_place::options(self).expect("a configuration with invalid keys of [backup] is refused")
    }
}

impl Member {
    fn node_address(&self) -> node::MemberAddress {
        let mut client = self.addresses.clone();
        let peer = client.remove(PEER).unwrap_or_default();
        node::MemberAddress {
            id: node::NodeId(self.id),
            name: self.name.clone(),
            peer,
            client: client.into_iter().map(|(port, address)| (port.to_owned(), address)).collect(),
            priority: self.priority,
        }
    }
}

/// Whether `CONCLAVE_JOIN` stands for `join = true`. The Helm chart sets it once the cluster exists, without a change of the file.
pub(crate) fn joins_by_environment() -> bool {
    std::env::var_os("CONCLAVE_JOIN").is_some_and(|value| value == "true")
}
