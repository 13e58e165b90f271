//! Edits of a configuration file that keep its other lines and its comments. The caller parses the result, because a file with
//! inline tables cannot be edited by lines.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use anyhow::Context as _;
use frontend::FrontEnd;
use frontend::security::access::Setup;
use plumbing::address::host_part;
use settings::translation::Address;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::config::{ADMIN, Configuration, Member, PEER, Port, ports, written};

/// A higher one would move Sentinel's port among those that Linux gives to outgoing connections.
pub(super) const PORT_OFFSET_MOST: u16 = 6000;

/// The ranges of a text, each with its replacement. They do not overlap.
type Edits = Vec<(Range<usize>, String)>;

impl Member {
    /// The host of its peer address. An IPv6 address has brackets.
    pub(super) fn host(&self) -> &str {
        host_part(&self.addresses[PEER])
    }

    /// The distance of its peer and admin ports from the usual ones, or 0 if they follow no `--port-offset`.
    pub(super) fn port_offset(&self) -> u16 {
        let offset = |port: Port| Address::read(self.addresses.get(port.name)?)?.port.checked_sub(port.standard());
        let offsets: Vec<_> = ports().filter(|port| [PEER, ADMIN].contains(&port.name)).map(offset).collect();
        offsets[0].filter(|offset| offsets[1] == Some(*offset) && *offset <= PORT_OFFSET_MOST).unwrap_or(0)
    }

    /// The port that it gets for a further protocol.
    fn port_of(&self, protocol: &FrontEnd) -> u16 {
        Port::of(protocol).standard() + self.port_offset()
    }
}

/// The key of a step of the setup, and its value. The value of each step but `Setup::Value` is the name of a file.
pub(super) fn setting(protocol: &str, setup: Setup) -> (String, String) {
    let (key, value) = match setup {
        Setup::Value(key, value) => (key, value.to_owned()),
        Setup::Password(key) => (key, format!("{protocol}.password")),
        Setup::Users(key, _) => (key, format!("{protocol}.users")),
        Setup::Certificates(_) => ("tls_client_authorities", format!("{protocol}-ca.pem")),
    };
    (format!("{protocol}.{key}"), value)
}

/// Adds the addresses and the secure settings of a protocol, as far as they are missing. The file of a member that serves the
/// protocol stays as it is: its clients may rely on other settings.
pub(super) fn add_protocol(text: &str, configuration: &Configuration, protocol: &FrontEnd) -> anyhow::Result<String> {
    let name = protocol.name;
    if configuration.listen_on(name).is_some() {
        return Ok(text.to_owned());
    }
    let document = DeTable::parse(text)?.into_inner();
    let mut edits = Edits::new();

    for (member, entry) in configuration.members.iter().zip(entries(&document)) {
        if !member.addresses.contains_key(name) {
            let address = Address::on(member.host(), member.port_of(protocol));
            let admin = entry.get_ref().get(ADMIN).unwrap_or(entry);
            let at = line_start(text, admin.span().start);
            edits.push((at..at, format!("{name} = \"{address}\"\n")));
        }
    }

    let mut keys: BTreeMap<_, _> = protocol.access.setup.iter().map(|setup| setting(name, *setup)).collect();
    keys.retain(|key, _| !configuration.stated.contains(key));
    if let Some(host) = wildcard(configuration)
        && !configuration.listen.contains_key(name)
    {
        let own = configuration.own();
        keys.insert(format!("listen.{name}"), Address::on(&host, own.port_of(protocol)).to_string());
    }
    let mut sections = written(&keys).sections.into_iter();
    sections.try_fold(apply(text, edits), |text, (section, lines)| add_lines(&text, &section, &lines))
}

/// The wildcard on which all ports of a member listen. A new port is never open to more networks than one of them.
fn wildcard(configuration: &Configuration) -> Option<String> {
    // `None` sorts before `0.0.0.0`, and that before `[::]`, which takes IPv4 too.
    let widest =
        |list: &str| list.split(',').filter_map(Address::read).filter(Address::is_any).map(|any| any.host).max();
    ports().flat_map(|port| configuration.bindings(port)).map(|binding| widest(&binding.address)).min()?
}

