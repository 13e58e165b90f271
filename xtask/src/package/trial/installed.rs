//! The Debian package in the current folder, installed and used as `docs/install.md` says. The caller provides a private system.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use test_kit::{MemberProcess, with_patience};

use super::cluster::{self, Cluster, DATA};
use super::shell;
use crate::package::program::Architecture;
use crate::package::read;
use crate::screen::say;

const PAGE: &str = "docs/install.md";
/// The end of the line above each block of the manual that is run here.
const MARK: &str = "`cargo xtask package try` runs it -->\n```sh\n";
/// The command of the manual that needs a running systemd.
const START: &str = "systemctl enable --now conclave";
const PROGRAM: &str = "/usr/bin/conclave";
const UNIT: &str = "/lib/systemd/system/conclave.service";
const CONFIGURATION: &str = "/etc/conclave/conclave.toml";

/// The member whose backup is restored. It is known by a host name, which the static program must resolve.
/// The command connects from another address than the member's, so by default it would be no operator.
const OLD_MEMBER: &str = r#"ensemble = "old"
member = "old"
data = "old"
admin.anonymous_role = "operator"
members = [{ id = 1, name = "old", peer = "old.test:7271", etcd = "old.test:2379", admin = "old.test:7281" }]
"#;

/// The commands of the manual that install the package and restore a backup.
fn steps(root: &Path) -> anyhow::Result<[String; 2]> {
    let manual = read(root.join(PAGE))?;
    let blocks: Vec<&str> = manual.split(MARK).skip(1).filter_map(|rest| rest.split("\n```").next()).collect();
    let [install, restore, START] = blocks[..] else { bail!("{PAGE} has other steps: {blocks:?}") };
    Ok([install, restore].map(str::to_owned))
}

pub(super) fn run(root: &Path) -> anyhow::Result<()> {
    let [install, restore] = steps(root)?;
    ensure!(!Path::new(DATA).exists(), "{DATA} exists: try the package on a machine without a member");
    shell(&install)?;
    shell(&format!("systemd-analyze verify --man=no {UNIT} conclave@second.service"))?;
    save_backup()?;
    shell(&restore)?;
    fs::write(CONFIGURATION, with_patience(&read(CONFIGURATION)?))?;
    for other in ["m2", "m3"] {
        shell(&restore.replace(CONFIGURATION, &cluster::configure(&read(CONFIGURATION)?, other)?))?;
    }
    let command = |member: &str| if member == "m1" { unit() } else { Ok(serve(&format!("{member}.toml"))) };
    let mut cluster = Cluster::start(&command)?;
    check_member(&cluster.members[0])?;
    cluster.try_clients(&command)?;
    cluster.stop()?;

    shell("apt purge --yes conclave")?;
    ensure!(!Path::new(PROGRAM).exists() && !Path::new(UNIT).exists(), "the package leaves files behind");
    ensure!(Path::new(DATA).join("log").exists(), "removing the package deleted the data");
    Ok(())
}

fn serve(configuration: &str) -> Command {
    cluster::serve(Path::new(PROGRAM), Architecture::NATIVE, configuration)
}

fn save_backup() -> anyhow::Result<()> {
    fs::write("old.toml", OLD_MEMBER)?;
    let mut old = MemberProcess::spawn(&mut serve("old.toml"));
    cluster::wait_until_ready(&mut old, "old.test")?;
    shell("etcdctl --endpoints old.test:2379 put greeting hello")?;
    shell("conclave snapshot save --admin old.test:7281 backup.snapshot")?;
    cluster::stop(&mut old)
}

/// The command of the installed unit, as its user and without further rights.
fn unit() -> anyhow::Result<Command> {
    let unit = read(UNIT)?;
    let value = |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).context(format!("no {key} in {UNIT}"));
    let user = value("User=")?;
    let command = value("ExecStart=")?;
    say(&format!("as {user}: {command}"));
    let mut start = Command::new("setpriv");
    start.args(["--reuid", user, "--regid", user, "--init-groups"]);
    start.args(["--no-new-privs", "--bounding-set=-all", "--reset-env"]);
    start.args(command.split_whitespace()).current_dir("/");
    Ok(start)
}

/// The member of the unit owns its data, has all ports, and serves the data of the backup.
fn check_member(member: &MemberProcess) -> anyhow::Result<()> {
    let user = fs::metadata(format!("/proc/{}", member.id()))?.uid();
    ensure!(user != 0, "the member runs as root");
    shell(&format!("test -z \"$(find {DATA} ! -uid {user})\""))?;
    for port in [2379, 2181, 9093, 9876, 8848, 8761, 26379, 6379, 7271] {
        TcpStream::connect(("10.0.0.1", port)).with_context(|| format!("port {port} is closed"))?;
    }
    shell("test \"$(etcdctl --endpoints 10.0.0.1:2379 get greeting --print-value-only)\" = hello")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_the_steps_of_the_trial() {
        super::steps(&crate::root()).unwrap();
    }
}
