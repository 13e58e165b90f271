//! Named operators and readers, strangers, and the files of `conclave config init`.

use std::process::Output;

use test_kit::{HttpAnswer, wait_until};

use super::{ADMIN, ETCD, SingleMember};
use crate::conclave;
use crate::etcd_client::Client;

const ACCOUNTS: &str = "\n[admin]\noperators_file = \"operators\"\nreaders_file = \"readers\"\n";

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[track_caller]
fn fails(output: &Output, reason: &str) {
    assert!(!output.status.success() && printed(output).contains(reason), "{}", printed(output));
}

impl SingleMember {
    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.path().join(name), text).expect("it can be written");
    }

    fn start_with_accounts(&mut self) {
        self.sections += ACCOUNTS;
        for (name, line) in [
            ("operators", "ada:one"),
            ("readers", "bob:two"),
            ("ada", "ada:one"),
            ("bob", "bob:two"),
            ("eve", "ada:two"),
        ] {
            self.write(name, line);
        }
        self.start("true");
    }

    fn wait_for_audit(&self, parts: &[&str]) {
        wait_until("a line of the audit log", || {
            let log = self.log();
            if log.lines().any(|line| line.contains("audit") && parts.iter().all(|part| line.contains(part))) {
                Ok(())
            } else {
                Err(log)
            }
        });
    }
}

#[test]
fn an_operator_has_a_name_and_can_be_revoked_without_a_restart() {
    let mut member = SingleMember::new();
    member.start_with_accounts();
    let save = |account: &[&str]| member.tell(&[&["snapshot", "save", "backup"], account].concat(), false);
    fails(&save(&[]), "admin.anonymous_role gives monitor");
    fails(&save(&["--credentials", "eve"]), "wrong user or password");
    fails(&save(&["--credentials", "bob"]), "the request needs the role operator, and bob has reader");
    assert!(member.tell(&["why", "etcd", "--credentials", "bob"], false).status.success());
    assert!(save(&["--credentials", "ada"]).status.success());
    fails(&member.tell(&["member", "remove", "m9", "--credentials", "ada"], false), "unknown member m9");
    member.wait_for_audit(&["user=\"ada\"", "operation=\"login\"", "outcome=\"denied\""]);
    member.wait_for_audit(&["user=\"bob\"", "GET /snapshot", "outcome=\"denied\""]);
    member.wait_for_audit(&["user=\"ada\"", "GET /snapshot", "outcome=\"ok\""]);
    member.wait_for_audit(&["user=\"ada\"", "member remove", "[\"m9\"]", "outcome=\"failed\""]);

    member.write("operators", "");
    wait_until("the operator is revoked", || {
        printed(&member.tell(&["console", "--credentials", "ada"], false)).contains("wrong user")
    });
}

#[test]
fn an_account_needs_no_certificate_and_gets_no_role_from_tls() {
    let mut member = SingleMember::new();
    member.certify();
    member.start_with_accounts();
    let save = |account| {
        member.tell(&["snapshot", "save", "backup", "--admin-ca", "all.pem", "--credentials", account], false)
    };
    fails(&save("bob"), "bob has reader");
    assert!(save("ada").status.success());
    assert!(member.tell(&["snapshot", "save", "other"], true).status.success());
    member.wait_for_audit(&["user=\"certificate:m1\"", "GET /snapshot", "outcome=\"ok\""]);
}

#[tokio::test]
async fn a_session_of_the_console_has_the_role_of_its_account_until_that_is_revoked() {
    let mut member = SingleMember::new();
    member.start_with_accounts();
    let admin = &member.addresses[ADMIN];
    let form = [("content-type", "application/x-www-form-urlencoded"), ("sec-fetch-site", "same-origin")];
    let log_in = async |fields: &str| {
        HttpAnswer::of(admin, "POST", "/console/login", &form, format!("protocol=conclave&{fields}").into()).await
    };
    assert_eq!(log_in("user=bob&password=one").await.header("set-cookie"), None);
    let answer = log_in("user=bob&password=two").await;
    let cookie = answer.header("set-cookie").and_then(|cookie| cookie.split(';').next()).expect("a session");
    let sees_clients = async |cookie: &str| {
        HttpAnswer::of(admin, "GET", "/console/clients", &[("cookie", cookie)], Vec::new()).await.status == 200
    };
    assert!(sees_clients(cookie).await && !sees_clients("a=b").await);
    member.wait_for_audit(&["protocol=\"console\"", "GET clients", "outcome=\"denied\""]);
    member.write("readers", "bob:three");
    test_kit::eventually("the session ends", async || !sees_clients(cookie).await).await;
}

#[tokio::test]
async fn a_stranger_on_the_etcd_port_changes_no_member_where_the_admin_address_refuses_strangers() {
    let mut member = SingleMember::new();
    member.sections = "\n[admin]\nanonymous_role = \"local\"\n".to_owned();
    member.start("true");
    let etcd = Client::new(&[&member.addresses[ETCD]]);
    let refusal = etcd.add_member("http://127.0.0.1:1").await.unwrap_err().to_string();
    assert!(refusal.contains("etcd.member_changes = true"), "{refusal}");
    member.wait_for_audit(&["protocol=\"etcd\"", "MemberAdd", "outcome=\"denied\""]);

    // This machine's own programs are operators, but not the clients of its proxy.
    let backup =
        async |headers| HttpAnswer::of(&member.addresses[ADMIN], "GET", "/snapshot", headers, Vec::new()).await.status;
    assert!(backup(&[]).await == 200 && backup(&[("x-forwarded-for", "192.0.2.1")]).await == 403);
    let status = printed(&member.tell(&["status", "--verbose"], false));
    assert!(status.contains("WITHOUT A LOGIN, A CLIENT CAN") && status.contains("make itself root"), "{status}");
}

#[test]
fn the_files_of_a_new_cluster_leave_no_port_open() {
    let folder = tempfile::tempdir().unwrap();
    let run = |words: &str| conclave().args(words.split(' ')).current_dir(&folder).output().unwrap();
    let init = |rest: &str| run(&format!("config init --protocols All, --output new {rest}"));
    fails(&init("--hosts a.example:7271"), "without a port");
    fails(&init("--hosts fd00::1,FD00:0::1"), "duplicate address");
    fails(&init("--hosts localhost,10.0.0.2"), "cannot reach localhost");
    fails(&run("config init --protocols etdc --hosts a"), "unknown protocol etdc");
    assert!(!folder.path().join("new").exists());

    assert!(init("--hosts 10.0.0.1,b.example,fd00::3").status.success());
    for member in ["m1", "m2", "m3"] {
        let checked = printed(&run(&format!("config check --config new/{member}/conclave.toml")));
        let guarded = ["try passwords", "do nothing without a certificate", "read status and metrics"];
        let ports = checked.lines().filter(|line| guarded.iter().any(|rights| line.ends_with(rights))).count();
        assert!(ports == 11 && checked.contains(": OK (") && !checked.contains("warning"), "{checked}");
        assert!(!folder.path().join("new").join(member).join("members-ca.key").exists());
    }
    fails(&init("--hosts 10.0.0.1"), "--hosts lacks b.example");
    fails(&run("config init --protocols etcd --hosts a"), "is not empty");
}