/// Adds keys at the start of a section, which may be missing or consist of dotted keys.
fn add_lines(text: &str, section: &str, lines: &str) -> anyhow::Result<String> {
    let document = DeTable::parse(text)?.into_inner();
    let key = document.keys().find(|key| key.get_ref().eq_ignore_ascii_case(section));
    let (at, added) = match key.map(|key| line_start(text, key.span().start)) {
        None => (text.len(), format!("\n[{section}]\n{lines}")),
        Some(start) if text[start..].trim_start().starts_with('[') => {
            (line_end(text, start), format!("\n{}", lines.trim_end()))
        }
        Some(start) => (start, lines.lines().map(|line| format!("{section}.{line}\n")).collect()),
    };
    Ok(apply(text, vec![(at..at, added)]))
}

/// The entry of a member in the list.
pub(super) fn entry(member: &Member) -> String {
    let mut lines = format!("\n[[members]]\nid = {}\nname = \"{}\"\n", member.id, member.name);
    for port in ports() {
        if let Some(address) = member.addresses.get(port.name) {
            // Writing to a string does not fail.
            let _ = writeln!(lines, "{} = \"{address}\"", port.name);
        }
    }
    lines
}

/// Adds a member at the end of the list.
pub(super) fn add_member(text: &str, member: &Member) -> anyhow::Result<String> {
    let document = DeTable::parse(text)?.into_inner();
    let at = lines_of(text, entries(&document).last().context("the file lists no member")?).end;
    Ok(apply(text, vec![(at..at, format!("\n{}", entry(member).trim_end()))]))
}

/// Removes a member from the list, if it is there.
pub(super) fn remove_member(text: &str, name: &str) -> anyhow::Result<String> {
    let document = DeTable::parse(text)?.into_inner();
    let is_named = |entry: &&Spanned<DeValue<'_>>| {
        entry.get_ref().get("name").and_then(|value| value.get_ref().as_str()) == Some(name)
    };
    let lines = entries(&document).filter(is_named).map(|entry| lines_of(text, entry));
    Ok(apply(text, lines.map(|lines| (text[..lines.start].trim_end().len()..lines.end, String::new())).collect()))
}

/// Turns the file of the member `from` into that of `to`: it gets its name, and listens on its host.
pub(super) fn hand_to(text: &str, from: &Member, to: &Member) -> anyhow::Result<String> {
    let document = DeTable::parse(text)?.into_inner();
    let name = document.get("member").context("the key member is missing")?;
    let mut edits = vec![(name.span(), format!("\"{}\"", to.name))];

    let moved = |address: &str| match Address::read(address) {
        Some(Address { host, port }) if host == from.host() => Address::on(to.host(), port).to_string(),
        _ => address.to_owned(),
    };
    for (section, table) in &document {
        for (key, value) in table.get_ref().as_table().into_iter().flatten() {
            let listens = Configuration::is_listen_key(&format!("{}.{}", section.get_ref(), key.get_ref()));
            if listens && let Some(list) = value.get_ref().as_str() {
                let list: Vec<String> = list.split(',').map(moved).collect();
                edits.push((value.span(), toml::Value::String(list.join(",")).to_string()));
            }
        }
    }
    Ok(apply(text, edits))
}

fn entries<'a, 'text>(document: &'a DeTable<'text>) -> impl Iterator<Item = &'a Spanned<DeValue<'text>>> {
    document.get("members").and_then(|list| list.get_ref().as_array()).into_iter().flat_map(|list| list.iter())
}

/// From the header of a table to the end of its last value's line.
fn lines_of(text: &str, table: &Spanned<DeValue<'_>>) -> Range<usize> {
    let values = table.get_ref().as_table().into_iter().flat_map(DeTable::values);
    let end = values.map(|value| value.span().end).max().unwrap_or(table.span().end);
    line_start(text, table.span().start)..line_end(text, end)
}

