//! The machines of the lab, each with one server, a disk and a clock, and the faults that can hit them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::process;
use rustix::process::Signal;
use test_kit::Wait;

use super::meter::Meter;
use super::network::{self, CLIENTS, Cut, Host, MEMBERS, OPERATOR, run};

const DISK_BYTES: u64 = 4 << 30;
/// A server that takes longer to stop is killed, as Kubernetes does by default.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const PEAK_INTERVAL: Duration = Duration::from_millis(100);
const SYNC_CALLS: &str = "fsync,fdatasync,msync";

/// The lab is the first process of its namespaces, so all servers, mounts and links end with it.
pub(crate) struct Lab {
    folder: PathBuf,
    machines: BTreeMap<Host, Machine>,
    filtered: BTreeSet<Host>,
    /// The record of the clients.
    pub(crate) meter: Meter,
    /// Several protocols run, so each should send less.
    pub(crate) is_shared: bool,
}

#[derive(Default)]
struct Machine {
    command: Option<Command>,
    server: Option<Child>,
    /// Holds the server's syncs.
    tracer: Option<Child>,
    is_full: bool,
    /// The highest peak of resident memory among all its servers so far, in bytes.
    peak: Arc<AtomicU64>,
}

impl Lab {
    /// Makes the network with the hosts of the members. Logs stay in `folder`.
    pub(super) fn new(folder: &Path) -> anyhow::Result<Lab> {
        ensure!(network::is_isolated()?, "the lab runs only in its own namespaces: use `cargo xtask faults`");
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
        // Java looks up the name of its host.
        fs::write("/proc/sys/kernel/hostname", "localhost")?;
        network::create()?;
        network::add(OPERATOR)?;
        let (machines, filtered, meter) = Default::default();
        let mut lab = Lab { folder: folder.canonicalize()?, machines, filtered, meter, is_shared: false };
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O", "-Wall", "-Wextra", "-Werror", "-o"]).arg(lab.folder.join("clock.so"));
        run(compiler.arg(conclave_e2e::scripts().join("faults/clock.c")), "")?;
        for _ in MEMBERS {
            lab.add_host()?;
        }
        Ok(lab)
    }

