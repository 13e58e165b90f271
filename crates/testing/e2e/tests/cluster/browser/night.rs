//! The jobs "why is it gone", "all events of the night" and "who changed rights or took a backup", with and without the right.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use conclave_e2e::eureka;
use serde_json::json;

use super::jobs::{Jobs, PASSWORD};

const INSTANCE: &str = "protocol=eureka&collection=applications&name=ORDERS/orders-7f9c";
const CONFIGURATIONS: &str = "protocol=nacos&collection=configurations";

/// The status line of a request to the admin address, without credentials.
fn admin_status(jobs: &Jobs, path: &str) -> String {
    let mut stream = TcpStream::connect(&jobs.member().admin).unwrap();
    let mut answer = Vec::new();
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).lines().next().unwrap_or_default().to_owned()
}

fn spend_a_night(jobs: &Jobs) {
    let mut registration = eureka::registration("orders", "orders-7f9c", 8080);
    registration["instance"]["leaseInfo"] = json!({ "renewalIntervalInSecs": 1, "durationInSecs": 2 });
    eureka::http::Client::when_up(&jobs.member().eureka).unwrap().register(&registration).unwrap();
    jobs.nacos("POST", "/v1/console/namespaces?customNamespaceId=prod&namespaceName=Production&namespaceDesc=");
    for (tenant, name) in [("", "shop.yaml"), ("prod", "payments.yaml")] {
        let configuration = format!("/v1/cs/configs?tenant={tenant}&group=DEFAULT_GROUP&dataId={name}");
        jobs.nacos("POST", &format!("{configuration}&content=hidden-value"));
        jobs.nacos("DELETE", &configuration);
    }
    let granted = jobs.etcdctl(&["lease", "grant", "600"]);
    let lease = granted.split(' ').nth(1).unwrap();
    jobs.etcdctl(&["put", "/locks/billing", "hidden-value", "--lease", lease]);
    jobs.etcdctl(&["lease", "revoke", lease]);
    jobs.etcdctl(&["user", "grant-role", "viewer", "root"]);
    jobs.etcdctl(&["user", "revoke-role", "viewer", "root"]);
    let backup = "return fetch('backups').then((page) => page.text()).then((page) => {
            const form = new DOMParser().parseFromString(page, 'text/html').querySelector('main form[method=post]');
            return fetch(form.getAttribute('action'), { method: 'POST', body: new URLSearchParams(new FormData(form)) });
        }).then((answer) => answer.arrayBuffer().then(() => answer.status))";
    assert_eq!(jobs.browser.run(backup, &[]).unwrap(), 200);
    jobs.audited("start a backup", &[]);
}

fn find_out_why_things_are_gone(jobs: &Jobs) {
    let night =
        jobs.page_with("timeline?hours=12", &["no renewal for", "ORDERS/orders-7f9c", "leads term", "start a backup"]);
    assert!(night.find("start a backup") < night.find("leads term"), "the newest event comes first: {night}");
    assert!(!night.contains("shop.yaml"), "routine decisions show on request: {night}");
    jobs.set("#routine", "on");
    jobs.follow("#choice button");
    let all = jobs.text("main");
    assert!(all.contains("payments.yaml") && !all.contains("hidden-value") && !all.contains(PASSWORD), "{all}");

    assert!(!jobs.has(".top-folder"), "the names of namespaces need a login to Nacos");
    jobs.add_login("nacos", "nacos", PASSWORD);
    jobs.page_with("timeline?routine=1", &["Production config/prod/DEFAULT_GROUP/payments.yaml"]);

    jobs.open(&format!("item?{INSTANCE}"));
    jobs.follow("#why-gone");
    assert!(jobs.text("#explanation").contains("is gone") && jobs.text("#timeline").contains("no renewal"));
    jobs.open(&format!("explain?{INSTANCE}"));
    assert!(jobs.text("#explanation").contains("is gone"));

    jobs.open("timeline");
    jobs.set("#find", "/LOCKS/bill*");
    jobs.follow("#choice button");
    let found = jobs.text("#timeline");
    assert!(found.contains("revoked") && !found.contains("ORDERS"), "{found}");
    jobs.set("#to", "2001-01-01T00:00");
    jobs.follow("#choice button");
    assert!(!jobs.has("#timeline") && !jobs.has("#error"), "{}", jobs.text("main"));
}

