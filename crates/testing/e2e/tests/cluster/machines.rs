//! A workstation and machines at 10.0.0.1 to 10.0.0.3, with the program and the shipped units. The Debian package itself needs
//! Debian's packaging tools, so only `cargo xtask operations` installs it.

use std::io::Write as _;

pub(crate) use conclave_e2e::machines::TIMED_OUT;
use conclave_e2e::process::CommandOutput;
use test_kit::STEADY;

pub(crate) const HOSTS: [&str; 3] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];

const PACKAGING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../packaging");

/// The steps of the package's scripts. The program is shared, because each copy would take much memory.
const INSTALL: &str = "
install /dev/null /usr/local/bin/conclave
mount --bind /run/share/conclave /usr/local/bin/conclave
useradd --no-log-init --system --user-group conclave
mkdir /etc/conclave
install -d -o conclave -g conclave -m 0700 /var/lib/conclave
";

/// systemd gives each member a session of its own, and Linux's autogroups give each session the same CPU time. All tests share one
/// session, so thirty members would starve them. With this weight, a member counts like one of about ten tests.
const FAIR_SHARE: &str = "ExecStartPost=-+sh -c 'echo 10 > /proc/$$MAINPID/autogroup'";

pub(crate) struct Machines(conclave_e2e::machines::Machines);

impl Machines {
    pub(crate) fn start() -> Machines {
        let machines = Machines(conclave_e2e::machines::Machines::start("10.0.0.100").unwrap());
        machines.succeeds(
            "share=/run/machines/share; mkdir -p $share; touch $share/conclave; mount --bind $BINARY $share/conclave",
        );
        for host in HOSTS {
            machines.add(host);
        }
        machines
    }

    /// Boots a further machine. Its members get the election timeouts of all other tests.
    pub(crate) fn add(&self, host: &str) {
        self.succeeds(&format!("machine add {host} {host}; machine on {host}; ssh {host} sh -e <<'END'{INSTALL}END"));

        let steady = STEADY.map(|setting| format!("-e '1i {}\\\\x22'", setting.replace('=', " = \\\\x22"))).join(" ");
        for (unit, folder) in [("conclave", "/etc/conclave"), ("conclave@", "/etc/conclave/%i")] {
            let shipped = std::fs::read_to_string(format!("{PACKAGING}/{unit}.service")).unwrap();
            let file = format!("{folder}/conclave.toml");
            let edit = format!("ExecStartPre=+sh -c \"grep -q election_min {file} || sed -i {steady} {file}\"");
            let write = format!("ssh {host} 'cat > /etc/systemd/system/{unit}.service; systemctl daemon-reload'");
            assert!(self.shell(&write, &format!("{shipped}\n[Service]\n{edit}\n{FAIR_SHARE}\n")).success);
        }
    }

    /// Adds a command of these lines to the workstation.
    pub(crate) fn install(&self, name: &str, lines: &str) {
        self.0.install(name, lines).unwrap();
    }

    /// Runs commands in a shell on the workstation, up to the first that fails.
    pub(crate) fn shell(&self, commands: &str, input: &str) -> CommandOutput {
        self.0.shell(commands, input).unwrap()
    }

    /// All that commands print, which must succeed.
    #[track_caller]
    pub(crate) fn succeeds(&self, commands: &str) -> String {
        match self.0.succeeds(commands) {
            Ok(printed) => printed,
            Err(error) => panic!("{error:#}"),
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // A report that cannot be written is lost; the test fails all the same.
            let _ = writeln!(std::io::stderr(), "{}", self.0.journals().unwrap_or_default());
        }
    }
}