    /// Adds a host for a broker or a Redis server.
    pub(crate) fn add_host(&mut self) -> anyhow::Result<Host> {
        let host = Host(u8::try_from(self.machines.len() + 1)?);
        network::add(host)?;
        fs::create_dir(self.disk(host))?;
        let options = format!("size={DISK_BYTES},mode=0700");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &options, "lab"]).arg(self.disk(host)), "")?;
        self.machines.insert(host, Machine::default());
        self.set_clock(host, 0)?;
        Ok(host)
    }

    /// All hosts that faults can cut, with that of the clients.
    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.machines.keys().copied().chain([CLIENTS]).collect()
    }

    /// The data folder of a host. Faults fill it, empty it, and set it back.
    pub(crate) fn disk(&self, host: Host) -> PathBuf {
        self.folder.join(host.to_string())
    }

    /// A path outside the disk of a host, such as `conf`. The server's output is in `log`.
    pub(crate) fn file(&self, host: Host, extension: &str) -> PathBuf {
        self.disk(host).with_extension(extension)
    }

    /// Starts the server of a host with the program, arguments and variables of `command`. Each restart repeats it, also on an empty
    /// disk. A shell must `exec` the server.
    pub(crate) fn install(&mut self, host: Host, command: &Command) -> anyhow::Result<()> {
        let log = File::options().create(true).append(true).open(self.file(host, "log"))?;
        let mut inside = host.command(command.get_program());
        inside.args(command.get_args()).envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        inside.env("LD_PRELOAD", self.folder.join("clock.so")).env("CLOCK_OFFSET_FILE", self.file(host, "clock"));
        inside.current_dir(&self.folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.machine(host).command = Some(inside);
        self.start(host)
    }

    fn machine(&mut self, host: Host) -> &mut Machine {
        self.machines.get_mut(&host).expect("only the lab makes hosts")
    }

    /// The process of the server, if it runs.
    pub(crate) fn pid(&mut self, host: Host) -> Option<u32> {
        let machine = self.machine(host);
        let server = machine.server.as_mut()?;
        let pid = matches!(server.try_wait(), Ok(None)).then(|| server.id())?;
        // Each signal asks for the process first, so a killed server leaves its peak.
        machine.peak.fetch_max(process::peak_bytes(pid).unwrap_or(0), Ordering::Relaxed);
        Some(pid)
    }

    /// The most resident memory that any server of this host has held, also one that has ended.
    pub(super) fn peak_bytes(&mut self, host: Host) -> u64 {
        self.pid(host);
        self.machine(host).peak.load(Ordering::Relaxed)
    }

    /// Starts the server unless it runs. Does not wait for it.
    pub(crate) fn start(&mut self, host: Host) -> anyhow::Result<()> {
        if self.pid(host).is_none() {
            let machine = self.machine(host);
            machine.server = machine.command.as_mut().map(Command::spawn).transpose()?;
            if let Some(server) = machine.server.as_ref().filter(|_| MEMBERS.contains(&host)) {
                // A member can also exit by itself, and the system forgets its peak then.
                let pid = server.id();
                let peak = Arc::clone(&machine.peak);
                std::thread::spawn(move || {
                    while let Ok(bytes) = process::peak_bytes(pid) {
                        peak.fetch_max(bytes, Ordering::Relaxed);
                        std::thread::sleep(PEAK_INTERVAL);
                    }
                });
            }
        }
        Ok(())
    }

    fn signal(&mut self, host: Host, signal: Signal) -> anyhow::Result<()> {
        self.pid(host).map_or(Ok(()), |pid| process::send(pid, signal))
    }

    /// Kills these servers at the same moment.
    pub(crate) fn kill(&mut self, hosts: &[Host]) -> anyhow::Result<()> {
        hosts.iter().try_for_each(|host| self.signal(*host, Signal::KILL))?;
        Wait::new("the end of killed servers").until(|| hosts.iter().all(|host| self.pid(*host).is_none()))
    }

    /// Stops a server cleanly.
    pub(crate) fn stop(&mut self, host: Host) -> anyhow::Result<()> {
        self.signal(host, Signal::TERM)?;
        let stopped = Wait::new("a clean stop").timeout(STOP_TIMEOUT).until(|| self.pid(host).is_none());
        stopped.or_else(|_| self.kill(&[host]))
    }

    pub(crate) fn pause(&mut self, host: Host) -> anyhow::Result<()> {
        self.signal(host, Signal::STOP)
    }

    /// Cuts each host of one side from each of the other side.
    pub(crate) fn cut(&mut self, one: &[Host], other: &[Host], cut: Cut) -> anyhow::Result<()> {
        self.filtered.extend(one.iter().chain(other));
        if cut != Cut::OneWay {
            one.iter().try_for_each(|host| network::filter(*host, other, cut))?;
        }
        other.iter().try_for_each(|host| network::filter(*host, one, cut))
    }

    /// Ends all cuts.
    pub(crate) fn heal_network(&mut self) -> anyhow::Result<()> {
        std::mem::take(&mut self.filtered).into_iter().try_for_each(network::heal)
    }

    /// Shrinks the disk to the bytes that are in use.
    pub(crate) fn fill_disk(&mut self, host: Host) -> anyhow::Result<()> {
        self.machine(host).is_full = true;
        // The system refuses the size if the server has written more meanwhile.
        Wait::new("a full disk").until(|| self.resize_disk(host, self.disk_bytes(host)?.max(1)))
    }

    /// The bytes in use on a disk.
    pub(super) fn disk_bytes(&self, host: Host) -> anyhow::Result<u64> {
        let facts = rustix::fs::statvfs(self.disk(host))?;
        Ok((facts.f_blocks - facts.f_bfree) * facts.f_frsize)
    }

    fn resize_disk(&self, host: Host, bytes: u64) -> anyhow::Result<()> {
        run(Command::new("mount").args(["-o", &format!("remount,size={bytes}")]).arg(self.disk(host)), "").map(drop)
    }

    /// Deletes all data of a stopped server.
    pub(crate) fn empty_disk(&self, host: Host) -> anyhow::Result<()> {
        run(Command::new("find").arg(self.disk(host)).args(["-mindepth", "1", "-delete"]), "").map(drop)
    }

    /// Copies the disk of a running server, as a snapshot of its volume would.
    pub(crate) fn save_disk(&mut self, host: Host) -> anyhow::Result<()> {
        self.pause(host)?;
        copy(&self.disk(host), &self.file(host, "old"))?;
        self.signal(host, Signal::CONT)
    }

    /// Gives a stopped server the disk of [`Lab::save_disk`].
    pub(crate) fn restore_disk(&self, host: Host) -> anyhow::Result<()> {
        self.empty_disk(host)?;
        copy(&self.file(host, "old"), &self.disk(host))?;
        Ok(fs::remove_dir_all(self.file(host, "old"))?)
    }

    /// From now on no sync of this server returns.
    pub(crate) fn stall_syncs(&mut self, host: Host) -> anyhow::Result<()> {
        let pid = self.pid(host).with_context(|| format!("the server of {host} does not run"))?;
        let mut tracer = Command::new("strace");
        tracer.args(["-f", "-qq", "-o", "/dev/null", "-p", &pid.to_string(), &format!("--trace={SYNC_CALLS}")]);
        tracer.arg(format!("--inject={SYNC_CALLS}:delay_enter=3600s"));
        self.machine(host).tracer = Some(tracer.spawn().context("strace cannot be started")?);
        let status = || Ok(fs::read_to_string(format!("/proc/{pid}/status"))?);
        Wait::new("strace").poll(status, |status| !status.contains("TracerPid:\t0")).map(drop)
    }

    /// Puts the wall clock of a host ahead of the true time. A static program, such as etcd, does not see that.
    pub(crate) fn set_clock(&self, host: Host, seconds: i64) -> anyhow::Result<()> {
        let mut file = File::options().create(true).write(true).truncate(false).open(self.file(host, "clock"))?;
        Ok(file.write_all(&seconds.to_ne_bytes())?)
    }

    /// Ends all faults, and starts each server that does not run.
    pub(crate) fn heal(&mut self) -> anyhow::Result<()> {
        self.heal_network()?;
        for host in self.machines.keys().copied().collect::<Vec<_>>() {
            if let Some(mut tracer) = self.machine(host).tracer.take() {
                tracer.kill()?;
                tracer.wait()?;
            }
            if std::mem::take(&mut self.machine(host).is_full) {
                self.resize_disk(host, DISK_BYTES)?;
            }
            self.set_clock(host, 0)?;
            self.signal(host, Signal::CONT)?;
            self.start(host)?;
        }
        Ok(())
    }
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    run(Command::new("cp").args(["-aT", "--sparse=always"]).args([from, to]), "").map(drop)
}

/// The path or class path that `cargo xtask` passes in a variable.
pub(crate) fn installed(variable: &str) -> anyhow::Result<OsString> {
    std::env::var_os(variable).with_context(|| format!("{variable} is not set: use `cargo xtask faults`"))
}
