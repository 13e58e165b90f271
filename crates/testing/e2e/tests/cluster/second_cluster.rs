//! No default makes a second cluster: neither with a translator's files, nor with those of the chart. Each member has a network
//! namespace of its own, so the files keep their addresses.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use conclave_e2e::machines::Machines;
use conclave_e2e::process::CommandOutput;
use serde_json::{Value, json};
use test_kit::{Authority, wait_until, with_patience};

use crate::chart::{configuration, objects, render};
use crate::storage::wait_for_words;

const KEY: &str = r#"{"key":"a2V5"}"#;
const PAIR: &str = r#"{"key":"a2V5","value":"dmFsdWU="}"#;

/// Members at 10.0.0.1 and the next addresses. Each has a folder with its `conclave.toml`, and its data in `data` there.
struct Hosts {
    machines: Machines,
    names: Vec<String>,
}

impl Hosts {
    /// The host of each member is its name with this ending.
    fn new(names: &[&str], domain: &str) -> Hosts {
        let machines = Machines::start("10.0.0.100").unwrap();
        let mut commands = String::new();
        for (name, number) in names.iter().zip(1..) {
            writeln!(
                commands,
                "mkdir {name}
                echo 10.0.0.{number} {name}{domain} >> /run/hosts
                ip netns add {name}
                ip link add name {name} master switch up type veth peer name eth0 netns {name}
                nsenter --net=/run/netns/{name} sh -ec 'ip link set lo up; ip address add 10.0.0.{number}/24 dev eth0; ip link set eth0 up'"
            )
            .unwrap();
        }
        machines.succeeds(&commands).unwrap();
        Hosts { machines, names: names.iter().map(ToString::to_string).collect() }
    }

    fn file(&self, member: usize, name: &str) -> PathBuf {
        self.machines.home().join(&self.names[member]).join(name)
    }

    fn read(&self, member: usize, name: &str) -> String {
        fs::read_to_string(self.file(member, name)).unwrap_or_default()
    }

    fn configure(&self, member: usize, file: &str) {
        fs::write(self.file(member, "conclave.toml"), with_patience(file)).unwrap();
    }

    fn try_run(&self, member: usize, commands: &str) -> CommandOutput {
        let name = &self.names[member];
        let shell = format!("cd {name}; CONCLAVE_MEMBER={name} nsenter --net=/run/netns/{name} sh -e");
        self.machines.shell(&shell, commands).unwrap()
    }

    fn run(&self, member: usize, commands: &str) -> String {
        let printed = self.try_run(member, commands);
        assert!(printed.success, "{commands}: {printed:?}");
        printed.output
    }

    /// The file `exit` gets the exit code.
    fn start(&self, member: usize) {
        let serve = "sh -c 'echo $$ > pid; exec conclave serve --config conclave.toml' || echo $? > exit";
        self.run(member, &format!("rm -f exit log pid; ({serve}) < /dev/null > log 2>&1 &"));
        wait_until("the process", || self.read(member, "pid").ends_with('\n'));
    }

    fn wait_for_exit(&self, member: usize) -> String {
        wait_for_words("the exit code", || self.read(member, "exit"), &["\n"])
    }

    fn kill(&self, member: usize) {
        self.run(member, "kill -KILL $(cat pid)");
        self.wait_for_exit(member);
    }

    /// Repeats a request of etcd until the answer has these words.
    fn wait_for_answer(&self, member: usize, call: &str, body: &str, words: &str) {
        let curl =
            format!("curl --silent --max-time 30 --data '{body}' http://10.0.0.{}:2379/v3/kv/{call}", member + 1);
        wait_for_words(call, || self.machines.shell(&curl, "").unwrap().output, &[words]);
    }

    fn wait_for_value(&self, member: usize) {
        self.wait_for_answer(member, "range", KEY, "dmFsdWU=");
    }

    /// Leaves all members stopped, with one key.
    fn write_and_stop(&self) {
        let all = 0..self.names.len();
        all.clone().for_each(|member| self.start(member));
        self.wait_for_answer(0, "put", PAIR, "revision");
        for member in all.clone() {
            self.wait_for_value(member);
            wait_until("the file with the cluster ID", || self.file(member, "data/peers/cluster").exists());
        }
        all.for_each(|member| self.kill(member));
    }

