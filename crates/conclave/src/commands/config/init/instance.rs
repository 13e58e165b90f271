//! The folders, the unit and the ports of a further cluster on the same machines.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use settings::translation::Address;

use super::CONSOLE_PORT;
use crate::commands::config::edit::PORT_OFFSET_MOST;
use crate::config::{Port, ports};

// A description here would replace that of the command.
#[derive(Clone, clap::Args)]
pub(super) struct Instance {
    /// Write a further cluster for the same machines, which runs as the systemd unit conclave@NAME
    #[arg(long = "instance", id = "instance", value_name = "NAME", value_parser = parse_name)]
    pub(super) name: Option<String>,
    /// Add this number to each port, such as 100 for the second cluster and 200 for the third [default: 0]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(..=i64::from(PORT_OFFSET_MOST)))]
    pub(super) port_offset: Option<u16>,
}

/// These characters need no escape in the name of a unit, a path or a script.
pub(super) fn parse_name(text: &str) -> Result<String, String> {
    let is_plain = text.chars().all(|one| one.is_ascii_alphanumeric() || "-_".contains(one));
    let is_valid = is_plain && text.starts_with(char::is_alphanumeric) && text.len() <= 64;
    if !is_valid {
        return Err("use up to 64 letters, digits, - and _, and begin with a letter or digit".to_owned());
    }
    Ok(text.to_owned())
}

impl Instance {
    fn offset(&self) -> u16 {
        self.port_offset.unwrap_or(0)
    }

    fn named(&self, usual: &str, separator: char) -> String {
        self.name.as_ref().map_or_else(|| usual.to_owned(), |name| format!("{usual}{separator}{name}"))
    }

    pub(super) fn unit(&self) -> String {
        self.named("conclave", '@')
    }

    pub(super) fn configuration_folder(&self) -> String {
        self.named("/etc/conclave", '/')
    }

    /// It is not below `/var/lib/conclave`, which is the data folder of another member.
    pub(super) fn data_folder(&self) -> String {
        self.named("/var/lib/conclave", '-')
    }

    /// The address on `host` of the port with this usual number.
    pub(super) fn address(&self, host: &str, usual: u16) -> String {
        Address::on(host, usual + self.offset()).to_string()
    }

    /// Refuses an offset that moves one of the `served` ports to a port of a cluster without an offset.
    pub(super) fn check(&self, served: &[Port]) -> anyhow::Result<()> {
        let offset = self.offset();
        let usual = numbers(ports(), 0)?;
        for (number, name) in numbers(served.iter().copied(), offset)? {
            if offset > 0
                && let Some(other) = usual.get(&number)
            {
                bail!(
                    "--port-offset {offset} moves the port {name} to {number}, the usual port {other}: choose another offset"
                );
            }
        }
        Ok(())
    }

    /// An instance may have the usual ports, if it is the only cluster on its machines.
    pub(super) fn warning(&self) -> Option<String> {
        let text = "this instance has the usual ports: beside another cluster, it needs --port-offset";
        (self.name.is_some() && self.offset() == 0).then(|| text.to_owned())
    }

    /// Refuses an instance with the usual data folder, to which its unit cannot write.
    pub(super) fn check_data(&self, data: &str) -> anyhow::Result<()> {
        let is_shared = self.name.is_some() && std::path::Path::new(data).starts_with("/var/lib/conclave");
        ensure!(!is_shared, "--data {data} belongs to the unit conclave: leave it out, or choose another folder");
        Ok(())
    }
}

/// The names of these ports, their further ports and the console, by their numbers.
fn numbers(listed: impl Iterator<Item = Port>, offset: u16) -> anyhow::Result<BTreeMap<u16, String>> {
    let mut names = BTreeMap::from([(CONSOLE_PORT + offset, "console".to_owned())]);
    for (name, address) in listed.flat_map(|port| port.expand(&format!("host:{}", port.standard() + offset))) {
        names.insert(Address::read(&address).context("a port has no address")?.port, name);
    }
    Ok(names)
}
