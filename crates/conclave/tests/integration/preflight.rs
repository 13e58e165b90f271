//! `conclave preflight` as people and scripts run it: its exit code, its output, and what it leaves behind. It knows no check's
//! rules, which have tests of their own.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use test_kit::free_address;

/// The checks whose results depend on the machine that runs the test.
const OF_THE_MACHINE: [&str; 8] = ["room", "filesystem", "sync", "memory", "cpu", "files", "port-range", "old-service"];

/// Runs it for the member in `folder`, by a shell that says `first` before.
fn preflight(folder: &Path, first: &str, ignored: &[&str], further: &[&str]) -> Output {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{first}; exec \"$0\" \"$@\""), env!("CARGO_BIN_EXE_conclave"), "preflight"]);
    command.args(["--config", "m1.toml"]).args(ignored.iter().flat_map(|name| ["--ignore", name])).args(further);
    command.current_dir(folder).env_remove("CONCLAVE_MEMBER").output().expect("it runs")
}

fn member(id: u64, peer: &str, etcd: &str, admin: &str) -> String {
    format!("\n[[members]]\nid = {id}\nname = \"m{id}\"\npeer = \"{peer}\"\netcd = \"{etcd}\"\nadmin = \"{admin}\"\n")
}

/// Writes the configuration file of member m1.
fn configure(folder: &Path, sections: &str) {
    let text = format!("ensemble = \"e\"\nmember = \"m1\"\ndata = \"data\"\n{sections}");
    fs::write(folder.join("m1.toml"), text).expect("it can be written");
}

