//! Plan of a development ensemble: its members, their ports and their configuration files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::hash::{BuildHasher as _, Hasher as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use plumbing::address::port_part;
use settings::{Addresses, LEAST_MEMORY_BYTES, MIB};

use super::MEMBERS;
use super::exposure::{self, Exposure};
use super::folder::Folder;
use crate::commands::common::dev_defaults::CREDENTIALS;
use crate::config::{self, ADMIN, Configuration, PEER, Port, ports};
use crate::protocols::FRONT_ENDS;

/// The options that shape a plan.
#[derive(Default)]
pub(super) struct Wishes {
    /// By default as many as the folder holds already.
    pub(super) members: Option<usize>,
    /// By default all.
    pub(super) protocols: Option<Vec<&'static str>>,
    pub(super) exposure: Option<Exposure>,
    /// The keys of all members.
    pub(super) settings: BTreeMap<String, String>,
}

/// The ensemble as it will be started.
pub(super) struct Plan {
    /// The folder that holds everything.
    pub(super) folder: PathBuf,
    pub(super) members: Vec<Planned>,
    /// What is not as somebody would expect, in sentences.
    pub(super) notices: Vec<String>,
    settings: BTreeMap<String, String>,
    /// Whether `--host` is set.
    pub(super) is_exposed: bool,
    /// Held as long as the ensemble runs: see [`reserve`].
    _reserved: Vec<OwnedFd>,
}

/// One member as it will be started.
pub(super) struct Planned {
    pub(super) name: String,
    pub(super) config: PathBuf,
    pub(super) data: PathBuf,
    /// Where its process writes its log.
    pub(super) log: PathBuf,
    pub(super) addresses: Addresses,
    /// The addresses on which it listens, where they differ.
    listen: Addresses,
}

/// The host of all addresses without `--host`, and always that of the peer ports.
const HOST: &str = "127.0.0.1";

