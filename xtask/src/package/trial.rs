//! `cargo xtask package try`: the Debian package, used as `docs/operations.md` says. All happens in namespaces with a private
//! copy of the system and a private network, so the machine stays as it is, and no process outlives the command.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};

use super::{folder, need};
use crate::long::must_succeed;
use crate::screen::say;

/// The end of the line above each block of the manual that is run here.
const MARK: &str = "`cargo xtask package try` runs it -->\n```sh\n";
/// The command of the manual that needs a running systemd.
const START: &str = "systemctl enable --now conclave";
const UNIT: &str = "/lib/systemd/system/conclave.service";
const CONFIGURATION: &str = "/etc/conclave/conclave.toml";
const DATA: &str = "/var/lib/conclave";
/// How long a member may take to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// The member whose backup is restored. It is known by a host name, which the static program must resolve.
const OLD_MEMBER: &str = r#"ensemble = "old"
member = "old"
data = "old"
members = [{ id = 1, name = "old", peer = "old.test:7271", etcd = "old.test:2379", admin = "old.test:7281" }]
"#;

/// Starts this program again, in namespaces of its own.
pub(super) fn in_namespaces(root: &Path) -> anyhow::Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "installing the package needs root");
    need(&["curl", "etcd-client", "iproute2", "systemd"])?;
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    must_succeed(unshare.arg(std::env::current_exe()?).args(["package", "try", "--inside"]).current_dir(root))
}

/// All steps, as the first process of the namespaces.
pub(super) fn run(root: &Path) -> anyhow::Result<()> {
    ensure!(std::process::id() == 1, "--inside would change this machine: leave it out");
    let manual = fs::read_to_string(root.join("docs/operations.md"))?;
    let blocks: Vec<&str> = manual.split(MARK).skip(1).filter_map(|rest| rest.split("\n```").next()).collect();
    let [install, restore, START] = blocks[..] else { bail!("docs/operations.md has other steps: {blocks:?}") };
    enter_private_system(&folder(root)?)?;

    shell(install)?;
    shell(&format!(
        "systemd-analyze verify --man=no {UNIT} conclave@second.service && test -s /usr/share/man/man1/conclave.1.gz"
    ))?;
    save_backup()?;
    shell(restore)?;
    let mut members = vec![start_unit()?];
    for other in ["m2", "m3"] {
        shell(&format!("sed -e '/^member = /s/m1/{other}/' -e 's|{DATA}|{other}|' {CONFIGURATION} > {other}.toml"))?;
        shell(&restore.replace(CONFIGURATION, &format!("{other}.toml")))?;
        members.push(serve(&format!("{other}.toml"))?);
    }
    wait_until_ready(&mut members[0], "10.0.0.1")?;
    check_member(&members[0])?;
    members.iter_mut().try_for_each(stop)?;

    shell("apt purge --yes conclave")?;
    ensure!(!Path::new("/usr/bin/conclave").exists() && !Path::new(UNIT).exists(), "the package leaves files behind");
    ensure!(Path::new(DATA).join("log").exists(), "removing the package deleted the data");
    say("The package works: installed, restored, started as its user, read and removed.");
    Ok(())
}

fn shell(commands: &str) -> anyhow::Result<()> {
    say(&format!("$ {commands}"));
    must_succeed(
        Command::new("sh").args(["-euc", commands]).env("ETCDCTL_API", "3").env("ETCDCTL_COMMAND_TIMEOUT", "60s"),
    )
}

