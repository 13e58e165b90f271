//! Our configuration as it grows out of a translation: keys within their ranges, members with all their addresses, remarks, and
//! the check that every member makes when it starts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use super::{Address, ClientPort, Schema, SourceSetting, SourceSettings, is_loopback};
use crate::kind::read_bytes;

/// The port for probes, metrics and people, which no original has.
const ADMIN: ClientPort = ClientPort { name: "admin", title: "admin", port: 7281 };

/// The port for other members, where the original still holds its own.
pub(super) const PEER_PORT: u16 = 7271;

/// The data folder that the systemd unit makes for its user.
const UNIT_FOLDER: &str = "/var/lib/conclave";

/// This machine, where it is to be reached by itself alone.
pub const LOOPBACK_HOST: &str = "127.0.0.1";

/// A member with what the original tells of it.
#[derive(Clone, Debug)]
pub struct ListedMember {
    /// Its ID.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Its address for other members.
    pub peer: Address,
    /// Its addresses for clients, as far as they are known, by the names of the protocols. The translation serves only
    /// protocols for which some member has one.
    pub clients: BTreeMap<&'static str, Address>,
}

/// What a translation came to so far.
pub struct Document<'a> {
    schema: &'a dyn Schema,
    /// The ensemble's name.
    pub ensemble: String,
    /// The name of the member whose file it is.
    pub member: String,
    /// Its data folder.
    pub data: String,
    /// Whether it joins an ensemble that exists.
    pub join: bool,
    /// All members.
    pub members: Vec<ListedMember>,
    /// Values of our keys, by their names.
    values: BTreeMap<String, String>,
    /// Sentences about what was not taken over, or not as it stood.
    pub remarks: Vec<String>,
    /// The names of the settings that have no effect, by the reason. They share one remark.
    needless: BTreeMap<&'static str, Vec<String>>,
    /// Sentences about what makes a translation wrong: with these there is none.
    pub problems: Vec<String>,
}

impl<'a> Document<'a> {
    /// Nothing yet but what is to be said of the settings as a whole.
    #[must_use]
    pub fn new(schema: &'a dyn Schema, settings: &SourceSettings) -> Document<'a> {
        Document {
            schema,
            ensemble: String::new(),
            member: String::new(),
            data: String::new(),
            join: false,
            members: Vec::new(),
            values: BTreeMap::new(),
            remarks: settings.replaced.clone(),
            needless: BTreeMap::new(),
            problems: Vec::new(),
        }
    }

    /// An empty document with the same keys, for a second look at settings whose problems the first one names.
    #[must_use]
    pub fn empty(&self) -> Document<'a> {
        Document::new(self.schema, &SourceSettings::default())
    }

    /// Gives `key` the value that a setting of the original stands for, or the nearest one that is allowed.
    pub fn set(&mut self, key: &str, text: &str, because: &SourceSetting) {
        match self.schema.clamped(key, text) {
            Ok((value, fits)) => {
                if !fits {
                    self.remarks.push(format!(
                        "{}: out of range, so {key} is set to the nearest allowed value, {value}",
                        because.shown()
                    ));
                }
                self.values.insert(key.to_owned(), value);
            }
            Err(problem) => self.problems.push(format!("{}: {key} {problem}", because.shown())),
        }
    }

    /// Gives `key` a value that follows from others.
    pub fn put(&mut self, key: &str, text: &str) {
        match self.schema.clamped(key, text) {
            Ok((value, _)) => drop(self.values.insert(key.to_owned(), value)),
            Err(problem) => self.problems.push(format!("{key} {problem}")),
        }
    }

    /// Gives `key` so many bytes, if it has less by default.
    pub fn raise(&mut self, key: &str, bytes: u64) {
        if bytes > self.default_bytes(key) {
            self.put(key, &bytes.to_string());
        }
    }

    /// The default of a key that holds a number of bytes.
    pub(super) fn default_bytes(&self, key: &str) -> u64 {
        read_bytes(&self.schema.default_value(key))
            .expect("the translation asks for a key that holds a number of bytes")
    }

