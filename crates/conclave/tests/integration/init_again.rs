//! Later runs of `conclave config init` in its folder, and `conclave config install`. No member runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::conclave;

const FIRST: &str =
    "config init --hosts a.example,fd00::2 --protocols etcd --instance b --port-offset 100 --data /srv/b";

struct Workstation(tempfile::TempDir);

impl Workstation {
    fn new() -> Workstation {
        let workstation = Workstation(tempfile::tempdir().expect("a folder"));
        workstation.succeeds(FIRST);
        workstation
    }

    fn run(&self, words: &str) -> (bool, String) {
        let output = conclave().args(words.split(' ')).current_dir(&self.0).output().expect("it runs");
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    #[track_caller]
    fn succeeds(&self, words: &str) -> String {
        let (success, printed) = self.run(words);
        assert!(success, "{words}: {printed}");
        printed
    }

    #[track_caller]
    fn refuses(&self, words: &str, reason: &str) {
        let before = self.files();
        let (success, printed) = self.run(words);
        assert!(!success && printed.contains(reason), "{words}: {printed}");
        assert!(self.files() == before, "{words} has changed a file");
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.0.path().join(file);
        fs::create_dir_all(path.parent().expect("a folder"))
            .and_then(|()| fs::write(path, text))
            .expect("it is written");
    }

    fn files(&self) -> BTreeMap<String, String> {
        files_below(self.0.path(), "")
    }
}

fn files_below(folder: &Path, prefix: &str) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).expect("it can be read").flatten() {
        let name = format!("{prefix}{}", entry.file_name().display());
        match fs::read_to_string(entry.path()) {
            Ok(text) => files.extend([(name, text)]),
            Err(_) => files.extend(files_below(&entry.path(), &format!("{name}/"))),
        }
    }
    files
}

#[test]
fn a_later_run_keeps_secrets_edits_and_the_instance() {
    let workstation = Workstation::new();
    let first = workstation.files();
    workstation.succeeds(FIRST);
    let mut repeated = workstation.files();
    repeated.remove("add-etcd.sh");
    assert!(repeated == first, "a repeated run has changed a file");

    workstation.write("m1/conclave.toml", &format!("{}# Ours.\n", first["m1/conclave.toml"]));
    let more = "config init --hosts fd00::2,a.example,c.example --protocols redis";
    let printed = workstation.succeeds(more);
    for line in [
        "ssh root@fd00::2 sh < ./add-redis.sh && ssh root@fd00::2 systemctl restart conclave@b",
        "ssh root@a.example sh < ./join-m3.sh | ssh root@c.example sh",
        "./clients/redis.password",
    ] {
        assert!(printed.contains(line), "{line} is missing in\n{printed}");
    }
    let files = workstation.files();
    for (file, text) in first.iter().filter(|(file, _)| !file.ends_with(".sh") && !file.ends_with(".toml")) {
        assert_eq!(files[file], *text, "{file}");
    }
    for part in ["# Ours.", "folder=/etc/conclave/b\n", "redis = \"[fd00::2]:6479\"", "redis = \"[::]:6479\""] {
        assert!(files["m3.sh"].contains(part), "{part} is missing in\n{}", files["m3.sh"]);
    }
    let checked = workstation.succeeds("config check --config m3/conclave.toml");
    assert!(checked.contains("3 members") && !checked.contains("warning"), "{checked}");
    workstation.succeeds(more);
    assert!(workstation.files() == files, "a repeated run has changed a file");

    workstation.succeeds("config init --remove m1");
    let files = workstation.files();
    assert!(!files.contains_key("join-m1.sh") && !files["m2/conclave.toml"].contains("a.example"));
    assert!(files.values().any(|text| *text == first["m1/member.key"]), "a key is lost");
}