fn find_out_who_did_it(jobs: &Jobs) {
    let text = jobs.page_with("timeline?source=audit", &["start a backup", "By ada", "viewers", "By root", "By nacos"]);
    assert!(!text.contains("ORDERS") && jobs.text("#limits").contains("since its start"), "{text}");
    jobs.page_with("timeline?source=etcd&find=grant+viewer+root", &["UserGrantRole", "By root from 127.0.0.1"]);
}

fn choose_local_time(jobs: &Jobs) {
    let shown =
        || jobs.browser.run("return Date.parse(document.querySelector('#timeline time').textContent + 'Z')", &[]);
    jobs.browser.devtools("Emulation.setTimezoneOverride", &json!({ "timezoneId": "Asia/Shanghai" })).unwrap();
    jobs.open("timeline?source=eureka&find=orders-7f9c+removed&zone=0");
    let utc = shown().unwrap().as_u64().unwrap();
    jobs.follow("#local-time");
    assert_eq!(shown().unwrap(), utc + 8 * 3_600_000);
    for page in ["overview", "timeline"] {
        jobs.open(&format!("{page}?lang=zh"));
        assert!(jobs.text("footer").contains("UTC+08:00"), "the choice holds on {page}");
    }
}

fn look_without_the_rights(jobs: &Jobs) {
    let assert_hidden = |text: &str, parts: &[&str]| {
        for part in parts.iter().chain(&["ORDERS", "payments.yaml", "start a backup", "By root"]) {
            assert!(!text.contains(part), "{part} is shown: {text}");
        }
        assert!(jobs.has("#hidden") && !jobs.has("#explanation"), "{text}");
    };
    jobs.log_in("nacos", "viewer");
    assert_hidden(&jobs.page_with("timeline?routine=1", &["leads term", "shop.yaml"]), &["/locks/billing"]);
    jobs.open(&format!("item?{CONFIGURATIONS}&name=public/DEFAULT_GROUP/shop.yaml"));
    jobs.follow("#why-gone");
    assert!(jobs.text("#timeline").contains("request of user nacos"));
    for page in ["source=nacos&find=config/prod/DEFAULT_GROUP/payments.yaml", "source=audit", "source=eureka"] {
        jobs.open(&format!("timeline?{page}"));
        assert_hidden(&jobs.text("main"), &[]);
    }
    jobs.log_in("etcd", "viewer");
    assert_hidden(&jobs.page_with("timeline?routine=1", &["leads term"]), &["/locks/billing", "shop.yaml"]);
    jobs.log_in("etcd", "root");
    assert_hidden(&jobs.page_with("timeline?routine=1", &["leads term", "/locks/billing"]), &["shop.yaml"]);
    jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
    assert_hidden(&jobs.page_with("timeline?routine=1", &["leads term"]), &["/locks/billing", "shop.yaml"]);
    assert!(admin_status(jobs, "/audit").contains("403"));
}

#[test]
fn the_timeline_tells_why_things_are_gone_and_who_changed_rights_but_only_to_those_who_may_see_it() {
    let operators = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&operators, format!("ada:{PASSWORD}\n")).unwrap();
    let file = format!("admin.operators_file={}", operators.path().display());
    let jobs = Jobs::start(&[&file, "admin.anonymous_role=monitor", "eureka.hold_time=0s"]);
    jobs.log_in("conclave", "ada");
    spend_a_night(&jobs);
    find_out_why_things_are_gone(&jobs);
    find_out_who_did_it(&jobs);
    choose_local_time(&jobs);
    look_without_the_rights(&jobs);
}
