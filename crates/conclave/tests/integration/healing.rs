//! One bit of one member's state turns, in an ensemble of real processes: it is noticed within a second, the member stops
//! serving, says so in its diary, status and metrics, and gets the state of the others. A follower first, then the leader.
//!
//! It lies here and not among the end-to-end tests because it needs a build that can damage itself: that of the tests.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

/// How long to wait for anything at most.
const TIMEOUT: Duration = Duration::from_secs(180);
/// How often a member is asked.
const EVERY: Duration = Duration::from_millis(5);

/// `conclave dev`, which takes its members with it.
struct Dev(Child);

impl Drop for Dev {
    fn drop(&mut self) {
        // It fails only for a process that is gone, which is what is wanted.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn ask(address: &str, method: &str, path: &str, body: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: conclave\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer.split_once("\r\n\r\n").map_or(String::new(), |(_, body)| body.to_owned()))
}

fn status(address: &str) -> Option<Value> {
    serde_json::from_str(&ask(address, "GET", "/status", "").ok()?).ok()
}

fn wait(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < TIMEOUT, "{what} did not come within {TIMEOUT:?}");
        std::thread::sleep(EVERY);
    }
}

/// The names and admin addresses of all members, the leader's first.
fn leader_first(admins: &[(String, String)]) -> Vec<(String, String)> {
    let mut leader = None;
    wait("a leader that all know", || {
        let known: Vec<Option<String>> = admins
            .iter()
            .map(|(_, admin)| status(admin).and_then(|status| status["leader"].as_str().map(str::to_owned)))
            .collect();
        leader = known[0].clone();
        leader.is_some() && known.iter().all(|other| *other == leader)
    });
    let mut sorted = admins.to_vec();
    sorted.sort_by_key(|(name, _)| Some(name.clone()) != leader);
    sorted
}

/// How often the member's state was healed since it started.
fn healed_by(admin: &str) -> u64 {
    let metrics = ask(admin, "GET", "/metrics", "").expect("it answers");
    let line = metrics.lines().find_map(|line| line.strip_prefix("conclave_states_healed_total "));
    line.expect("it is a metric").parse().expect("a number")
}

fn check(victim: &(String, String), others: &[(String, String)]) {
    let (_, admin) = victim;
    let before = ask(admin, "GET", "/diary", "").expect("it answers").matches("\"divergence\"").count();
    let healed = healed_by(admin);
    ask(admin, "POST", "/debug/damage", "").expect("it answers");
    let divergences = || ask(admin, "GET", "/diary", "").map_or(0, |diary| diary.matches("\"divergence\"").count());
    wait("a word in the diary", || divergences() > before);
    wait("healing", || status(admin).is_some_and(|status| status["diverged"] == false && status["can_read"] == true));
    wait("equal states", || {
        let seen = |admin: &String| status(admin).map(|status| (status["hash_at"].clone(), status["hash"].clone()));
        let own = seen(admin);
        own.is_some() && others.iter().all(|(_, other)| seen(other) == own)
    });
    assert!(ask(admin, "GET", "/diary", "").expect("it answers").contains("\"repaired\""));
    assert!(healed_by(admin) > healed, "it is counted");
}

#[test]
fn a_member_whose_bit_turned_notices_and_heals_whether_it_follows_or_leads() {
    let folder = tempfile::tempdir().expect("a folder");
    let child = Command::new(env!("CARGO_BIN_EXE_conclave"))
        .args(["dev", "--json", "--members", "3", "--fresh", "--parent", &std::process::id().to_string()])
        // Nobody else leads because the machine is busy.
        .args(["--set", "timing.election_min=4s", "--set", "timing.election_max=6s", "--data"])
        .arg(folder.path().join("ensemble"))
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    let mut dev = Dev(child);
    let mut line = String::new();
    let output = dev.0.stdout.take().expect("it was asked for");
    BufReader::new(output).read_line(&mut line).expect("a line of JSON");
    let ready: Value = serde_json::from_str(&line).expect("it is JSON");
    let admins: Vec<(String, String)> = ready["members"]
        .as_array()
        .expect("members")
        .iter()
        .map(|member| {
            let text = |field: &str| member[field].as_str().expect("a text").to_owned();
            (text("name"), text("admin"))
        })
        .collect();
    // One row at least, put by way of the JSON gateway.
    let gateway = ready["members"][0]["etcd"].as_str().expect("a text");
    let put = ask(gateway, "POST", "/v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#).expect("it answers");
    assert!(put.contains("revision"), "{put}");
    let sorted = leader_first(&admins);
    check(&sorted[1], &[sorted[0].clone(), sorted[2].clone()]);
    let sorted = leader_first(&admins);
    check(&sorted[0], &sorted[1..]);
    assert_ne!(leader_first(&admins)[0], sorted[0], "another one leads");
}