/// Makes a folder in memory the current one, with the package in it. Changes of the system go there as well.
fn enter_private_system(packages: &Path) -> anyhow::Result<()> {
    let prefix = format!("conclave_{}-", env!("CARGO_PKG_VERSION"));
    let is_package = |path: &Path| {
        path.extension().is_some_and(|kind| kind == "deb")
            && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix))
    };
    let package = fs::read_dir(packages)?.flatten().map(|entry| entry.path()).find(|path| is_package(path));
    let package = package.context("there is no package yet: run `cargo xtask package deb`")?;
    // This also hides a running systemd from the scripts of the package.
    shell("mount -t tmpfs -o mode=755 trial /run && mkdir /run/trial")?;
    must_succeed(Command::new("cp").arg(package).arg("/run/trial"))?;
    std::env::set_current_dir("/run/trial")?;
    // Where /usr is not merged, /lib is a folder of its own.
    for top in ["etc", "lib", "usr", "var"].into_iter().filter(|top| !Path::new("/").join(top).is_symlink()) {
        let layers = format!("lowerdir=/{top},upperdir=/run/trial/{top},workdir=/run/trial/{top}-work");
        shell(&format!("mkdir {top} {top}-work && mount -t overlay -o {layers} trial /{top}"))?;
    }
    ensure!(!Path::new(DATA).exists(), "{DATA} exists: try the package on a machine without a member");
    // Slim images of Debian leave out the example and the manual page.
    shell("rm -f /etc/dpkg/dpkg.cfg.d/*")?;
    shell("echo 10.0.0.9 old.test >> /etc/hosts && ip link set lo up && ip address add 10.0.0.1/24 dev lo")
}

fn serve(configuration: &str) -> anyhow::Result<Child> {
    let mut serve = Command::new("/usr/bin/conclave");
    serve.args(["serve", "--config", configuration]).env("CONCLAVE_LOG", "warn").spawn().context("conclave serve")
}

fn save_backup() -> anyhow::Result<()> {
    fs::write("old.toml", OLD_MEMBER)?;
    let mut old = serve("old.toml")?;
    wait_until_ready(&mut old, "old.test")?;
    shell("etcdctl --endpoints old.test:2379 put greeting hello")?;
    shell("conclave snapshot save --admin old.test:7281 backup.snapshot")?;
    stop(&mut old)
}

/// Runs the command of the installed unit as its user, without further rights.
fn start_unit() -> anyhow::Result<Child> {
    let unit = fs::read_to_string(UNIT)?;
    let value = |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).context(format!("no {key} in {UNIT}"));
    let (user, command) = (value("User=")?, value("ExecStart=")?);
    say(&format!("as {user}: {command}"));
    let mut start = Command::new("setpriv");
    start.args([
        "--reuid",
        user,
        "--regid",
        user,
        "--init-groups",
        "--no-new-privs",
        "--bounding-set=-all",
        "--reset-env",
    ]);
    start.args(command.split_whitespace()).current_dir("/").spawn().context("setpriv")
}

fn wait_until_ready(member: &mut Child, host: &str) -> anyhow::Result<()> {
    let deadline = Instant::now() + READY_TIMEOUT;
    let mut probe = Command::new("curl");
    probe.args(["--fail", "--silent", "--noproxy", "*", "--max-time", "5", &format!("http://{host}:7281/health")]);
    while !probe.output().context("curl")?.status.success() {
        if let Some(status) = member.try_wait()? {
            bail!("the member at {host} has ended: {status}");
        }
        ensure!(Instant::now() < deadline, "the member at {host} is not ready after {READY_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// The member of the unit owns its data, has all ports, and serves the data of the backup.
fn check_member(member: &Child) -> anyhow::Result<()> {
    let user = fs::metadata(format!("/proc/{}", member.id()))?.uid();
    ensure!(user != 0, "the member runs as root");
    shell(&format!("test -z \"$(find {DATA} ! -uid {user})\""))?;
    for port in [2379, 2181, 9093, 9876, 26379, 6379, 7271] {
        TcpStream::connect(("10.0.0.1", port)).with_context(|| format!("port {port} is closed"))?;
    }
    shell("test \"$(etcdctl --endpoints 10.0.0.1:2379 get greeting --print-value-only)\" = hello")?;
    shell("etcdctl --endpoints 10.0.0.1:2379 put greeting again")
}

/// Stops a member as systemd does.
fn stop(member: &mut Child) -> anyhow::Result<()> {
    rustix::process::kill_process(rustix::process::Pid::from_child(member), rustix::process::Signal::TERM)?;
    let status = member.wait()?;
    ensure!(status.success(), "a member ends with {status} after SIGTERM");
    Ok(())
}
