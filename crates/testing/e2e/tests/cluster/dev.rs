//! `conclave dev`, as somebody sees it who tries things out.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::{Ensemble, members, serve};
use conclave_e2e::process::{Process, send, wait_gone};
use conclave_e2e::{admin, binary};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::PATIENT;

/// Runs the command with its data in `data` and these further options, for a test that reads its output.
pub(crate) fn dev(data: &Path, options: &[&str]) -> anyhow::Result<Process> {
    let mut command = Command::new(binary());
    command.args(["dev", "--parent", &std::process::id().to_string(), "--data"]).arg(data);
    command.args(PATIENT.iter().flat_map(|setting| ["--set", setting])).args(options);
    Process::start("conclave dev", command.stderr(File::create(data.with_extension("errors"))?))
}

/// Waits for the table and returns everything that was printed up to the line that ends it.
fn hear_welcome(dev: &mut Process) -> Vec<String> {
    let mut lines = Vec::new();
    dev.wait_for_line("the end of the welcome", |line| {
        lines.push(line.to_owned());
        line.ends_with("Ctrl-C stops all members.")
    })
    .unwrap();
    lines
}

/// The cells of the table beside a title.
fn row<'a>(welcome: &'a [String], title: &str) -> Vec<&'a str> {
    let row = welcome.iter().find_map(|line| line.strip_prefix(&format!("  {title}  ")));
    row.unwrap_or_else(|| panic!("no row {title}: {welcome:?}")).split_whitespace().collect()
}

#[test]
fn the_table_of_five_members_has_a_row_for_each_port_and_fits_into_100_columns() {
    let folder = tempfile::tempdir().unwrap();
    let mut dev = dev(&folder.path().join("e"), &["--members", "5"]).unwrap();
    let welcome = hear_welcome(&mut dev);
    dev.signal(Signal::TERM).unwrap();
    assert!(dev.ended().unwrap().0.success());
    let table = welcome.into_iter().skip_while(|line| !line.starts_with("  member  "));
    let table: Vec<String> = table.take_while(|line| !line.is_empty()).collect();
    assert!(table.iter().all(|line| line.len() <= 100), "{table:#?}");
    assert_eq!(row(&table, "member"), ["m1", "m2", "m3", "m4", "m5"]);
    for title in
        ["etcd", "ZooKeeper", "Kafka", "RocketMQ", "Nacos", "Nacos grpc", "Eureka", "Sentinel", "Redis", "admin"]
    {
        assert_eq!(row(&table, title).iter().filter(|cell| cell.starts_with("127.0.0.1:")).count(), 5, "{table:#?}");
    }
}

#[test]
fn a_failover_is_shown_as_it_happens_and_a_dead_member_stays_dead() {
    let folder = tempfile::tempdir().unwrap();
    let mut dev = dev(&folder.path().join("e"), &[]).unwrap();
    let welcome = hear_welcome(&mut dev);
    let column = row(&welcome, "role").iter().position(|role| *role == "leader").expect("a column says leader");
    let leader = row(&welcome, "member")[column].to_owned();
    let pid = row(&welcome, "pid")[column].parse().unwrap();
    for line in ["zkCli.sh -server ", "etcdctl --endpoints ", "kill -9 "] {
        assert!(welcome.iter().any(|printed| printed.contains(line)), "no line to paste with {line:?}: {welcome:?}");
    }

    send(pid, Signal::KILL).unwrap();
    let mut died = None;
    let mut back = None;
    let mut leads = None;
    dev.wait_for_line("the whole story", |line| {
        let target = if line.contains("was killed (signal 9). To restart it") {
            &mut died
        } else if line.contains(" serve --config ") {
            &mut back
        } else if line.contains(" leads, term ") {
            &mut leads
        } else {
            return false;
        };
        *target = Some(line.to_owned());
        died.is_some() && back.is_some() && leads.is_some()
    })
    .unwrap();
    assert!(died.unwrap().starts_with(&leader));
    assert!(leads.as_ref().unwrap().contains(&leader), "the cause names the old leader: {leads:?}");

    // The line that dev prints brings it back.
    let command = back.unwrap();
    let config = command.rsplit(' ').next().unwrap();
    let _member = serve(config.as_ref());
    dev.wait_for_line("the member's return", |line| line.starts_with(&format!("{leader} is back, pid "))).unwrap();

    dev.signal(Signal::INT).unwrap();
    dev.wait_for_line("a farewell", |line| line.starts_with("All members are stopped.")).unwrap();
    assert!(dev.ended().unwrap().0.success());
}