#[test]
fn members_with_host_names_listen_on_every_interface() {
    for (hosts, wildcards) in [("node1,node2", 4), ("10.0.0.1,node2", 4), ("10.0.0.1,fd00::2", 0), ("localhost", 0)] {
        let workstation = Workstation(tempfile::tempdir().unwrap());
        workstation.succeeds(&format!("config init --protocols etcd --hosts {hosts}"));
        for (_, file) in workstation.files().iter().filter(|(name, _)| name.ends_with(".toml")) {
            assert_eq!(file.matches("\"[::]:").count(), wildcards, "peer, etcd, admin and console: {file}");
        }
    }
}

#[test]
fn a_protocol_is_closed_by_its_address_and_opened_again() {
    let workstation = Workstation::new();
    workstation.succeeds("config init --protocols redis");
    let open = &workstation.files()["m1/conclave.toml"];
    let check = || workstation.succeeds("config check --config m1/conclave.toml");
    for (deleted, warns) in [(&["etcd = "][..], false), (&["etcd = \"a", "etcd = \"[fd00"], true)] {
        let lines = open.lines().filter(|line| !deleted.iter().any(|start| line.starts_with(start)));
        workstation.write("m1/conclave.toml", &lines.collect::<Vec<_>>().join("\n"));
        let checked = check();
        assert!(!checked.contains(":2479") && checked.contains("listen.etcd has no effect") == warns, "{checked}");

        workstation.succeeds("config install --config m1/conclave.toml --protocol etcd");
        assert!(check().contains("[::]:2479"));
    }
}

#[test]
fn a_member_that_was_added_by_hand_is_named_and_keeps_its_certificate() {
    let workstation = Workstation::new();
    let elsewhere = Workstation(tempfile::tempdir().unwrap());
    elsewhere.succeeds("config init --hosts c.example --protocols etcd");
    let own = elsewhere.files();
    for file in ["member.key", "member.pem"] {
        workstation.write(&format!("m3/{file}"), &own[&format!("m1/{file}")]);
    }
    assert!(workstation.succeeds("config init --renew members").contains("warning: m3 has a certificate"));
    assert!(!workstation.succeeds("config init --hosts a.example,fd00::2,c.example").contains("warning"));
    assert_eq!(workstation.files()["m3/member.pem"], own["m1/member.pem"]);
}

#[test]
fn a_refused_run_changes_nothing() {
    let workstation = Workstation::new();
    for (options, reason) in [
        ("--hosts c.example", "--hosts lacks a.example"),
        ("--instance c", "--instance differs"),
        ("--port-offset 200", "--port-offset differs"),
        ("--protocols redis --renew kafka", "unknown CA"),
        ("--client members-m9", "use PROTOCOL-USER"),
        ("--client etcd-../a", "use letters"),
        ("--remove m3", "unknown member"),
        ("--output elsewhere", "has no files of an earlier run"),
    ] {
        workstation.refuses(&format!("config init {options}"), reason);
    }
    workstation.write("authorities/etcd-ca.key", &workstation.files()["authorities/members-ca.key"]);
    workstation.refuses("config init --renew all", "its key is for another CA");
}

#[test]
fn a_further_ca_stays_trusted_while_one_is_replaced() {
    let workstation = Workstation::new();
    let first = workstation.files();
    let further = &Workstation::new().files()["m1/etcd-ca.pem"];
    workstation.write("m1/etcd-ca.pem", &format!("{further}{}", first["m1/etcd-ca.pem"]));
    for option in ["--new-ca", "--new-ca", "--renew", "--retire-ca", "--retire-ca"] {
        workstation.succeeds(&format!("config init {option} etcd"));
    }
    // The operator copies this file from a machine that has missed the last step.
    let both = format!("{}{}", first["m2/etcd-ca.pem"], workstation.files()["authorities/etcd-ca.pem"]);
    workstation.write("m2/etcd-ca.pem", &both);
    workstation.succeeds("config init");
    let files = workstation.files();
    let new = &files["authorities/etcd-ca.pem"];
    assert_ne!(*new, first["authorities/etcd-ca.pem"]);
    assert_eq!([&files["m1/etcd-ca.pem"], &files["m2/etcd-ca.pem"]], [&format!("{further}{new}"), new]);
}