impl Plan {
    pub(super) fn make(folder: &Folder, wishes: Wishes) -> anyhow::Result<Plan> {
        let Wishes { members: wanted, protocols, exposure, mut settings } = wishes;
        let before = last_run(&folder.path)?;
        let remembered: Vec<Addresses> =
            before.iter().flat_map(|before| &before.members).map(|member| member.addresses.clone()).collect();
        let count = match (remembered.len(), wanted) {
            (0, wanted) => wanted.unwrap_or(MEMBERS),
            (held, Some(wanted)) if held != wanted => bail!(
                "{} has data of {held} members, but --members is {wanted}: omit --members, delete the data with --fresh, or use \
                 another folder with --data",
                folder.path.display()
            ),
            (held, _) => held,
        };

        let is_served = |port: &Port| {
            [PEER, ADMIN].contains(&port.name) || protocols.as_ref().is_none_or(|names| names.contains(&port.name))
        };
        let (fixed, movable): (Vec<Port>, Vec<Port>) =
            ports().filter(is_served).partition(|port| exposure.is_some() && port.name != PEER);
        let mut reserved = Vec::new();
        let reserve = |port| reserve(port).map(|held| reserved.push(held)).is_some();
        let (addresses, notices) = Ports::new(reserve).choose(movable.into_iter(), count, &remembered)?;
        let members = addresses.into_iter().zip(0..).map(|(addresses, place)| {
            let mut member = Planned::new(&folder.path, place, addresses);
            exposure.iter().for_each(|exposure| member.expose(exposure, &fixed, place));
            member
        });

        for (key, value) in exposure.iter().flat_map(Exposure::settings) {
            settings.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        if exposure.is_some()
            && let Some(bytes) = admin::container::memory_limit().and_then(|limit| memory_share(limit, count))
        {
            settings.entry("limits.memory_bytes".to_owned()).or_insert_with(|| format!("{}MiB", bytes / MIB));
        }
        let usual = Configuration::default();
        let served = FRONT_ENDS.iter().filter(|one| protocols.as_ref().is_none_or(|names| names.contains(&one.name)));
        for &(key, value) in served.flat_map(|&front_end| usual.protocols.of(front_end).test_cluster_keys()) {
            settings.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let name = || before.map_or_else(fresh_name, |before| before.ensemble);
        settings.entry("ensemble".to_owned()).or_insert_with(name);
        let members = members.collect();
        let is_exposed = exposure.is_some();
        let mut plan =
            Plan { folder: folder.path.clone(), members, notices, settings, is_exposed, _reserved: reserved };
        plan.accept_open_registry();
        Ok(plan)
    }

    /// All protocols are served by default, so a test of one login must not need a second one.
    fn accept_open_registry(&mut self) {
        let first = &self.members[0];
        let loaded = config::parse(&first.config, &self.configuration(first));
        if loaded.is_ok_and(|loaded| loaded.configuration.registry_bypass(None).is_some()) {
            self.settings.entry("registry.login_optional".to_owned()).or_insert_with(|| "true".to_owned());
        }
    }

    /// Writes every member's configuration file, and reads it back as the member will.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        let credentials = self.folder.join(CREDENTIALS);
        if self.is_exposed {
            exposure::write_credentials(&self.folder)?;
        } else if credentials.exists() {
            std::fs::remove_file(&credentials).with_context(|| format!("cannot remove {}", credentials.display()))?;
        }

        for member in &self.members {
            let text = self.configuration(member);
            config::parse(&member.config, &text)?;
            std::fs::write(&member.config, &text)
                .with_context(|| format!("cannot write {}", member.config.display()))?;
        }
        Ok(())
    }

    /// The configuration that all members have in common, in that of the first.
    pub(super) fn common(&self) -> Configuration {
        let first = &self.members[0];
        config::parse(&first.config, &self.configuration(first)).expect("it was read when it was written").configuration
    }

    /// The text of a member's configuration file.
    pub(super) fn configuration(&self, member: &Planned) -> String {
        let written = config::written(&self.settings);
        let mut text = String::from(
            "# Generated by `conclave dev` at every start: changes are lost. Use `conclave dev --set KEY=VALUE`.\n",
        );
        let _ = write!(text, "{}member = \"{}\"\ndata = \"{}\"\n", written.top, member.name, member.name);
        for (member, id) in self.members.iter().zip(1..) {
            let _ = write!(text, "\n[[members]]\nid = {id}\nname = \"{}\"\n", member.name);
            text += &address_lines(&member.addresses);
        }
        if !member.listen.is_empty() {
            let _ = write!(text, "\n[listen]\n{}", address_lines(&member.listen));
        }
        for (section, lines) in &written.sections {
            let _ = write!(text, "\n[{section}]\n{lines}");
        }
        text
    }
}

impl Planned {
    fn new(folder: &Path, place: u16, addresses: Addresses) -> Planned {
        let name = format!("m{}", place + 1);
        Planned {
            config: folder.join(format!("{name}.toml")),
            data: folder.join(&name),
            log: folder.join(format!("{name}.log")),
            addresses,
            listen: Addresses::default(),
            name,
        }
    }

