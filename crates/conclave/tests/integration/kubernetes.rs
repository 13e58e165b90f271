//! The two guards of the chart, on three processes: the check before an upgrade, and the delayed stop. No Kubernetes runs here.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use rustix::process::{Pid, Signal, kill_process};
use test_kit::{Authority, MemberProcess, free_address, wait_until};

use crate::etcd_client::Client;
use crate::{conclave, status};

const PEER_TLS: &str =
    "[peers]\ntls_certificate = \"../a.pem\"\ntls_key = \"../a.key\"\ntls_authorities = \"../a.ca\"\n";

struct Pods {
    processes: [Option<MemberProcess>; 3],
    admin: [String; 3],
    etcd: [String; 3],
    configuration: String,
    folder: tempfile::TempDir,
}

impl Pods {
    fn start() -> Pods {
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["a", "b"] {
            let authority = Authority::default();
            let [certificate, key] = authority.sign("member", "127.0.0.1", None);
            for (ending, file) in [("ca", authority.file("authority.pem")), ("pem", certificate), ("key", key)] {
                fs::copy(file, folder.path().join(name).with_extension(ending)).expect("it can be written");
            }
        }
        let admin = [(); 3].map(|()| free_address());
        let etcd = [(); 3].map(|()| free_address());
        let mut configuration = format!("ensemble = \"pods\"\ndata = \"data\"\n{PEER_TLS}");
        for (pod, (admin, etcd)) in admin.iter().zip(&etcd).enumerate() {
            let addresses = format!("peer = {:?}\nadmin = {admin:?}\netcd = {etcd:?}", free_address());
            writeln!(configuration, "[[members]]\nid = {}\nname = \"p{pod}\"\n{addresses}", pod + 1).expect("text");
        }
        let mut pods = Pods { processes: [None, None, None], admin, etcd, configuration, folder };
        (0..3).for_each(|pod| pods.launch(pod));
        (0..3).for_each(|pod| pods.write_at(pod));
        (0..3).for_each(|pod| pods.wait_for_peers(pod));
        pods
    }

    /// A write proves only the link to the leader. Without a link, a member takes a slow peer for a stopped one.
    fn wait_for_peers(&self, pod: usize) {
        wait_until("links to both peers", || {
            let report = status(&self.admin[pod])?;
            let mut members = report["members"].as_array()?.iter();
            members.all(|member| member["id"] == report["id"] || member["connected"] == true).then_some(())
        });
    }

    /// Writes the files of a mounted `ConfigMap`.
    fn mount(&self, name: &str, configuration: &str, checksum: &str) -> PathBuf {
        let folder = self.folder.path().join(name);
        fs::create_dir_all(&folder).expect("it can be created");
        fs::write(folder.join("pod-checksum"), checksum).expect("it can be written");
        fs::write(folder.join("conclave.toml"), configuration).expect("it can be written");
        folder.join("conclave.toml")
    }

    fn launch(&mut self, pod: usize) {
        let name = format!("p{pod}");
        let file = self.mount(&name, &self.configuration, "old");
        let mut program = conclave();
        program.env("CONCLAVE_MEMBER", name).env("CONCLAVE_KEEP_QUORUM", "true");
        self.processes[pod] = Some(MemberProcess::serve(&mut program, &file));
    }

    fn write_at(&self, pod: usize) {
        let runtime = tokio::runtime::Runtime::new().expect("threads");
        wait_until("a write", || {
            runtime.block_on(async { Client::new(&self.etcd[pod..=pod]).put("k", "v").await.is_ok() })
        });
    }

    fn process(&mut self, pod: usize) -> &mut MemberProcess {
        self.processes[pod].as_mut().expect("it was started")
    }

    fn signal(&mut self, pod: usize, signal: Signal) {
        let id = Pid::from_raw(self.process(pod).id().cast_signed()).expect("a process ID");
        kill_process(id, signal).expect("it is a child");
    }

    /// The member has got its signal, and still serves.
    fn assert_waits(&mut self, pod: usize) {
        wait_until("a member that waits", || {
            assert_eq!(self.process(pod).exit_status(), None, "the quorum is lost");
            self.process(pod).log().contains("the quorum needs this member")
        });
        assert_eq!(status(&self.admin[pod]).expect("it answers")["stop"], "waiting");
        self.write_at(pod);
    }

