//! The console's pages Overview and Why by HTTP, while members fail.

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;

use crate::storage::wait_for_words;

/// Waits for a page with all these parts, and returns it.
fn page_with(address: &str, page: &str, parts: &[&str]) -> String {
    let read = || {
        let (status, html) = admin::get(address, &format!("/console/{page}")).unwrap();
        assert_eq!(status, 200, "{html}");
        html
    };
    wait_for_words(page, read, parts)
}

#[test]
fn overview_and_why_tell_of_a_killed_leader_and_work_without_a_quorum() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let address = ensemble.member("m3").admin.clone();
    admin::ask_until(&address, "the size of its disk", |status| status["host"]["disk_bytes"].is_u64()).unwrap();
    page_with(&address, "overview", &["Serving. One voter can fail without an outage.", "Cause: "]);

    ensemble.make_leader("m1").unwrap();
    ensemble.kill("m1").unwrap();
    page_with(&address, "overview", &["no further voter may fail", "m1 is not connected", "Cause: "]);
    let chinese = page_with(&address, "overview?lang=zh", &["无响应", "原因："]);
    let cause = chinese.split_once("原因：").unwrap().1.split('。').next().unwrap();
    assert!(!cause.contains(|letter: char| letter.is_ascii_alphabetic() && letter != 'm'), "{cause}");

    ensemble.kill("m2").unwrap();
    page_with(&address, "overview", &["No quorum. Writes fail.", "reaches 1 of 3 voters"]);
    page_with(&address, "why", &["There is no leader.", "m3 is not elected.", "m1 does not answer"]);
    ensemble.stop().unwrap();
}