fn line_start(text: &str, at: usize) -> usize {
    text[..at].rfind('\n').map_or(0, |end| end + 1)
}

/// The place of the line break.
fn line_end(text: &str, at: usize) -> usize {
    text[at..].find(['\r', '\n']).map_or(text.len(), |length| at + length)
}

fn apply(text: &str, mut edits: Edits) -> String {
    edits.sort_by_key(|(range, _)| range.start);
    let mut text = text.to_owned();
    for (range, replacement) in edits.into_iter().rev() {
        text.replace_range(range, &replacement);
    }
    text
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const TOP: &str = "ensemble = \"e\"\nmember = \"m1\" # mine\ndata = \"d\"\n";
    const FIRST: &str = "\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"a:7371\"\nadmin = \"a:7381\" # open";

    fn read(text: &str) -> Configuration {
        crate::config::parse(Path::new("m1.toml"), text).unwrap().configuration
    }

    #[test]
    fn a_protocol_is_added_around_the_lines_of_the_operator() {
        let add = |text: &str| add_protocol(text, &read(text), crate::protocols::named("kafka").unwrap()).unwrap();
        let served = FIRST.replace("admin =", "kafka = \"a:9193\"\nadmin =");
        let users = "sasl_users = \"kafka.users\"";
        let own = "super_users = \"User:own\"";
        let usual = "super_users = \"User:admin;User:broker\"";
        for (before, after) in [
            (format!("{TOP}{FIRST}"), format!("{TOP}{served}\n[kafka]\nauthorization = true\n{users}\n{usual}\n")),
            (
                format!("{TOP}{FIRST}\n[kafka] # soon\n{own}\n"),
                format!("{TOP}{served}\n[kafka] # soon\nauthorization = true\n{users}\n{own}\n"),
            ),
            (
                format!("{TOP}kafka.{own}\n{FIRST}"),
                format!("{TOP}kafka.authorization = true\nkafka.{users}\nkafka.{own}\n{served}"),
            ),
            (format!("{TOP}{served}"), format!("{TOP}{served}")),
        ] {
            assert_eq!(add(&before), after);
            assert_eq!(add(&after), after);
        }
    }

    #[test]
    fn a_new_port_is_never_wider_than_the_others() {
        let kafka = crate::protocols::named("kafka").unwrap();
        for (listen, expected) in [
            ("", "a:9193"),
            ("peer = '[::]:1'", "a:9193"),
            ("peer = '[::]:1'\nadmin = '127.0.0.1:2'", "a:9193"),
            ("peer = '[::]:1'\nadmin = '[::]:2'", "[::]:9193"),
            ("peer = '[::]:1'\nadmin = '0.0.0.0:2'", "0.0.0.0:9193"),
            ("peer = '[::]:1'\nadmin = '[::]:2'\netcd = 'closed:3'", "[::]:9193"),
            ("peer = '[::]:1'\nadmin = '[::]:2'\nkafka = 'own:3'", "own:3"),
        ] {
            let before = format!("{TOP}{FIRST}\n[listen]\n{listen}");
            let after = read(&add_protocol(&before, &read(&before), kafka).unwrap());
            assert_eq!(after.listen_on("kafka").unwrap().address, expected, "{listen}");
        }
    }

    #[test]
    fn a_member_is_added_and_removed_without_a_trace() {
        let before = format!("{TOP}{FIRST}\n\n# Why.\n[listen]\nadmin = \"a:1\"\npeer = \"aa:2\"\n");
        let addresses = [(PEER, "[::2]:7371".to_owned()), (ADMIN, "[::2]:7381".to_owned())].into();
        let second = Member { id: 2, name: "m2".to_owned(), addresses, ..Member::default() };
        let after = add_member(&before, &second).unwrap();
        assert_eq!(remove_member(&after, "m2").unwrap(), before);

        let own = read(&hand_to(&after, read(&after).own(), &second).unwrap());
        assert_eq!(*own.own(), second);
        assert_eq!([&own.listen[ADMIN], &own.listen[PEER]], ["[::2]:1", "aa:2"]);
    }
}