#[test]
fn a_second_start_continues_with_the_same_data_and_ports() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("e");
    let start = |options: &[&str]| {
        let mut dev = dev(&data, options).unwrap();
        let line = dev.wait_for_line("line of JSON", |_| true).unwrap_or_else(|error| {
            let errors = std::fs::read_to_string(data.with_extension("errors")).unwrap_or_default();
            panic!("{error}\n{errors}")
        });
        (dev, members(&line).unwrap())
    };
    let stop = |mut dev: Process| {
        dev.signal(Signal::TERM).unwrap();
        assert!(dev.ended().unwrap().0.success());
    };
    let (dev, first) = start(&["--json"]);
    etcdctl(&first[0].etcd, &["put", "k", "kept"], "").unwrap();
    stop(dev);
    first.iter().for_each(|member| wait_gone(member.pid).unwrap());

    let config = std::fs::read_to_string(&first[0].config).unwrap();
    std::fs::write(&first[0].config, moved(&config)).unwrap();
    let (dev, second) = start(&["--json"]);
    for (before, member) in first.iter().zip(&second) {
        assert_eq!([&member.etcd, &member.zookeeper], [&moved(&before.etcd), &moved(&before.zookeeper)]);
    }
    assert_eq!(etcdctl(&second[2].etcd, &["get", "k"], "").unwrap(), "k\nkept\n");
    stop(dev);

    let (dev, third) = start(&["--json", "--fresh"]);
    assert_eq!(etcdctl(&third[2].etcd, &["get", "k"], "").unwrap(), "");
    stop(dev);
}

/// A text with all ports moved to where neither an ensemble nor the test kit looks for one: another test may take a port that is given up.
fn moved(text: &str) -> String {
    const HOST: &str = "127.0.0.1:";
    let mut parts = text.split(HOST);
    let mut moved = parts.next().unwrap().to_owned();
    for part in parts {
        let digits = part.chars().take_while(char::is_ascii_digit).count();
        let port: u16 = part[..digits].parse().unwrap();
        moved += &format!("{HOST}{}{}", port + 2000, &part[digits..]);
    }
    moved
}

#[test]
fn killing_dev_outright_leaves_no_member_behind() {
    let ensemble = Ensemble::start(3).unwrap();
    let pids: Vec<u32> = ensemble.members().iter().map(|member| member.pid).collect();
    send(ensemble.dev().id(), Signal::KILL).unwrap();
    pids.into_iter().for_each(|pid| wait_gone(pid).unwrap());
}

#[test]
fn taken_ports_are_told_and_the_next_ones_used() {
    loop {
        let held = test_kit::occupy(2181);
        let folder = tempfile::tempdir().unwrap();
        let mut dev = dev(&folder.path().join("e"), &["--members", "1"]).unwrap();
        let welcome = hear_welcome(&mut dev);
        dev.signal(Signal::TERM).unwrap();
        assert!(dev.ended().unwrap().0.success());
        assert!(welcome.iter().any(|line| line.contains("zkCli.sh -server 127.0.0.1:2")), "{welcome:?}");
        let told = welcome.iter().any(|line| line.starts_with("ZooKeeper: port 2181"));
        assert!(told || held.is_none(), "{welcome:?}");
        // An ensemble of another test that has the port may give it up before it is looked for.
        if told {
            return;
        }
    }
}

#[test]
fn settings_reach_all_members() {
    let settings = ["ensemble=renamed", "timing.heartbeat=40ms", "first_revision=5000"];
    let ensemble = Ensemble::start_with(3, &settings).unwrap();
    for member in ensemble.members() {
        assert_eq!(admin::status(&member.admin).unwrap()["ensemble"], "renamed");
        let config = std::fs::read_to_string(&member.config).unwrap();
        assert!(config.contains("heartbeat = \"40ms\""), "{config}");
        let read = etcdctl(&member.etcd, &["get", "k", "--write-out", "json"], "").unwrap();
        let read: Value = serde_json::from_str(&read).unwrap();
        assert!(read["header"]["revision"].as_u64() >= Some(5000), "{read}");
    }
    ensemble.stop().unwrap();
}

#[test]
fn an_ensemble_may_have_one_member_or_five() {
    for count in [1, 5] {
        let ensemble = Ensemble::start(count).unwrap();
        assert_eq!(ensemble.members().len(), count);
        let last = ensemble.members().last().unwrap();
        assert_eq!(etcdctl(&last.etcd, &["put", "k", "v"], "").unwrap(), "OK\n");
        ensemble.stop().unwrap();
    }
}