    fn expose(&mut self, exposure: &Exposure, ports: &[Port], place: u16) {
        for port in ports {
            let [listed, listen] = exposure.addresses(*port, place);
            if listen != listed {
                self.listen.insert(port.name, listen);
            }
            self.addresses.insert(port.name, listed);
        }
    }
}

/// The `limits.memory_bytes` of each member of a container that has this `limit`. `None`: the key cannot be that small.
pub(super) fn memory_share(limit: u64, members: usize) -> Option<u64> {
    (limit >= LEAST_MEMORY_BYTES).then(|| (limit / members as u64).max(LEAST_MEMORY_BYTES))
}

fn address_lines(addresses: &Addresses) -> String {
    ports().filter_map(|port| Some(format!("{} = \"{}\"\n", port.name, addresses.get(port.name)?))).collect()
}

/// The configuration of an earlier run in this folder, if there was one.
fn last_run(folder: &Path) -> anyhow::Result<Option<Configuration>> {
    let first = folder.join("m1.toml");
    if !first.exists() {
        return Ok(None);
    }
    let loaded = config::load(&first)
        .with_context(|| format!("invalid file {}: correct it, or delete the data with --fresh", first.display()))?;
    Ok(Some(loaded.configuration))
}

/// A name that no other ensemble on this machine has. Ports are found and given up again, so that members of one
/// ensemble may well knock at a port that now belongs to another: by its name they are told apart.
fn fresh_name() -> String {
    let random = std::hash::RandomState::new().build_hasher().finish();
    format!("dev-{:08x}", random >> 32)
}

/// Takes a port that nobody listens on, for this ensemble alone.
///
/// A port is not its member's while the member is down, and another ensemble that starts then must not move in. So each
/// `dev` holds a name for every port of its members. The system frees the name when `dev` ends.
fn reserve(port: u16) -> Option<OwnedFd> {
    let held = os::hold_name(&format!("conclave-dev-port-{port}"))?;
    os::is_free((std::net::Ipv4Addr::LOCALHOST, port).into()).then_some(held)
}

/// The search for ports. What can be had is a question to the outside, so that tests can answer it.
pub(super) struct Ports<F> {
    reserve: F,
    chosen: BTreeSet<u16>,
}

impl<F: FnMut(u16) -> bool> Ports<F> {
    pub(super) fn new(reserve: F) -> Ports<F> {
        Ports { reserve, chosen: BTreeSet::new() }
    }

    /// Chooses all addresses: those of the last run where they are still free, else the standard ones, else the next.
    pub(super) fn choose(
        &mut self,
        ports: impl Iterator<Item = Port>,
        count: usize,
        remembered: &[Addresses],
    ) -> anyhow::Result<(Vec<Addresses>, Vec<String>)> {
        let mut all = vec![Addresses::default(); count];
        let mut notices = Vec::new();
        for port in ports {
            let offsets: Vec<i32> = [0].into_iter().chain(port.offset_ports().map(|further| further.offset)).collect();
            let mut taken = BTreeSet::new();
            let mut chosen = Vec::new();
            for (member, number) in all.iter_mut().zip(0..) {
                let before =
                    remembered.get(usize::from(number)).and_then(|addresses| port_part(addresses.get(port.name)?));
                let free = self.first_free(before.unwrap_or(port.standard() + number), &offsets, &mut taken)?;
                chosen.push(free.to_string());
                member.insert(port.name, format!("{HOST}:{free}"));
            }

            let title = port.title;
            let is_standard = chosen.iter().zip(port.standard()..).all(|(own, standard)| *own == standard.to_string());
            let chosen = chosen.join(", ");
            if !taken.is_empty() {
                let taken: Vec<String> = taken.iter().map(u16::to_string).collect();
                notices.push(format!("{title}: port {} already in use; using {chosen}.", taken.join(", ")));
            } else if !is_standard {
                notices
                    .push(format!("{title}: using {chosen}, as in the last run. --fresh starts from the usual ports."));
            }
        }
        Ok((all, notices))
    }

    /// The first port from `preferred` on whose ports at all `offsets` are free and not chosen yet. Those that others have go to
    /// `taken`.
    fn first_free(&mut self, preferred: u16, offsets: &[i32], taken: &mut BTreeSet<u16>) -> anyhow::Result<u16> {
        for first in preferred..=u16::MAX {
            let at = |offset: &i32| u16::try_from(i32::from(first) + offset).ok().filter(|port| *port > 0);
            let Some(wanted) = offsets.iter().map(at).collect::<Option<Vec<u16>>>() else { continue };
            if wanted.iter().any(|port| self.chosen.contains(port)) {
                continue;
            }
            if let Some(port) = wanted.iter().find(|port| !(self.reserve)(**port)) {
                taken.insert(*port);
                continue;
            }
            self.chosen.extend(wanted);
            return Ok(first);
        }
        bail!("no free port on {HOST} from {preferred} up")
    }
}