#[test]
fn a_good_set_up_has_no_finding_and_stays_as_it_was() {
    let folder = tempfile::tempdir().expect("a folder");
    configure(folder.path(), &member(1, &free_address(), &free_address(), &free_address()));
    let told = preflight(folder.path(), "true", &OF_THE_MACHINE, &[]);
    let ports: Vec<_> =
        str::from_utf8(&told.stderr).unwrap().lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(
        (told.status.code(), &told.stdout[..], &ports[..]),
        (Some(0), &[][..], &["PORT", "peer", "etcd", "admin"][..]),
        "{told:?}"
    );
    let told = preflight(folder.path(), "true", &OF_THE_MACHINE, &["--json"]);
    let json = String::from_utf8_lossy(&told.stdout);
    assert!(json.starts_with(r#"{"member":"m1","findings":[],"ports":[{"port":"peer","#), "{json}");
    let told = preflight(folder.path(), "true", &OF_THE_MACHINE, &["--import", "m1.toml"]);
    let text = String::from_utf8_lossy(&told.stdout).into_owned();
    assert!(text.starts_with("error   import        invalid backup m1.toml: "), "{text}");
    assert_eq!(told.status.code(), Some(1));
    // All checks look at the folder, whatever they find.
    assert_ne!(preflight(folder.path(), "true", &[], &[]).status.code(), None);
    assert_eq!(
        fs::read_dir(folder.path()).expect("it is there").count(),
        1,
        "there is more than the configuration file"
    );
}

#[test]
fn all_problems_are_told_at_once_until_they_are_ignored() {
    // A file system in memory.
    let folder = tempfile::tempdir_in("/dev/shm").expect("a folder");
    let taken = TcpListener::bind(free_address()).expect("it is free");
    let etcd = taken.local_addr().expect("it is bound").to_string();
    // An address for examples, and a name too long to be asked for.
    let foreign = "192.0.2.1:7271";
    let unknown = "m".repeat(64);
    let sections = [
        member(1, foreign, &etcd, &free_address()),
        member(2, &format!("{unknown}:1"), &format!("{unknown}:2"), &format!("{unknown}:3")),
        "\n[etcd]\ntls_certificate = \"none.pem\"\ntls_key = \"none.key\"\n".to_owned(),
        "\n[quota]\nhard_bytes = 1099511627776\n".to_owned(),
    ];
    configure(folder.path(), &sections.concat());
    let log = folder.path().join("data/log");
    fs::create_dir_all(&log).expect("a folder");
    fs::write(log.join("identity"), "conclave member folder, format 1\nensemble e\nmember 7\nname m7\n")
        .expect("it is written");

    let run = |ignored: &[&str], further: &[&str]| preflight(folder.path(), "ulimit -n 1000", ignored, further);
    let told = run(&[], &["--json"]);
    let report: Value = serde_json::from_slice(&told.stdout).expect("it is JSON");
    let findings = report["findings"].as_array().expect("a list");
    let message = |severity: &str, check: &str| {
        let found = findings.iter().find(|finding| finding["severity"] == severity && finding["check"] == check);
        found.unwrap_or_else(|| panic!("no {severity} of {check}: {report}"))["message"].as_str().expect("a text")
    };
    let own = std::process::id();
    assert!(message("error", "ports").starts_with(&format!("{etcd} (members.etcd of m1) is taken by ")), "{report}");
    assert!(message("error", "ports").contains(&format!("(process {own})")), "{report}");
    assert!(message("error", "address").contains(foreign), "{report}");
    assert!(message("error", "names").starts_with("cannot resolve mmm"), "{report}");
    assert!(message("error", "folder").contains("corrupt `identity` file"), "{report}");
    assert!(message("error", "certificates").contains("none.pem"), "{report}");
    assert!(message("warning", "filesystem").contains("tmpfs"), "{report}");
    assert!(message("warning", "memory").contains("quota.hard_bytes is 1 TiB"), "{report}");
    assert!(message("warning", "files").contains("the limit is 1000"), "{report}");
    assert_eq!(told.status.code(), Some(1));
    // Each problem is told once: neither by the connection to the member without an address, nor by the handshake.
    let errors = findings.iter().filter(|finding| finding["severity"] == "error" && finding["check"] != "room");
    let errors: Vec<&str> = errors.map(|finding| finding["check"].as_str().expect("a name")).collect();
    assert_eq!(errors, ["ports", "address", "names", "folder", "certificates"], "{report}");
    assert!(!findings.iter().any(|finding| finding["check"] == "peers"), "{report}");

    let ignored = [&errors[..], &["room"]].concat();
    assert_eq!(run(&ignored[1..], &[]).status.code(), Some(1));
    assert_eq!(run(&ignored, &[]).status.code(), Some(0));
}

/// Whether the member starts. It is killed then.
fn starts(folder: &Path) -> bool {
    let mut command = Command::new(env!("CARGO_BIN_EXE_conclave"));
    command.args(["serve", "--config", "m1.toml"]).current_dir(folder).stderr(Stdio::piped());
    let mut member = command.env_remove("CONCLAVE_MEMBER").env_remove("CONCLAVE_LOG").spawn().expect("it runs");
    let mut lines = BufReader::new(member.stderr.take().expect("it is piped")).lines().map_while(Result::ok);
    let has_started = lines.any(|line| line.contains("started") && line.contains("ports"));
    member.kill().and_then(|()| member.wait()).expect("it ends");
    has_started
}

fn segments(data: &Path) -> impl Iterator<Item = std::path::PathBuf> {
    let files = fs::read_dir(data.join("log")).expect("a folder").map(|entry| entry.expect("a file").path());
    files.filter(|file| !file.ends_with("identity") && !file.ends_with("lock"))
}

#[test]
fn preflight_refuses_the_folders_that_serve_refuses() {
    type Change = fn(&Path) -> std::io::Result<()>;
    // Whether the member has used its log before it is killed depends on the machine.
    let cases: [(&str, Option<bool>, Change); 10] = [
        ("unchanged", Some(true), |_| Ok(())),
        ("fenced", Some(false), |data| fs::write(data.join("fenced"), "\"m2\"")),
        ("another cluster", Some(false), |data| {
            let file = data.with_file_name("m1.toml");
            fs::write(&file, fs::read_to_string(&file)?.replace("ensemble = \"e\"", "ensemble = \"f\""))
        }),
        ("empty identity", Some(false), |data| fs::write(data.join("log/identity"), "")),
        ("no identity", None, |data| fs::remove_file(data.join("log/identity"))),
        ("no log files", Some(false), |data| segments(data).try_for_each(fs::remove_file)),
        ("overwritten log files", Some(false), |data| segments(data).try_for_each(|file| fs::write(file, [7; 8192]))),
        ("foreign files", Some(false), |data| {
            fs::remove_dir_all(data)?;
            fs::create_dir_all(data.join("log"))?;
            fs::write(data.join("log/notes.txt"), "")
        }),
        ("only snapshots", Some(false), |data| {
            fs::remove_dir_all(data.join("log"))?;
            fs::write(data.join("snapshots/snapshot-1"), "")
        }),
        ("an interrupted recovery", Some(false), |data| {
            fs::create_dir(node::unfinished_recovery(data))?;
            fs::rename(data.join("log"), node::unfinished_recovery(data).join("log"))
        }),
    ];
    for (case, expected, change) in cases {
        let folder = tempfile::tempdir().expect("a folder");
        let limits = "[limits]\nmemory_bytes = \"256MiB\"\nreserve_segments = 0\n";
        configure(folder.path(), &(member(1, &free_address(), &free_address(), &free_address()) + limits));
        assert!(starts(folder.path()), "{case}");
        change(&folder.path().join("data")).expect(case);

        let told = preflight(folder.path(), "true", &OF_THE_MACHINE, &[]);
        let has_started = starts(folder.path());
        assert_eq!(has_started, expected.unwrap_or(has_started), "{case}");
        let findings = String::from_utf8_lossy(&told.stdout);
        // A stalled machine skips the check.
        let is_skipped = findings.contains("no result within");
        assert!(is_skipped || told.status.success() == has_started, "{case}: {findings}");
    }
}
