//! Programs with a real client of Eureka. The programs of all languages use the same line protocol.
//!
//! A program gets three arguments: the URLs of all members, a port, and the duration of its lease in seconds. It registers the port
//! as `orders`, with the file `note` of its working directory as the metadata `note`. It renews and fetches each second.
//! At the end of its input, it cancels its instance and exits.
//!
//! | the program prints | meaning |
//! |---|---|
//! | `instances PORT=NOTE,PORT=NOTE` | the instances of `orders` that are UP in the client's cache, with each note in hexadecimal |
//! | `mismatch TEXT` | the client's cache does not match the hash of a delta |

use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::process::Process;
use tempfile::TempDir;

/// The duration of the programs' leases.
pub(super) const LEASE_SECONDS: u64 = 15;

/// Metadata with characters that XML, JSON or URLs give a meaning.
pub(super) const NOTE: &str = "a<b>&amp; \"c' ]]> \\n %41+\n\u{e9} \u{4e16}\u{754c} \u{1f600}";

/// The port of an instance, and its metadata `note`. The note is empty if the instance has none.
pub(super) type Instance = (u16, String);

/// The last list of one client or member.
pub(super) struct View {
    /// The instances that are UP, sorted.
    pub(super) instances: Vec<Instance>,
    living: [u16; 2],
    /// Whether a list has had both living instances. From then on every list must have each of them once.
    complete: bool,
}

impl View {
    /// The view of a client that has seen nothing. `living` are the ports of the programs.
    pub(super) fn new(living: [u16; 2]) -> View {
        View { instances: Vec::new(), living, complete: false }
    }

    pub(super) fn update(&mut self, mut instances: Vec<Instance>) -> anyhow::Result<()> {
        let complete = self.living.iter().all(|own| instances.iter().filter(|(port, _)| port == own).count() == 1);
        ensure!(complete || !self.complete, "one of the ports {:?} is missing or doubled: {instances:?}", self.living);
        for (port, note) in &instances {
            ensure!(note.is_empty() || note == NOTE, "the metadata of port {port} is {note:?}, not {NOTE:?}");
        }
        instances.sort();
        self.instances = instances;
        self.complete = complete;
        Ok(())
    }

    fn read(&mut self, line: &str) -> anyhow::Result<()> {
        match line.split_once(' ') {
            Some(("instances", list)) => self.update(list.split_terminator(',').map(parse).collect::<Result<_, _>>()?),
            Some(("mismatch", text)) => bail!("a delta does not match its hash: {text}"),
            // Clients also log to their standard output.
            _ => Ok(()),
        }
    }
}

fn parse(instance: &str) -> anyhow::Result<Instance> {
    let (port, note) = instance.split_once('=').with_context(|| format!("{instance:?} is not PORT=NOTE"))?;
    let byte = |digits: &[u8]| anyhow::Ok(u8::from_str_radix(std::str::from_utf8(digits)?, 16)?);
    Ok((port.parse()?, String::from_utf8(note.as_bytes().chunks(2).map(byte).collect::<Result<_, _>>()?)?))
}

/// A running program.
pub(super) struct Program {
    process: Process,
    view: View,
    _folder: TempDir,
}

impl Program {
    /// Starts the program that registers `port`, which is one of `living`.
    pub(super) fn start(mut command: Command, urls: &str, port: u16, living: [u16; 2]) -> anyhow::Result<Program> {
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("note"), NOTE)?;
        command.arg(urls).arg(port.to_string()).arg(LEASE_SECONDS.to_string()).current_dir(folder.path());
        command.env("no_proxy", "127.0.0.1").env("NO_PROXY", "127.0.0.1");
        let process = Process::start(&format!("the client of port {port}"), &mut command)?;
        Ok(Program { process, view: View::new(living), _folder: folder })
    }

    /// Waits until the client has exactly these instances, which are sorted.
    pub(super) fn wait_for(&mut self, wanted: &[Instance]) -> anyhow::Result<()> {
        let view = &mut self.view;
        let mut outcome = Ok(());
        self.process.wait_for_line(&format!("list {wanted:?}"), |line| {
            outcome = view.read(line);
            outcome.is_err() || view.instances == wanted
        })?;
        outcome
    }

    /// Ends the program's input, and waits until it exits.
    pub(super) fn stop(mut self) -> anyhow::Result<()> {
        self.process.finish()
    }
}