    /// Starts the first two members without their data, which stay in `lost`.
    fn assert_emptied_members_wait(&self) {
        for member in [0, 1] {
            self.run(member, "mv data lost");
            self.start(member);
        }

        let third = &self.names[2];
        for member in [0, 1] {
            // The line comes at the end of `bootstrap.wait`.
            let log =
                wait_for_words("the log", || self.read(member, "log"), &[&format!("{third} within bootstrap.wait")]);
            assert!(log.contains("a new cluster waits for all listed members"), "{log}");
            let status = || self.try_run(member, "conclave status --config conclave.toml").output;
            wait_for_words("the status", status, &["no quorum for writes in term 0", &format!("waits for {third} ")]);
            for (call, body) in [("range", KEY), ("put", PAIR)] {
                let curl =
                    format!("curl --fail --max-time 1 --data '{body}' http://10.0.0.{}:2379/v3/kv/{call}", member + 1);
                assert!(!self.try_run(member, &curl).success, "{call}");
            }
        }
        [0, 1].into_iter().for_each(|member| self.kill(member));
    }

    /// Starts the recovered third member, and then the others with their old data.
    fn assert_old_members_are_fenced(&self) {
        self.start(2);
        self.wait_for_value(2);
        for member in [0, 1] {
            self.run(member, "rm -r data; mv lost data");
            self.start(member);
        }
        for member in [0, 1] {
            assert_eq!(self.wait_for_exit(member), "4\n");
            assert!(self.read(member, "log").contains(&format!("is fenced: {} took over", self.names[2])));
        }
        self.wait_for_answer(2, "put", PAIR, "revision");
    }
}

#[test]
fn translated_members_wait_for_the_third_and_its_recovery_fences_them() {
    let hosts = Hosts::new(&["m1", "m2", "m3"], "");
    for (member, name) in hosts.names.iter().enumerate() {
        let host = format!("http://10.0.0.{}", member + 1);
        let translate = format!(
            "conclave config from-etcd --data $PWD/data -- --name {name} --listen-peer-urls {host}:2380 --listen-client-urls {host}:2379 \
             --advertise-client-urls {host}:2379 --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380"
        );
        hosts.configure(member, &hosts.run(member, &translate));
    }
    hosts.write_and_stop();
    hosts.assert_emptied_members_wait();

    let recover = "conclave member recover-majority --fence --yes --config conclave.toml";
    let refused = hosts.try_run(2, recover);
    assert!(!refused.success && !hosts.file(2, "data/replaces").exists(), "{refused:?}");
    let advised = refused.errors.split_once("Set listen.admin = \"").and_then(|(_, rest)| rest.split_once('"'));
    let (address, _) = advised.unwrap_or_else(|| panic!("{refused:?}"));
    hosts.configure(2, &hosts.read(2, "conclave.toml").replace("127.0.0.1:7281", address));
    hosts.run(2, recover);
    hosts.assert_old_members_are_fenced();
}

/// Pods with the chart's file. Only the mount points of their volumes differ.
fn pods(names: &[&str]) -> Hosts {
    const DOMAIN: &str = ".conclave.infra.svc";
    let hosts = Hosts::new(names, DOMAIN);
    let file = configuration(&render("conclave", &json!({ "replicas": names.len() })));
    let file = file.replace("/data/conclave", "data").replace("/etc/conclave-peers/", "");
    let authority = Authority::default();
    for (pod, name) in names.iter().enumerate() {
        let [certificate, key] = authority.sign(name, &format!("{name}{DOMAIN}"), None);
        for (source, mounted) in
            [(certificate, "tls.crt"), (key, "tls.key"), (authority.file("authority.pem"), "ca.crt")]
        {
            fs::copy(source, hosts.file(pod, mounted)).unwrap();
        }
        hosts.configure(pod, &file);
    }
    hosts
}

/// Runs the chart's Job on the last pod's volume. The check of the other claims is left out, because it needs an API server.
fn run_recovery_job(hosts: &Hosts) {
    let pod = hosts.names.len() - 1;
    let values: Value = json!({ "replicas": pod + 1, "stopped": true, "restore": { "pod": pod } });
    let rendered = render("conclave", &values);
    let job = objects(&rendered, "CronJob").into_iter().find(|job| job.contains("name: conclave-recover\n")).unwrap();
    let lines = job.split_once(" args:\n").unwrap().1.lines();
    let words =
        lines.map_while(|line| line.trim().strip_prefix("- ")).filter(|word| !word.starts_with("--other-claim"));
    hosts.run(pod, &format!("conclave {}", words.collect::<Vec<_>>().join(" ").replace("/etc/conclave/", "")));
}

#[test]
fn emptied_pods_wait_for_the_third_and_the_recovery_job_fences_them() {
    let hosts = pods(&["conclave-0", "conclave-1", "conclave-2"]);
    hosts.write_and_stop();
    hosts.assert_emptied_members_wait();
    run_recovery_job(&hosts);
    hosts.assert_old_members_are_fenced();
}

#[test]
fn the_recovery_job_recovers_a_single_replica() {
    let hosts = pods(&["conclave-0"]);
    hosts.write_and_stop();
    fs::write(hosts.file(0, "data/log/identity"), "damaged").unwrap();
    run_recovery_job(&hosts);
    hosts.start(0);
    hosts.wait_for_value(0);
}
