//! Moves of configurations and namespaces.

use super::member::REQUEST_BYTES;
use super::stand_in::StandIn;
use super::{Move, assert_line};

const CONFIG: &str = "/v1/cs/configs?tenant=$NS&group=G&dataId=";

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_keeps_its_times_and_the_reports_name_each_item_that_is_left_out() {
    let moving = Move::new().await;
    moving.old.ok(&format!("POST {CONFIG}app&content=one")).await;
    moving.old.ok(&format!("POST {CONFIG}app&content=two&tag=gray")).await;
    let tagged = format!("GET {CONFIG}app&tag=gray");
    crate::eventually("the tagged variant", async || moving.old.send(&tagged).await.status == 200).await;
    moving.old.ok(&format!("POST {CONFIG}large&content={}", "x".repeat(REQUEST_BYTES))).await;
    moving.old.ok("POST /v1/cs/configs?tenant=$NS-gone&group=G&dataId=stray&content=one").await;
    let report = moving.dry_run().await.unwrap_err();
    assert_line(&report, &["refused", "G/large", "limits.request_bytes"]);
    assert_line(&report, &["1 tagged variants"]);
    assert_line(&report, &["G/stray", "--namespace"]);

    let new = moving.begin(&["--skip-refused"]).await;
    assert_eq!(new.ok(&tagged).await.text(), "two");
    let original = moving.old.ok(&format!("GET {CONFIG}app&show=all")).await.json();
    let copy = new.ok(&format!("GET {CONFIG}app&show=all")).await.json();
    for field in ["content", "createTime", "modifyTime"] {
        assert_eq!(copy[field], original[field], "{field}");
    }
    assert_line(&moving.follow(&["--finish", "--skip-refused"]).await.unwrap(), &["left out", "G/large"]);
    moving.old.ok(&format!("DELETE {CONFIG}large")).await;
}

/// A real server takes such a name only if it was started without its check of parameters.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_the_old_server_no_longer_accepts_costs_no_other_configuration() {
    let publication = "POST /v1/cs/configs?group=G&content=one&dataId=";
    let moving =
        Move::with(StandIn::new().with(&format!("{publication}订单")).with(&format!("{publication}app"))).await;
    assert_line(&moving.import(&["--skip-refused"]).await.unwrap(), &["config/public/G/订单"]);
    let new = moving.begin(&["--skip-refused"]).await;
    assert_eq!(new.ok("GET /v1/cs/configs?group=G&dataId=app").await.text(), "one");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_configurations_pass_the_bridge_in_both_directions() {
    let moving = Move::new().await;
    moving.old.ok(&format!("POST {CONFIG}old&content=one")).await;
    let new = moving.begin(&[]).await;
    new.ok(&format!("POST {CONFIG}new&content=二")).await;
    assert_eq!(moving.old.ok(&format!("GET {CONFIG}new&show=all")).await.json()["content"], "二");
    moving.old.ok(&format!("POST {CONFIG}old&content=two")).await;
    new.until(&format!("GET {CONFIG}old&show=all"), |config| config["content"] == "two").await;
    new.ok(&format!("DELETE {CONFIG}old")).await;
    assert_eq!(moving.old.ok(&format!("GET {CONFIG}old&show=all")).await.text(), "");
    assert_line(&moving.follow(&["--finish"]).await.unwrap(), &["differences: 0, left out: 0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_namespace_follows_its_new_name_and_its_deletion() {
    let moving = Move::new().await;
    let new = moving.begin(&[]).await;
    moving.old.ok("PUT /v1/console/namespaces?namespace=$NS&namespaceShowName=renamed&namespaceDesc=text").await;
    new.until("GET /v1/console/namespaces", |list| list.to_string().contains("renamed")).await;
    moving.old.ok("DELETE /v1/console/namespaces?namespaceId=$NS").await;
    new.until("GET /v1/console/namespaces", |list| list["code"] == 200 && !list.to_string().contains("renamed")).await;
}
