//! The pages offer what works: searches by a path, trees of nodes, rollbacks, previews, and the small ways between pages.

use conclave_e2e::browser::pages::KEYS;
use test_kit::free_address;

use super::jobs::{Jobs, PASSWORD, encoded};

const NODES: &str = "protocol=zookeeper&collection=znodes";
const CONFIGURATION: &str = "protocol=nacos&collection=configurations&name=public/G/app";

/// Previews a new item on the open page.
fn preview(jobs: &Jobs, name: &str) {
    jobs.set("#name", name);
    jobs.set("#editor", "value");
    jobs.follow("#preview");
}

fn grow_and_delete_a_tree(jobs: &Jobs) {
    jobs.open(&format!("create?{NODES}"));
    preview(jobs, "/shop/db");
    assert!(jobs.text("#error").contains("the parent does not exist") && !jobs.has("#save"));
    preview(jobs, "shop");
    jobs.follow("#save");
    for name in ["db", "/shop/db/url"] {
        jobs.follow("#add-child");
        preview(jobs, name);
        jobs.follow("#save");
    }
    assert_eq!(jobs.text("h1"), "/shop/db/url");

    for (folder, mode) in [("", "names"), ("/shop/", "names"), ("/shop/", "prefix")] {
        jobs.open(&format!("data?{NODES}&folder={folder}&find=/shop/db/url&mode={mode}"));
        assert!(jobs.text("#rows tbody a").ends_with("db/url"), "{folder} {mode}");
    }
    jobs.open(&format!("data?{NODES}&folder=/shop/&find=shop"));
    assert!(!jobs.has("#rows"), "the name of the folder alone matches nothing");

    jobs.open(&format!("item?{NODES}&name=/shop"));
    jobs.follow("#delete");
    jobs.set("#count", "3");
    jobs.confirm();
    assert!(!jobs.text("#rows").contains("shop"), "{}", jobs.text("main"));

    jobs.follow("#undo");
    jobs.confirm();
    jobs.open(&format!("item?{NODES}&name=/shop/db/url"));
    assert_eq!(jobs.text("#value pre"), "value");
}

