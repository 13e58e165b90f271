//! The role of a stranger on the admin address, and the list of all ports with a stranger's rights.

use admin::{AccessOptions, PortAccess, Role};
use anyhow::Context as _;
use frontend::TlsFiles;
use frontend::security::access::{Exposure, Protection};
use node::View;

use super::bypasses::are_loopback;
use super::{ADMIN, Configuration, PEER, Port};
use crate::protocols::FRONT_ENDS;
use crate::terminal::{Style, table as text_table};

impl Configuration {
    /// The role of a client of the admin address on another machine, without credentials.
    pub(crate) fn stranger_role(&self) -> Role {
        self.anonymous_role.unwrap_or(Role::Monitor)
    }

    /// Whether a client of the admin address on this machine is an operator without credentials.
    pub(super) fn trusts_machine(&self) -> bool {
        let has_credentials = self.requires_peer_tls() || self.accounts.exist();
        self.is_local_role_stated || (self.anonymous_role.is_none() && !has_credentials)
    }

    /// Reads the accounts, and the certificate for their clients.
    pub(crate) fn access_options(&self) -> anyhow::Result<AccessOptions> {
        let files = match self.peers_tls.certificate {
            Some(_) => TlsFiles { client_optional: true, ..self.peers_tls.clone() },
            None => TlsFiles { client_authorities: None, ..self.tls.clone() },
        };
        let acceptor = if self.accounts.exist() { files.settings(&self.base).map(tls::Acceptor::new) } else { None };
        let own = self.clone();
        Ok(AccessOptions {
            accounts: self.accounts.open(&self.base).map_err(anyhow::Error::msg)?,
            acceptor: acceptor.transpose().context("the certificate of the admin address")?,
            login_attempts: self.clients.login_attempts,
            trusts_machine: self.trusts_machine(),
            ports: Some(Box::new(move |view| own.port_access(Some(view)))),
        })
    }

    /// All ports of this member. Without a view of its state, some logins are unknown.
    pub(crate) fn port_access(&self, view: Option<&View>) -> Vec<PortAccess> {
        let listened = |name| self.listen_on(name).map(|listen| listen.address.to_owned()).unwrap_or_default();
        let peer = if self.requires_peer_tls() {
            Exposure::CERTIFICATE
        } else {
            Exposure::open("act as a member, and so change all data")
        };
        let mut ports = vec![line(PEER, listened(PEER), peer)];
        // The start refuses a login of the file beside an open peer port, but cannot refuse one in the data.
        ports[0].warnings.extend(view.and_then(|view| self.peer_bypass(Some(view))));

        for front_end in FRONT_ENDS.iter().filter(|front_end| self.listen_on(front_end.name).is_some()) {
            let addresses: Vec<String> =
                self.bindings(Port::of(front_end)).into_iter().map(|binding| binding.address).collect();
            let exposures = (front_end.access.exposure)(self.protocols.of(front_end), view.map(|view| &view.state));
            ports.extend(exposures.into_iter().map(|exposure| line(front_end.name, addresses.join(","), exposure)));
        }

        if let Some((protocol, problem)) = view.and_then(|view| self.registry_bypass(Some(view)))
            && let Some(open) = ports.iter_mut().find(|port| port.port == protocol)
        {
            open.warnings.push(problem);
        }

        ports.push(line(ADMIN, listened(ADMIN), self.admin_exposure()));
        ports.extend(self.console.addresses().iter().map(|address| self.console_access(address)));

        for port in &mut ports {
            let warnings = self.wide_access(port);
            port.warnings.extend(warnings);
        }
        ports
    }

    fn console_access(&self, address: &str) -> PortAccess {
        let exposure = match self.console.tls.client_authorities {
            Some(_) => Exposure::CERTIFICATE,
            None => Exposure::new(Protection::Partial, "read the status, and try passwords"),
        };
        let mut port = line("console.listen", address.to_owned(), exposure);
        if let Some(proxies) = self.login_proxies() {
            let role = if self.console.operator_groups.is_some() { "an operator" } else { "a reader" };
            let condition = if port.is_guarded { "with one, and " } else { "" };
            port.stranger_can += &format!("; {condition}from {proxies}, be {role} by two headers");
        }
        port
    }

    fn admin_exposure(&self) -> Exposure {
        let has_credentials = self.accounts.exist() || self.requires_peer_tls();
        let protection = if has_credentials { Protection::Guarded } else { Protection::Partial };
        match self.stranger_role() {
            Role::Operator => Exposure::open("download all data, and change the members"),
            Role::Reader => {
                Exposure::new(Protection::Partial, "read the status, the names of all data, and the clients")
            }
            Role::Monitor if self.trusts_machine() => {
                Exposure::new(protection, "read status and metrics; on this machine, do everything")
            }
            Role::Monitor => Exposure::new(protection, "read status and metrics"),
        }
    }
}

fn line(name: &str, addresses: String, exposure: Exposure) -> PortAccess {
    let (port, address) = exposure.port.unwrap_or((name, addresses));
    let is_local = are_loopback(&address);
    PortAccess {
        port: port.to_owned(),
        address,
        stranger_can: exposure.rights.to_owned(),
        is_open: exposure.protection == Protection::Open && !is_local,
        is_guarded: exposure.protection == Protection::Guarded,
        open_step: exposure.open_step.map(str::to_owned),
        warnings: exposure.warning.map(str::to_owned).into_iter().collect(),
    }
}

/// The warning about open ports beside guarded ones, and those of each port.
pub(crate) fn warnings(configuration: &Configuration) -> Vec<String> {
    let ports = configuration.port_access(None);
    let problem = admin::open_beside_guarded(&ports);
    let open = ports.iter().filter(|port| port.is_open);
    let open: Vec<&str> = open.map(|port| port.port.as_str()).collect();
    let mut warnings = Vec::new();
    if problem.count > 0 {
        warnings.push(format!("{}: {}. {}", problem.text, open.join(", "), problem.advice));
    }
    warnings.extend(ports.into_iter().flat_map(|port| port.warnings));
    warnings
}

/// The ports as a table for people.
pub(crate) fn table(ports: &[PortAccess], style: Style) -> String {
    let row = |port: &PortAccess| [port.port.clone(), port.address.clone(), port.stranger_can.clone()];
    text_table(["PORT", "ADDRESS", "WITHOUT A LOGIN, A CLIENT CAN"], ports.iter().map(row), style)
}