    /// Whether `key` has a value already.
    #[must_use]
    pub fn has(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// Says what becomes of a setting.
    pub fn remark(&mut self, setting: &SourceSetting, why: &str) {
        self.remarks.push(format!("{}: {why}", setting.shown()));
    }

    /// Says that the members need no such setting.
    pub fn note_needless(&mut self, name: &str, reason: &'static str) {
        self.needless.entry(reason).or_default().push(name.to_owned());
    }

    /// Says why there is no translation because of a setting.
    pub fn refuse(&mut self, setting: &SourceSetting, why: &str) {
        self.problems.push(format!("{}: {why}", setting.shown()));
    }

    /// Lets the members run beside the original until a live import of `protocol` is over. Its ports stay closed until then,
    /// and the members get a peer port of their own, the same in every file. To be called when all members are listed.
    pub fn await_import(&mut self, protocol: &str) {
        self.put(&format!("{protocol}.awaits_import"), "true");
        let mut taken: Vec<Address> = self.members.iter().map(|member| member.peer.clone()).collect();
        let mut order: Vec<&mut ListedMember> = self.members.iter_mut().collect();
        // The files of the others do not list a member that joins.
        order.sort_by_key(|member| self.join && member.name == self.member);
        for member in order {
            let peer = &mut member.peer;
            let is_free =
                |port: &u16| !taken.iter().any(|other| other.port == *port && on_one_machine(&other.host, &peer.host));
            peer.port = (PEER_PORT..u16::MAX).find(is_free).unwrap_or(PEER_PORT);
            taken.push(peer.clone());
        }
        let Some(own) = self.members.iter().find(|member| member.name == self.member) else { return };
        let own = own.peer.clone();
        if let Some(listened) = self.values.get("listen.peer").and_then(|listened| Address::read(listened)) {
            self.put("listen.peer", &Address { port: own.port, ..listened }.to_string());
        }
        self.remarks.push(format!(
            "--live: members.peer = {own}, because the old server still holds its port. Allow the new port in the firewall between members"
        ));
        self.remarks.push(format!("--live: the ports for clients stay closed until `conclave import open {protocol}`"));
    }

    /// The configuration in TOML, checked, with the remarks as comments.
    ///
    /// # Errors
    /// All that stands in the way of a translation.
    pub fn finish(mut self) -> Result<String, String> {
        if !self.problems.is_empty() {
            return Err(self.problems.join("\n"));
        }
        let addresses = self.addresses();
        self.keep_new_ports_closed(&addresses);
        if self.schema.has_peer_bypass(&self.text(&addresses)) {
            self.close_or_accept_peer_port();
        }
        if !Path::new(&self.data).starts_with(UNIT_FOLDER) {
            self.remarks.push(format!(
                "data = {}: the systemd unit cannot write there. Use {UNIT_FOLDER}, or give the folder to the user conclave",
                self.data
            ));
        }
        if !self.needless.is_empty() {
            let groups = self.needless.iter().map(|(reason, names)| format!("{} ({reason})", names.join(", ")));
            self.remarks.push(format!("no effect: {}", groups.collect::<Vec<_>>().join("; ")));
        }
        let text = self.text(&addresses);
        let checked = self.schema.check(&text);
        checked.map_err(|problems| format!("the translated configuration is invalid: {problems}"))?;
        Ok(text)
    }

    /// Gives the members certificates for each other, because the original's servers demanded credentials of each other.
    pub fn require_peer_tls(&mut self, because: &str) {
        let name = self.member.clone();
        self.put("peers.tls_certificate", &format!("{name}.pem"));
        self.put("peers.tls_key", &format!("{name}.key"));
        self.put("peers.tls_authorities", "members.pem");
        self.remarks.push(format!(
            "{because}, so members need certificates for each other. Create {name}.pem, {name}.key and members.pem beside this \
             file: see \"TLS between members\" in security.md"
        ));
    }

    /// A single member needs no peer port. Several keep it as open as it was between the original's servers.
    fn close_or_accept_peer_port(&mut self) {
        let remark = if let [only] = &self.members[..] {
            let closed = Address::on(LOOPBACK_HOST, only.peer.port);
            self.put("listen.peer", &closed.to_string());
            format!("listen.peer = {closed}: open to this machine only")
        } else {
            self.put("peers.tls_optional", "true");
            "peers.tls_optional = true: as before, each client of the port between servers bypasses the login"
                .to_owned()
        };
        self.remarks.push(format!("{remark}. See \"TLS between members\" in security.md"));
    }

    /// The ports that a member has beside the one for its peers.
    fn ports(&self) -> impl Iterator<Item = ClientPort> + use<> {
        [ADMIN].into_iter().chain(self.served())
    }

    /// The ports of the protocols that the original served.
    fn served(&self) -> Vec<ClientPort> {
        let is_served = |port: &ClientPort| self.members.iter().any(|member| member.clients.contains_key(port.name));
        self.schema.client_ports().into_iter().filter(is_served).collect()
    }

    /// The addresses of all members. Where several are on one machine, each gets ports of its own, the same in every file.
    fn addresses(&self) -> Vec<BTreeMap<&'static str, Address>> {
        let known = self.members.iter().flat_map(|member| member.clients.values().chain([&member.peer]));
        let mut taken: BTreeSet<Address> = known.cloned().collect();
        let mut addresses: Vec<BTreeMap<&str, Address>> = vec![BTreeMap::new(); self.members.len()];
        for ClientPort { name, port: standard, .. } in self.ports() {
            for (index, member) in self.members.iter().enumerate() {
                let host = &member.peer.host;
                let before =
                    self.members[..index].iter().filter(|other| on_one_machine(&other.peer.host, host)).count();
                let first = standard.saturating_add(u16::try_from(before).unwrap_or(u16::MAX));
                let address = member.clients.get(name).cloned().unwrap_or_else(|| {
                    let free =
                        (first..u16::MAX).map(|port| Address::on(host, port)).find(|address| !taken.contains(address));
                    free.unwrap_or_else(|| Address::on(host, first))
                });
                taken.insert(address.clone());
                addresses[index].insert(name, address);
            }
        }
        addresses
    }

