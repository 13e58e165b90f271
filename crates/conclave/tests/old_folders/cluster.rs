//! The three members of one archive, as processes.
//!
//! Members connect to the addresses in their data, so a test cannot choose free ports. Each release has a network of its own on the
//! loopback interface, and one test at a time holds it.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;
use test_kit::{MemberProcess, http_request, wait_until};

pub(super) const TODAY: &str = env!("CARGO_BIN_EXE_conclave");

pub(super) const MEMBERS: [usize; 3] = [1, 2, 3];

/// The ports of the brokers, instances and Redis servers in the data. Their host is the fourth of the network.
const SERVER_PORTS: [u16; 2] = [11700, 11701];

#[derive(Clone, Copy)]
pub(super) struct Release {
    pub(super) commit: &'static str,
    pub(super) peer_protocol: u64,
}

/// The fields are dropped in this order, so the members end before their addresses are free.
pub(super) struct Cluster {
    running: BTreeMap<usize, MemberProcess>,
    /// They accept the members' probes, and never answer.
    _servers: [TcpListener; 2],
    _network: UnixListener,
    folder: TempDir,
    /// The configuration of m1, which has the addresses of all members.
    configuration: toml::Table,
    /// The numbers that the old members have chosen, such as the IDs of leases.
    pub(super) facts: Value,
}

impl Cluster {
    /// Waits until no other test uses this release, and unpacks its archive.
    pub(super) fn unpack(release: Release) -> Cluster {
        let network = hold(release);
        let host = format!("127.77.{}.4", release.peer_protocol);
        let servers = SERVER_PORTS.map(|port| TcpListener::bind((host.as_str(), port)).expect("the port is free"));

        let folder = tempfile::tempdir().expect("a folder");
        let archive = format!("{}/tests/old_folders/archives/{}.tar.xz", env!("CARGO_MANIFEST_DIR"), release.commit);
        let unpacked = Command::new("tar").args(["-xJmf", &archive]).current_dir(&folder).status();
        assert!(unpacked.expect("tar starts").success(), "cannot unpack {archive}");

        let read = |name: &str| fs::read_to_string(folder.path().join(name)).expect("the archive has the file");
        for name in MEMBERS.map(|member| format!("m{member}.toml")) {
            let without_timer = format!("upgrade.settle = \"87600h\"\n{}", read(&name));
            fs::write(folder.path().join(name), without_timer).expect("the folder is writable");
        }

        let configuration = read("m1.toml").parse().expect("it is TOML");
        let facts = serde_json::from_str(&read("facts.json")).expect("it is JSON");
        Cluster { running: BTreeMap::new(), _servers: servers, _network: network, folder, configuration, facts }
    }

    /// Whether the release has this protocol.
    pub(super) fn serves(&self, protocol: &str) -> bool {
        self.configuration["members"][0].get(protocol).is_some()
    }

    pub(super) fn address(&self, member: usize, port: &str) -> &str {
        self.configuration["members"][member - 1][port].as_str().expect("an address is text")
    }

    /// Starts these members, and waits until they are ready.
    pub(super) fn start(&mut self, program: &str, members: &[usize]) {
        for &member in members {
            let process = MemberProcess::serve(&mut Command::new(program), &self.file(member));
            self.running.insert(member, process);
        }

        for &member in members {
            let admin = self.address(member, "admin").to_owned();
            let process = self.running.get_mut(&member).expect("it was just started");
            wait_until(&format!("a ready m{member}"), || {
                assert!(process.exit_status().is_none(), "m{member} has ended");
                http_request(&admin, "GET /health", "").is_ok_and(|answer| answer.split(' ').nth(1) == Some("200"))
            });
        }
    }

    /// Stops a member, and starts this program with its data.
    pub(super) fn replace(&mut self, member: usize, program: &str) {
        let ended = self.running.get_mut(&member).expect("the member runs").stop();
        assert!(ended.success(), "m{member} has ended with {ended}");
        self.start(program, &[member]);
    }

    /// Replaces the data folder of m1 by the one that this command restores.
    pub(super) fn restore_alone(&self, command: &[&str]) {
        fs::remove_dir_all(self.folder.path().join("m1")).expect("the folder is writable");
        let mut restore = Command::new(TODAY);
        restore.args(command).args(["--alone", "--config", "m1.toml"]).current_dir(&self.folder);
        let output = restore.output().expect("the program starts");
        assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs a command that asks this member.
    pub(super) fn command(&self, member: usize, arguments: &[&str]) -> Output {
        let admin = self.address(member, "admin");
        Command::new(TODAY).args(arguments).args(["--json", "--admin", admin]).output().expect("the program starts")
    }

    /// A hand-over can fail on a busy machine, so it is repeated.
    pub(super) fn lead(&self, member: usize) {
        wait_until(&format!("m{member} as the leader"), || {
            if self.leader() == member {
                return Ok(());
            }
            Err(format!("{:?}", self.command(member, &["member", "lead", &format!("m{member}")])))
        });
    }

    pub(super) fn leader(&self) -> usize {
        let leads = |member: &usize| {
            let report = self.page(*member, "/status");
            report.is_some_and(|report| report["role"] == "leader" && report["can_commit"] == true)
        };
        wait_until("a leader that commits", || self.running.keys().copied().find(leads))
    }

    /// The version of the peer protocol that the cluster uses.
    pub(super) fn peer_protocol(&self, member: usize) -> u64 {
        self.page(member, "/upgrade").expect("the member answers")["peer_protocol"].as_u64().expect("it is a number")
    }

    /// Waits until all members report the same hash of their rows at the same entry.
    pub(super) fn wait_for_equal_states(&self) {
        wait_until("equal states", || {
            let states = MEMBERS.map(|member| {
                let report = self.page(member, "/status").expect("the member answers");
                assert_eq!(report["diverged"], false, "m{member} had other rows than the leader");
                (report["hash_at"].as_u64().expect("it is a number"), report["hash"].to_string())
            });
            if states.iter().all(|state| *state == states[0]) { Ok(()) } else { Err(format!("{states:?}")) }
        });
    }

    /// The JSON of an admin page, if the member answers.
    fn page(&self, member: usize, path: &str) -> Option<Value> {
        let answer = http_request(self.address(member, "admin"), &format!("GET {path}"), "").ok()?;
        serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
    }

    fn file(&self, member: usize) -> PathBuf {
        self.folder.path().join(format!("m{member}.toml"))
    }
}

impl Drop for Cluster {
    #[expect(clippy::print_stderr, reason = "a failed test shows the members' logs")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            for &member in self.running.keys() {
                let log = fs::read_to_string(self.file(member).with_extension("log")).unwrap_or_default();
                eprintln!("--- the log of m{member} of {}:\n{log}", self.configuration["ensemble"]);
            }
        }
    }
}

/// Takes the name of a release's network. The kernel frees it when its holder ends, in whichever process.
fn hold(release: Release) -> UnixListener {
    let name = SocketAddr::from_abstract_name(format!("conclave-old-folders-{}", release.commit));
    let name = name.expect("the name is short");
    loop {
        match UnixListener::bind_addr(&name) {
            Ok(held) => return held,
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse, "{error}"),
        }

        // The holder accepts no connection, so the read ends when it lets go.
        if let Ok(mut holder) = UnixStream::connect_addr(&name) {
            let _ = holder.read(&mut [0]);
        }
    }
}