fn roll_back_a_type(jobs: &Jobs) {
    let address = "/v1/cs/configs?dataId=app&group=G";
    for (kind, content) in [("yaml", "a: [1"), ("json", "{}")] {
        jobs.nacos("POST", &format!("{address}&type={kind}&content={}", encoded(content)));
    }
    jobs.open(&format!("history?{CONFIGURATION}"));
    jobs.follow("a.restore");
    assert!(jobs.text("#old-type").contains("yaml") && jobs.text("#syntax-error").contains("Invalid YAML"));
    jobs.set("#anyway", "on");
    jobs.confirm();
    assert!(jobs.nacos("GET", &format!("{address}&show=all")).contains(r#""type":"yaml""#));

    jobs.follow("#edit");
    jobs.set("#editor", "");
    jobs.follow("#preview");
    assert!(jobs.text("#error").contains("content") && !jobs.has("#save"));
}

fn undo_the_deletion_of_a_configuration(jobs: &Jobs) {
    let undo = || {
        jobs.confirm();
        assert_eq!(jobs.try_nacos("GET", "/v1/cs/configs?dataId=app&group=G").0, 404);
        jobs.follow("#undo");
        jobs.confirm();
        assert_eq!(jobs.nacos("GET", "/v1/cs/configs?dataId=app&group=G"), "a: [1");
    };
    jobs.open(&format!("delete?{CONFIGURATION}"));
    undo();

    jobs.open("data?protocol=nacos&collection=configurations&folder=public/");
    jobs.pick(&["public/G/app"]);
    jobs.follow("[data-task=delete_selection]");
    undo();
}

fn compare_json_and_follow_a_conflict(jobs: &Jobs) {
    let put = |number: u8| {
        jobs.etcdctl(&["put", "/json", &format!(r#"{{"a":{number},"b":"{}","c":{number}}}"#, "x".repeat(4000))])
    };
    put(1);
    put(2);
    jobs.open(&format!("history?{KEYS}&name=/json"));
    jobs.follow("a.restore");
    assert!(!jobs.has("#diff-cut") && jobs.text("#diff .added").ends_with(r#""a": 1,"#), "{}", jobs.text("main"));

    put(3);
    jobs.follow("#confirm button");
    jobs.follow("#open-again");
    assert!(jobs.text("#value").contains(r#""a": 3"#));
}

fn split_sizes_at_colons(jobs: &Jobs) {
    for key in ["cache:1", "cache:2", "lock:1", "lock:2/owner"] {
        jobs.etcdctl(&["put", key, "1"]);
    }
    jobs.open(&format!("sizes?{KEYS}"));
    assert_eq!(jobs.text("h1"), "Sizes");
    assert_eq!(jobs.text("#sizes tr:has([href*='find=cache:']) .number"), "2");
    assert!(!jobs.has("#sizes [href*='find=lock:']"), "its folder has a row already");
    jobs.follow("#sizes [href*='find=cache:']");
    assert_eq!(jobs.text("#progress"), "Items in total: 2");
}

fn fit_the_menus_on_a_phone(jobs: &Jobs) {
    jobs.browser.emulate(360, "light").unwrap();
    jobs.open(&format!("data?{KEYS}"));
    let share = "return document.querySelector('.sources').getBoundingClientRect().bottom / innerHeight";
    let share = jobs.browser.run(share, &[]).unwrap().as_f64().unwrap();
    assert!(share < 0.28, "the menus take {share} of the screen");
}

#[test]
fn pages_offer_and_preview_only_what_works() {
    let jobs = Jobs::start(&[]);
    jobs.add_login("etcd", "root", PASSWORD);
    jobs.add_login("nacos", "nacos", PASSWORD);
    grow_and_delete_a_tree(&jobs);
    roll_back_a_type(&jobs);
    undo_the_deletion_of_a_configuration(&jobs);
    compare_json_and_follow_a_conflict(&jobs);
    split_sizes_at_colons(&jobs);
    fit_the_menus_on_a_phone(&jobs);

    let peer = free_address();
    let admin = &jobs.member().admin;
    jobs.open(&format!("member-preview?order=add&member=m2&port-peer={peer}&port-admin={admin}"));
    assert!(jobs.text("#error").contains("is an address of the member m1"));

    jobs.etcdctl(&["put", "/app/key", "1"]);
    jobs.log_in("etcd", "viewer");
    jobs.open(&format!("data?{KEYS}&folder=/app/"));
    assert!(jobs.has("#rows") && !jobs.has("#create, #delete-folder, #restore-folder"));
    jobs.open(&format!("create?{KEYS}&folder=/app/"));
    preview(&jobs, "new");
    assert!(jobs.text("#error").contains("Permission denied") && !jobs.has("#save"));
}

#[test]
fn only_an_authenticated_operator_undoes_a_delete_without_a_login_to_the_protocol() {
    let operators = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&operators, format!("ada:{PASSWORD}\n")).unwrap();
    let file = format!("admin.operators_file={}", operators.path().display());
    let jobs = Jobs::start(&[&file, "admin.anonymous_role=operator"]);
    jobs.etcdctl(&["put", "/app/key", "value"]);
    jobs.etcdctl(&["del", "/app/key"]);
    let deletions = format!("restore-folder?{KEYS}&folder=/app/");

    // The link of this session was made for an anonymous client.
    assert_eq!(jobs.text("#user"), "operator");
    jobs.open(&deletions);
    assert!(jobs.has("#login-link"), "{}", jobs.text("main"));

    jobs.log_in("conclave", "ada");
    jobs.open(&deletions);
    jobs.follow("a.undo");
    jobs.confirm();
    assert_eq!(jobs.etcdctl(&["get", "/app/key"]), "/app/key\nvalue\n");
    jobs.audited("restore folder", &["ada", "/app/key"]);
    assert_eq!(
        jobs.post(&format!("delete-confirmed?{KEYS}&name=/app/key&expected=1"), &[]),
        403,
        "the right covers no other change"
    );
}
