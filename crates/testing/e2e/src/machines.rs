//! A workstation and machines on one switch. Each machine boots a real systemd in namespaces of its own. Needs root.
//!
//! All lie in one private set of namespaces, whose mounts and processes end with it. The workstation has the commands `machine` and
//! `ssh` of `scripts/machines`, and `conclave`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use tempfile::TempDir;

use crate::process::{CommandOutput, Process, output_of, run};
use crate::{binary, scripts, search_path};

/// The exit code of commands that did not end by themselves.
pub const TIMED_OUT: i32 = 124;

/// Less than the wait for the shell itself.
const COMMAND_SECONDS: u32 = 170;

const WORKSTATION: &str = r#"
mount -t tmpfs -o mode=755 workstation /run
mkdir /run/bin
touch /run/bin/conclave
mount --bind "$BINARY" /run/bin/conclave
printf '127.0.0.1 localhost\n%s %s\n' "$WORKSTATION" "$(uname -n)" > /run/hosts
mount --bind /run/hosts /etc/hosts
ip link set lo up
ip link add name switch address 02:00:00:00:01:00 type bridge
ip address add "$WORKSTATION/24" dev switch
ip link set switch up
"#;

/// The private network. It begins with the workstation alone.
pub struct Machines {
    /// Holds the namespaces until its input ends.
    holder: Process,
    folder: TempDir,
    /// It lies below the caller's group, and has one group for each machine.
    control_group: PathBuf,
    workstation: &'static str,
}

impl Machines {
    /// Starts the workstation at this address. Its network has the prefix length 24.
    ///
    /// # Errors
    /// Fails without root, or without version 2 of control groups.
    pub fn start(workstation: &'static str) -> anyhow::Result<Machines> {
        let folder = tempfile::tempdir()?;
        for name in ["bin", "workstation"] {
            fs::create_dir(folder.path().join(name))?;
        }

        // The shell stays, and collects the orphans.
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        let mut holder = Process::start("the machines", unshare.args(["sh", "-c", "echo ready; cat; exit"]))?;
        holder.wait_for_line("namespaces, which take the rights of root", |line| line == "ready")?;

        let control_group = tempfile::Builder::new().prefix("conclave-").tempdir_in(own_control_group()?)?.keep();
        let machines = Machines { holder, folder, control_group, workstation };
        machines.succeeds(WORKSTATION)?;
        Ok(machines)
    }

    /// A process in the workstation's network namespace.
    #[must_use]
    pub fn process(&self) -> u32 {
        self.holder.number()
    }

    /// The folder in which each shell begins.
    #[must_use]
    pub fn home(&self) -> PathBuf {
        self.folder.path().join("workstation")
    }

    /// The path of a further command of the workstation.
    #[must_use]
    pub fn command_file(&self, name: &str) -> PathBuf {
        self.folder.path().join("bin").join(name)
    }

    /// Adds a command of these lines to the workstation.
    ///
    /// # Errors
    /// Fails if its file cannot be written.
    pub fn install(&self, name: &str, lines: &str) -> anyhow::Result<()> {
        fs::write(self.command_file(name), format!("#!/bin/sh -e\n{lines}\n"))?;
        Ok(fs::set_permissions(self.command_file(name), fs::Permissions::from_mode(0o755))?)
    }

    /// Runs commands in a shell on the workstation, up to the first that fails.
    ///
    /// # Errors
    /// Fails if the shell cannot start.
    pub fn shell(&self, commands: &str, input: &str) -> anyhow::Result<CommandOutput> {
        self.shell_within(COMMAND_SECONDS, commands, input)
    }

    /// The same. After this time, the commands end with [`TIMED_OUT`].
    ///
    /// # Errors
    /// Fails if the shell cannot start.
    pub fn shell_within(&self, seconds: u32, commands: &str, input: &str) -> anyhow::Result<CommandOutput> {
        let holder = self.process();
        let mut enter = Command::new("nsenter");
        enter.args(["--mount", "--net", &format!("--target={holder}")]);
        enter.arg(format!("--pid=/proc/{holder}/ns/pid_for_children"));
        // It ends all processes of the shell, which would keep its output open.
        enter.args(["timeout", &seconds.to_string(), "sh", "-euc", &format!("cd \"$HOME\"\n{commands}")]);

        let own = [self.command_file(""), scripts().join("machines"), "/run/bin".into()];
        let own = own.map(|folder| folder.display().to_string()).join(":");
        enter.env_clear().env("PATH", format!("{own}:{}:/usr/sbin", search_path())).env("HOME", self.home());
        enter.env("CONTROL_GROUP", &self.control_group).env("WORKSTATION", self.workstation);
        run(enter.env("BINARY", binary().canonicalize()?), input)
    }

    /// All that commands print.
    ///
    /// # Errors
    /// Fails if one of them does.
    pub fn succeeds(&self, commands: &str) -> anyhow::Result<String> {
        let CommandOutput { success, output, errors, .. } = self.shell(commands, "")?;
        ensure!(success, "{commands}\n{output}{errors}");
        Ok(output + &errors)
    }

    /// The journals of all machines, also of those that are off.
    ///
    /// # Errors
    /// Fails if they cannot be read.
    pub fn journals(&self) -> anyhow::Result<String> {
        self.succeeds(
            r#"for log in /run/machines/*/log; do
                echo "--- $log"
                journalctl --file "$log/journal/*/*.journal*" --no-hostname --output short-iso-precise 2>&1 || true
            done"#,
        )
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        // The holder ends after all other processes. If it does not, it is killed, and empty groups stay behind.
        let _ = self.holder.ended();
        let _ = output_of(Command::new("find").arg(&self.control_group).args(["-depth", "-type", "d", "-delete"]), "");
    }
}

fn own_control_group() -> anyhow::Result<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let root = mounts.lines().find_map(|mount| match mount.split(' ').collect::<Vec<_>>()[..] {
        [_, root, "cgroup2", ..] => Some(root),
        _ => None,
    });
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    let (root, group) = root.zip(group).context("systemd needs version 2 of control groups, which is not mounted")?;
    Ok(Path::new(root).join(group))
}