    /// Ports that the original did not have are for this machine alone: some of them hand out data.
    fn keep_new_ports_closed(&mut self, addresses: &[BTreeMap<&'static str, Address>]) {
        let Some(own) = self.members.iter().position(|member| member.name == self.member) else { return };
        // The admin address is often opened later, for metrics. With TLS between members it is closed already.
        if !self.has("peers.tls_certificate") {
            self.put("admin.anonymous_role", "local");
        }
        for port in self.ports() {
            let key = format!("listen.{}", port.name);
            if self.has(&key) {
                continue;
            }
            let address = &addresses[own][port.name];
            let listened =
                if address.is_loopback() { address.clone() } else { Address::on(LOOPBACK_HOST, address.port) };
            self.put(&key, &listened.to_string());
            let serves = if port == ADMIN {
                "status, metrics and `conclave member`. GET /snapshot returns all data".to_owned()
            } else {
                format!("{} clients", port.title)
            };
            self.remarks.push(format!("{key} = {listened}: new port, open to this machine only. It serves {serves}"));
        }
    }

    fn text(&self, addresses: &[BTreeMap<&'static str, Address>]) -> String {
        let mut sections = self.schema.lines(&self.values);
        let mut text = format!(
            "ensemble = {}\nmember = {}\ndata = {}\n{}{}",
            quoted(&self.ensemble),
            quoted(&self.member),
            quoted(&self.data),
            if self.join { "join = true\n" } else { "" },
            sections.remove("").unwrap_or_default()
        );

        // Writing to a string does not fail.
        for (member, addresses) in self.members.iter().zip(addresses) {
            let _ = write!(text, "\n[[members]]\nid = {}\nname = {}\n", member.id, quoted(&member.name));
            let _ = writeln!(text, "peer = {}", quoted(&member.peer.to_string()));
            for ClientPort { name, .. } in self.served().into_iter().chain([ADMIN]) {
                let _ = writeln!(text, "{name} = {}", quoted(&addresses[name].to_string()));
            }
        }

        for (section, lines) in &sections {
            let _ = write!(text, "\n[{section}]\n{lines}");
        }

        if !self.remarks.is_empty() {
            text.push_str("\n# Differences from the original configuration:\n");
        }
        for remark in &self.remarks {
            let _ = writeln!(text, "# {}", remark.replace(char::is_control, " "));
        }
        text
    }
}

/// Whether two hosts share their ports.
fn on_one_machine(one: &str, other: &str) -> bool {
    let is_name = |host: &str| host.eq_ignore_ascii_case("localhost");
    one == other || (is_loopback(one) && is_loopback(other) && (is_name(one) || is_name(other)))
}

fn quoted(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}
