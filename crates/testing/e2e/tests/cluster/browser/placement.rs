//! The grid of a group: it follows failures and moves without a reload, and shows only what etcd lets the user read.

use super::Visit;
use super::every_page::findings_here;
use crate::placement_commands::{Jobs, SILENT};

const SPEC: &str = r#"{"shards":{"orders":6,"users":2},"stateful":true,"replicas":2,"zones":["a","b"],"delay":"0s"}"#;
const GROUPS: &str = "data?protocol=placement&collection=groups";

#[test]
fn the_grid_shows_unplaced_replicas_and_moves_to_those_who_may_read_the_group() {
    let visit = Visit::start(&[]);
    let browser = &visit.browser;
    let jobs = Jobs::start(&visit.ensemble.member("m1").etcd, &["a1", "a2", "b1"]);
    jobs.ok("apply secret -", SPEC);
    jobs.ok("apply jobs - --wait", SPEC);
    browser.open(GROUPS).unwrap();
    browser.follow("#rows a[href$=jobs]").unwrap();
    let count = "return document.querySelectorAll(`#grid [data-replica=${arguments[0]}]`).length === arguments[1]";
    let wait_for_replicas = |look: &str, number: u32| browser.wait_until(count, &[look.into(), number.into()]).unwrap();
    wait_for_replicas("primary", 8);
    wait_for_replicas("in-sync", 8);

    // A list stands still under the pointer, and the click has left that over the page.
    browser.click("h1").unwrap();
    jobs.leave("b1");
    wait_for_replicas("unplaced", 8);
    browser.wait_for("#unplaced tbody tr", "awareness").unwrap();
    jobs.join(SILENT, "b");
    wait_for_replicas("catching-up", 2);
    browser.wait_for("#moves tbody tr", SILENT).unwrap();
    browser.freeze().unwrap();
    assert_eq!(findings_here(browser), [""; 0]);

    browser.follow("#language").unwrap();
    browser.wait_for("#waiting h2", "未分配的副本").unwrap();
    browser.freeze().unwrap();
    browser.follow("#unplaced tbody a").unwrap();
    browser.follow("#views a[href^=explain]").unwrap();
    browser.wait_for("#explanation", "same_shard").unwrap();
    visit.assert_no_complaints();

    for line in [
        "user add root:secret",
        "user add eve:secret",
        "role add jobs",
        "role grant-permission jobs --prefix read /conclave/placement/jobs/",
        "user grant-role eve jobs",
        "auth enable",
    ] {
        visit.etcdctl(&line.split(' ').collect::<Vec<_>>());
    }
    browser.open(GROUPS).unwrap();
    browser.follow("main a[href^=login]").unwrap();
    browser.append("#login-user", "eve").unwrap();
    browser.append("#login-password", "secret").unwrap();
    browser.follow("#as-user button").unwrap();
    let rows = browser.text("#rows tbody").unwrap();
    assert!(rows.contains("jobs") && !rows.contains("secret"), "{rows}");
    for (name, is_shown) in [("jobs", true), ("secret", false)] {
        browser.open(&format!("item?protocol=placement&collection=groups&name={name}")).unwrap();
        assert_eq!(browser.has("#grid").unwrap(), is_shown, "{name}");
    }
}
