//! Each form that changes something, clicked twice over a slow link: it acts once, and shows that result.

use conclave_e2e::browser::pages::KEYS;
use conclave_e2e::free_addresses;
use serde_json::{Value, json};

use super::actions::{connect, find, register};
use super::jobs::{Jobs, PASSWORD};

/// The second click comes while the answer to the first is on its way. Its timer ends with the page, so it never hits the next one.
const CLICK_TWICE: &str =
    "const button = document.querySelector(arguments[0]); button.click(); setTimeout(() => button.click(), 150)";
const LATENCY_MILLISECONDS: u64 = 300;

struct Clicker {
    jobs: Jobs,
    has_scripts: bool,
}

impl Clicker {
    fn click_twice(&self, button: &str) {
        let browser = &self.jobs.browser;
        let delay = |latency: u64| {
            let link = json!({"offline": false, "latency": latency, "downloadThroughput": -1, "uploadThroughput": -1});
            browser.devtools("Network.emulateNetworkConditions", &link).unwrap();
        };
        delay(LATENCY_MILLISECONDS);
        // The timer needs scripts. The page is loaded already, so its own do not start.
        self.jobs.allow_scripts(true);
        browser.leave_by(|| browser.run(CLICK_TWICE, &[button.into()]).map(drop)).unwrap();
        browser.freeze().unwrap();
        self.jobs.allow_scripts(self.has_scripts);
        delay(0);
    }

    /// The page reports a success, and the audit log has one line of this operation.
    fn confirm(&self, button: &str, operation: &str) {
        self.click_twice(button);
        let page = self.jobs.text("main");
        assert!(self.jobs.has("#done, #result") && !self.jobs.has("#refusal"), "{operation}: {page}");
        self.assert_once(operation);
    }

    fn assert_once(&self, operation: &str) {
        let log = self.jobs.audited(operation, &[]);
        let records = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let own = records.filter(|record| record["protocol"] == "console" && record["operation"] == operation);
        assert_eq!(own.count(), 1, "{operation}: {log}");
    }

    fn log_in_to_etcd(&self) {
        let jobs = &self.jobs;
        jobs.open("login?protocol=etcd");
        jobs.set("#login-user", "root");
        jobs.set("#login-password", PASSWORD);
        self.click_twice("#as-user form button");
        assert_eq!(jobs.text("#user"), "operator, etcd: root");
    }

    fn change_keys(&self) {
        let jobs = &self.jobs;
        let key = format!("{KEYS}&name=/app/key");
        for (page, value, operation) in
            [(format!("create?{KEYS}&folder=/app/"), "first", "create"), (format!("edit?{key}"), "second", "edit")]
        {
            jobs.open(&page);
            assert_eq!(jobs.has("html.scripted"), self.has_scripts);
            if operation == "create" {
                jobs.set("#name", "key");
            }
            jobs.set("#editor", value);
            jobs.follow("#preview");
            self.confirm("#save", operation);
            assert_eq!(jobs.text("#done"), "The value is saved.");
        }

        jobs.open(&format!("history?{key}"));
        jobs.follow("a.restore");
        self.confirm("#confirm button", "restore");
        jobs.follow("#delete");
        self.confirm("#confirm button", "delete");

        jobs.etcdctl(&["put", "/app/other", "1"]);
        jobs.open(&format!("delete-folder?{KEYS}&folder=/app/"));
        jobs.set("#count", "1");
        self.confirm("#confirm button", "delete folder");

        jobs.follow("#undo");
        self.confirm("#confirm button", "restore folder");
        let keys = jobs.etcdctl(&["get", "--prefix", "/app/"]);
        assert_eq!(keys, "/app/other\n1\n", "the key that was deleted before stays deleted");
    }

    fn run_tasks_and_actions(&self) {
        let jobs = &self.jobs;
        jobs.open("task?protocol=etcd&collection=users&task=create_user");
        for (input, text) in [("user", "ada"), ("password", PASSWORD), ("repeated_password", PASSWORD)] {
            jobs.set(&format!("#input-{input}"), text);
        }
        self.confirm("#next-step", "create_user");

        jobs.add_login("nacos", "nacos", PASSWORD);
        jobs.open("task?protocol=nacos&collection=namespaces&task=create_namespace");
        jobs.fill(&[("name", "shop")]);
        self.confirm("#confirm button", "create_namespace");

        register(jobs, "orders", 1, "");
        jobs.open("item?protocol=nacos&collection=services&name=public/DEFAULT_GROUP/orders");
        jobs.follow("[data-action=take_offline]");
        self.confirm("#confirm button", "take_offline");
    }

    fn give_orders(&self) {
        let jobs = &self.jobs;
        let client = connect(jobs);
        jobs.allow_scripts(true);
        let connection = find(jobs, &client);
        jobs.allow_scripts(self.has_scripts);
        jobs.open(&format!("connection{connection}"));
        self.confirm("#confirm button", "end connection");

        let [peer, admin] = free_addresses();
        jobs.open(&format!("member-preview?order=add&member=m2&learner=on&port-peer={peer}&port-admin={admin}"));
        jobs.set("#confirmation", "m2");
        self.confirm("#confirm button", "member add");
    }

    fn end_sessions(&mut self) {
        self.jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
        self.jobs.browser.log_in(self.jobs.ensemble.member("m1"), None).unwrap();
        self.jobs.open("accounts");
        self.click_twice("#sessions .end");
        assert!(self.jobs.has("#sessions"), "{}", self.jobs.text("main"));
        self.assert_once("end a console session");

        self.click_twice("#log-out");
        assert!(self.jobs.has("#log-in") && !self.jobs.has("#error"), "{}", self.jobs.text("main"));
    }
}

fn click_all_forms_twice(has_scripts: bool) -> Jobs {
    let jobs = Jobs::start(&["nacos.health_checks=false", "zookeeper.session_timeout_max=1h"]);
    jobs.allow_scripts(has_scripts);
    let mut clicker = Clicker { jobs, has_scripts };
    clicker.log_in_to_etcd();
    clicker.change_keys();
    clicker.run_tasks_and_actions();
    clicker.give_orders();
    clicker.end_sessions();
    clicker.jobs
}

#[test]
fn each_form_acts_once_without_scripts() {
    click_all_forms_twice(false);
}

#[test]
fn each_form_acts_once_and_a_double_click_presses_no_button_of_the_next_page() {
    let jobs = click_all_forms_twice(true);
    jobs.open("login");
    let second_click = "return document.querySelector('#as-user button')
        .dispatchEvent(new MouseEvent('click', { detail: 2, bubbles: true, cancelable: true }))";
    assert_eq!(jobs.browser.run(second_click, &[]).unwrap(), false);
}
