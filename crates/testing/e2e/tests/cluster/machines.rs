//! A workstation and three machines at 10.0.0.1 to 10.0.0.3, each a network namespace. They look as after the installation of the
//! Debian package. All lie in one private set of namespaces, whose names, mounts and processes end with it. Needs root.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use conclave_e2e::process::{CommandOutput, Process, run};
use conclave_e2e::{binary, search_path};
use tempfile::TempDir;
use test_kit::STEADY;

pub(crate) const HOSTS: [&str; 3] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];

/// The exit code of commands that did not end by themselves.
pub(crate) const TIMED_OUT: i32 = 124;

const UNIT: &str = include_str!("../../../../../packaging/conclave.service");
const TEMPLATE: &str = include_str!("../../../../../packaging/conclave@.service");

/// The private system: changes of /etc and /var/lib stay in memory, and the workstation has the switch.
const SYSTEM: &str = r#"
mount -t tmpfs -o mode=755 machines /run
mkdir /run/bin
for top in /etc /var/lib; do
    mkdir -p /run/upper$top /run/work$top
    mount -t overlay -o lowerdir=$top,upperdir=/run/upper$top,workdir=/run/work$top machines $top
done
mkdir -p /etc/conclave /var/lib/conclave
id conclave || useradd --no-log-init --system --user-group conclave
touch /run/bin/conclave
mount --bind "$BINARY" /run/bin/conclave
ip link set lo up
ip link add name switch type bridge
ip address add 10.0.0.100/24 dev switch
ip link set switch up
echo "10.0.0.100 $(uname -n)" >> /etc/hosts
"#;

const MACHINE: &str = r#"
ip netns add "$host"
ip link add name "$host" type veth peer name eth0 netns "$host"
ip link set dev "$host" master switch up
ip -n "$host" address add "$host/24" dev eth0
ip -n "$host" link set eth0 up
ip -n "$host" link set lo up
mkdir -p "$MACHINES/$host/etc"
install -d -o conclave -g conclave -m 0700 "$MACHINES/$host/lib/conclave"
"#;

/// `ssh root@HOST COMMAND` enters the machine, which has its own folders for configuration and data.
const SSH: &str = r#"
export host="${1#root@}"
shift
exec ip netns exec "$host" sh -ec "
    mount --bind $MACHINES/$host/etc /etc/conclave
    mount --bind $MACHINES/$host/lib /var/lib
    cd /
    $*"
"#;

pub(crate) struct Machines {
    /// Holds the namespaces until it is dropped or its input ends. It ends before the folder is removed.
    holder: Process,
    folder: TempDir,
}

impl Machines {
    pub(crate) fn start() -> Machines {
        let folder = tempfile::tempdir().unwrap();
        for name in ["bin", "workstation"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        let mut holder = Process::start("the machines", unshare.args(["sh", "-c", "echo ready; exec cat"])).unwrap();
        holder.wait_for_line("namespaces, which take the rights of root", |line| line == "ready").unwrap();
        let machines = Machines { holder, folder };
        machines.succeeds(&format!("{SYSTEM}for host in {}; do{MACHINE}done", HOSTS.join(" ")));
        machines.install("ssh", SSH);
        machines.install("systemctl", &start_of_the_unit());
        machines
    }

    /// Adds a command of these lines to all machines.
    pub(crate) fn install(&self, name: &str, lines: &str) {
        let file = self.folder.path().join("bin").join(name);
        std::fs::write(&file, format!("#!/bin/sh -e\n{lines}\n")).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs commands in a shell on the workstation, up to the first that fails.
    pub(crate) fn shell(&self, commands: &str, input: &str) -> CommandOutput {
        let holder = self.holder.number();
        let folder = self.folder.path().display();
        let mut enter = Command::new("nsenter");
        enter.args([
            "--mount",
            "--net",
            &format!("--target={holder}"),
            &format!("--pid=/proc/{holder}/ns/pid_for_children"),
        ]);
        // It ends all processes of the shell, which would keep its output open.
        enter.args(["timeout", "170", "sh", "-euc", &format!("cd \"$HOME\"\n{commands}")]);
        enter.env_clear().env("PATH", format!("{folder}/bin:/run/bin:{}:/usr/sbin", search_path()));
        enter.env("HOME", format!("{folder}/workstation")).env("MACHINES", self.folder.path());
        run(enter.env("BINARY", binary().canonicalize().unwrap()), input).unwrap()
    }

    /// All that commands print, which must succeed.
    pub(crate) fn succeeds(&self, commands: &str) -> String {
        let CommandOutput { success, output, errors, .. } = self.shell(commands, "");
        assert!(success, "{commands}\n{output}{errors}");
        output + &errors
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        // The holder ends after all other processes, so no member writes while the folder is removed. Otherwise it is killed.
        let _ = self.holder.ended();
        for host in HOSTS.iter().filter(|_| std::thread::panicking()) {
            let log = std::fs::read_to_string(self.folder.path().join(host).join("log")).unwrap_or_default();
            // A report that cannot be written is lost; the test fails all the same.
            let _ = writeln!(std::io::stderr(), "--- log of {host}\n{log}");
        }
    }
}

/// Runs its arguments, and keeps their process number in `$PID_FILE` until they have ended.
const SUPERVISE: &str = r#"sh -c '"$@" & echo $! > "$PID_FILE"; wait; rm "$PID_FILE"' sh"#;

const STOP: &str =
    r#"file="$MACHINES/$host/conclave.pid"; kill "$(cat "$file")"; while [ -e "$file" ]; do sleep 0.05; done"#;

/// In the place of systemd: the command of the unit, as its user. The member gets the election timeouts of all other tests.
fn start_of_the_unit() -> String {
    let plain = start_of(UNIT);
    let instance = start_of(&TEMPLATE.replace("%i", "${3#conclave@}"));
    format!(
        "case \"$*\" in\n'enable --now conclave' | 'start conclave') {plain};;\n'stop conclave') {STOP};;\n\
         'enable --now conclave@'*) {instance};;\n*) exit 1;;\nesac"
    )
}

fn start_of(unit: &str) -> String {
    let value = |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    let user = value("User=");
    let command = value("ExecStart=").replace("/usr/local/bin", "/run/bin");
    let data = value("StateDirectory=");
    let file = command.rsplit(' ').next().unwrap();
    let steady = STEADY.map(|setting| format!("-e '1i {}\"'", setting.replace('=', " = \""))).join(" ");
    format!(
        "install -d -o {user} -g {user} -m 0700 /var/lib/{data}\n\
         [ $1 = start ] || sed --in-place {steady} {file}\n\
         export PID_FILE=\"$MACHINES/$host/{data}.pid\"\n\
         setsid --fork {SUPERVISE} setpriv --reuid {user} --regid {user} --init-groups {command} < /dev/null >> \"$MACHINES/$host/log\" 2>&1"
    )
}