    fn assert_stops(&mut self, pod: usize) {
        assert!(self.process(pod).wait_for_exit("the stop").success());
        assert!(!self.process(pod).log().contains("no other member has reported"), "it ran into its timeout");
    }

    /// The reason why an upgrade is refused, or an empty text.
    fn refusal(&self, configuration: &str, checksum: &str, options: &[&str]) -> String {
        let mut command = conclave();
        command.args(["kubernetes", "check", "--running", "p0/conclave.toml"]).args(options);
        command.arg("--config").arg(self.mount("new", configuration, checksum));
        let output = command.env("CONCLAVE_MEMBER", "p0").current_dir(self.folder.path()).output().expect("it runs");
        assert_eq!(output.status.success(), output.stderr.is_empty(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }
}

#[test]
fn a_deleted_member_serves_until_the_missing_one_is_back() {
    let mut pods = Pods::start();
    pods.processes[0] = None;
    pods.signal(1, Signal::TERM);
    pods.assert_waits(1);
    // A second fault: the member that stays crashes and returns.
    pods.processes[2] = None;
    pods.launch(2);
    pods.write_at(2);
    pods.launch(0);
    pods.assert_stops(1);
    pods.write_at(2);

    pods.signal(2, Signal::TERM);
    pods.assert_waits(2);
    pods.signal(2, Signal::INT);
    pods.assert_stops(2);
}

#[test]
fn of_two_deleted_members_one_stays_until_the_third_is_deleted_too() {
    let mut pods = Pods::start();
    pods.signal(0, Signal::TERM);
    pods.signal(1, Signal::TERM);
    let stopped = wait_until("the first stop", || (0..2).find(|pod| pods.process(*pod).exit_status().is_some()));
    pods.assert_waits(1 - stopped);
    pods.signal(2, Signal::TERM);
    (0..3).for_each(|pod| pods.assert_stops(pod));
}

#[test]
fn an_upgrade_with_a_slip_is_refused_by_its_cause() {
    let pods = Pods::start();
    let same = &pods.configuration;
    assert_eq!(pods.refusal(same, "new", &[]), "");
    let mistyped = format!("{same}[limits]\nhistory_ages = \"2h\"\n");
    let other_ca = same.replace("../a.", "../b.");
    let not_issued = same.replace("../a.", "../c.");
    for (configuration, options, cause) in [
        (&mistyped, &[][..], "history_ages"),
        (same, &["--secret=s3"], "the Secret for s3 is missing"),
        (&same.replace("\"pods\"", "\"other\""), &[], "the members' data belong to \"pods\""),
        (&same.replace("../a.key", "../b.key"), &[], "The member needs it to start"),
        (&same.replace(PEER_TLS, ""), &[], "tls.peersOptional=true"),
        (&other_ca, &[], "another CA"),
        (&not_issued, &[], "peers.tls_certificate"),
        (&not_issued, &["--cert-manager"], "another CA"),
    ] {
        let refusal = pods.refusal(configuration, "new", options);
        assert!(refusal.contains(cause), "{cause}: {refusal}");
    }
    assert_eq!(pods.refusal(&other_ca, "stopped", &[]), "");
    assert_eq!(pods.refusal(&not_issued, "stopped", &["--cert-manager"]), "");
}

#[test]
fn an_upgrade_restarts_pods_only_if_a_voter_may_fail() {
    let mut pods = Pods::start();
    pods.processes[2] = None;
    pods.write_at(0);
    assert_eq!(pods.refusal(&pods.configuration, "new", &[]), "", "the failed pod is replaced first");
    pods.launch(2);
    pods.processes[0] = None;
    pods.write_at(2);
    let refusal = pods.refusal(&pods.configuration, "new", &[]);
    assert!(refusal.contains("no voter may fail. Not healthy: p0"), "{refusal}");
    assert_eq!(pods.refusal(&pods.configuration, "old", &[]), "", "no pod restarts");
}