#[test]
fn a_certificate_whose_key_was_handed_out_holds_the_retirement_of_its_ca_back() {
    let workstation = Workstation::new();
    fs::remove_file(workstation.0.path().join("clients/etcd-app.key")).unwrap();
    workstation.succeeds("config init --new-ca etcd");
    workstation.succeeds("config init --renew etcd");
    workstation.refuses("config init --retire-ca etcd", "run with --client etcd-app first");
    workstation.succeeds("config init --client etcd-app");
    workstation.succeeds("config init --retire-ca etcd");
}

#[test]
fn a_renewal_of_all_certificates_needs_each_trusted_ca() {
    let workstation = Workstation::new();
    fs::remove_dir_all(workstation.0.path().join("authorities")).unwrap();
    workstation.refuses("config init --renew all", "unknown CA");
}

#[test]
fn a_new_member_gets_no_copy_of_the_first_members_key() {
    let workstation = Workstation::new();
    workstation.write("m1/member.key.old", "secret");
    workstation.succeeds("config init --hosts a.example,fd00::2,c.example");
    assert!(!workstation.files().contains_key("m3/member.key.old"));
}

#[test]
fn a_trusted_ca_stays_although_the_folder_cannot_sign_with_it() {
    let workstation = Workstation::new();
    let elsewhere = Workstation(tempfile::tempdir().unwrap());
    elsewhere.succeeds("config init --hosts a.example --protocols etcd --ensemble company");
    let own = elsewhere.files();
    let replaced = ["m1/etcd-ca.pem", "m1/members-ca.pem", "m1/member.pem", "m1/member.key"];
    for file in replaced {
        workstation.write(file, &own[file]);
    }
    workstation.succeeds("config init");
    let before = workstation.files();
    assert!(replaced.iter().all(|file| before[*file] == own[*file]), "an edit is undone");

    fs::remove_dir_all(workstation.0.path().join("authorities")).unwrap();
    workstation.succeeds("config init --protocols etcd");
    let files = workstation.files();
    assert!(!files.contains_key("authorities/etcd-ca.pem") && files["m2/etcd-ca.pem"] == before["m2/etcd-ca.pem"]);
}

#[test]
fn no_host_and_no_data_folder_becomes_shell_code() {
    let workstation = Workstation(tempfile::tempdir().unwrap());
    let printed = workstation.succeeds("config init --hosts a&b --protocols redis --data /var/lib/conclave-c&d");
    assert!(printed.contains("ssh root@'a&b' sh"), "{printed}");
    fs::remove_file(workstation.0.path().join("m1.sh")).unwrap();
    workstation.succeeds("config init");
    assert!(workstation.files()["m1.sh"].contains("folder=/etc/conclave\n"));
}

#[test]
fn a_machine_takes_only_files_that_fit_and_that_replace_known_ones() {
    let workstation = Workstation::new();
    let first = workstation.files();
    for (file, text) in &first {
        if let Some(name) = file.strip_prefix("m1/") {
            workstation.write(&format!("machine/{name}"), text);
        }
    }
    workstation.succeeds("config init --renew members");
    let hashes = ["m1/member.key", "m1/member.pem"].map(|file| tls::fingerprint(first[file].as_bytes()));
    let install = "config install --config machine/conclave.toml";
    let replace = format!("{install} --replaces {} --replaces {}", hashes[0], hashes[1]);

    workstation.refuses(&format!("{install} m1/member.key m1/member.pem"), "was changed on this machine");
    workstation.refuses(&format!("{replace} m1/member.pem"), "could not start with the new files");
    workstation.refuses(&format!("{replace} m2/member.key m2/member.pem"), "refuse this member's certificate");
    workstation.succeeds(&format!("{replace} m1/member.key m1/member.pem"));
    let files = workstation.files();
    assert_eq!(files["machine/member.key"], files["m1/member.key"]);
}
