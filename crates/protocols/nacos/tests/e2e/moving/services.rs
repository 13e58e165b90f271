//! Moves of services and instances.

use serde_json::{Value, json};

use super::stand_in::StandIn;
use super::{Move, Side, assert_line};
use crate::Client;

const SERVICE: &str = "/v1/ns/service?namespaceId=$NS&serviceName=G@@shop";
const INSTANCE: &str = "/v1/ns/instance?namespaceId=$NS&serviceName=G@@shop&clusterName=C&ip=127.0.0.1&port=";
const LIST: &str = "GET /v1/ns/instance/list?namespaceId=$NS&serviceName=G@@shop";
const CATALOG: &str =
    "GET /v1/ns/catalog/services?namespaceId=$NS&withInstances=false&hasIpCount=false&pageNo=1&pageSize=9";

/// Metadata of 69 characters and the padding, with which an instance needs no beats.
fn metadata(padding: usize) -> Value {
    json!({"preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000", "id": "x".repeat(padding)})
}

/// Waits for the number of all instances, with the disabled ones.
async fn until_count(side: &Side, count: u64) {
    side.until(CATALOG, |catalog| catalog["serviceList"][0]["ipCount"] == count).await;
}

/// Registers an instance at the member, for as long as the client lives.
async fn register(moving: &Move, new: &Side, port: u16, metadata: &Value) -> Client {
    let mut client = Client::connect(&moving.member, "naming").await;
    client.headers.insert("accessToken".to_owned(), new.token.clone());
    let instance = json!({"ip": "127.0.0.1", "port": port, "clusterName": "C", "weight": 1.0, "healthy": true,
        "enabled": true, "ephemeral": true, "metadata": metadata});
    let request = json!({"namespace": new.namespace, "groupName": "G", "serviceName": "shop",
        "type": "registerInstance", "instance": instance});
    client.ok("InstanceRequest", request).await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_without_instances_moves_and_its_settings_can_be_set_back() {
    let moving = Move::new().await;
    moving.old.ok(&format!("POST {INSTANCE}1")).await;
    moving.old.ok(&format!("DELETE {INSTANCE}1")).await;
    moving.old.ok(&format!(r#"PUT {SERVICE}&protectThreshold=0.5&metadata={{"a":"b"}}"#)).await;
    until_count(&moving.old, 0).await;
    assert_line(&moving.import(&[]).await.unwrap(), &[" 1 services"]);
    let new = moving.begin(&[]).await;
    let service = format!("GET {SERVICE}");
    new.until(&service, |service| service["protectThreshold"] == 0.5 && service["metadata"]["a"] == "b").await;
    moving.old.ok(&format!("PUT {SERVICE}&protectThreshold=0&metadata={{}}")).await;
    new.until(&service, |service| service["protectThreshold"] == 0.0 && service["metadata"]["a"].is_null()).await;
    moving.follow(&["--finish"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_with_much_metadata_gets_a_copy_or_is_named() {
    let moving = Move::new().await;
    moving.old.ok(&format!("POST {INSTANCE}1&metadata={}", metadata(955))).await;
    until_count(&moving.old, 1).await;
    assert_line(&moving.dry_run().await.unwrap(), &["G/shop", "leave no room"]);
    moving.old.ok(&format!("DELETE {INSTANCE}1")).await;
    until_count(&moving.old, 0).await;

    let new = moving.begin(&[]).await;
    let _too_large = register(&moving, &new, 1, &json!({"a": "x".repeat(1023)})).await;
    let _large = register(&moving, &new, 2, &json!({"a": "x".repeat(956)})).await;
    moving.old.until(LIST, |list| list["hosts"][0]["port"] == 2).await;
    moving.until_status(|status| status.contains("should not exceed 1024")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_names_a_copy_that_an_earlier_edit_hides_at_the_old_server() {
    let moving = Move::new().await;
    for method in ["POST", "PUT", "DELETE"] {
        let edit = if method == "PUT" { "&enabled=false" } else { "" };
        moving.old.ok(&format!("{method} {INSTANCE}1{edit}")).await;
    }
    until_count(&moving.old, 0).await;
    let new = moving.begin(&[]).await;
    let _moved = register(&moving, &new, 1, &json!({})).await;
    moving.until_status(|status| status.contains("do not list its copy")).await;
    moving.old.ok(&format!("PUT {INSTANCE}1&enabled=true")).await;
    moving.until_status(|status| !status.contains("refused")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_instance_at_the_old_server_keeps_the_bridge_from_ending() {
    let moving = Move::new().await;
    moving.old.ok(&format!("POST {INSTANCE}1&enabled=false&metadata={}", metadata(1))).await;
    until_count(&moving.old, 1).await;
    let new = moving.begin(&[]).await;
    let refusal = moving.follow(&["--finish", "--skip-refused"]).await.unwrap_err();
    assert_line(&refusal, &["applications still register"]);
    assert_line(&refusal, &["on the old servers", "G/shop"]);
    assert_eq!(new.ok(LIST).await.json()["hosts"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_persistent_instance_ends_on_both_sides_and_its_service_can_return_as_an_ephemeral_one() {
    let moving = Move::new().await;
    // Both sides check a persistent instance, so it has the member's own port.
    let persistent = format!("{INSTANCE}{}&ephemeral=false", moving.member.address.rsplit_once(':').unwrap().1);
    moving.old.ok(&format!("POST {persistent}")).await;
    until_count(&moving.old, 1).await;
    let new = moving.begin(&[]).await;
    until_count(&new, 1).await;
    new.ok(&format!("POST {persistent}")).await;
    new.ok(&format!("DELETE {persistent}")).await;
    // A round that overlaps the deregistration can send a short-lived copy, which creates the service again.
    crate::eventually("the end of the persistent service", async || {
        moving.old.send(&format!("DELETE {SERVICE}")).await.status == 200
            && moving.old.send(&format!("POST {INSTANCE}1&metadata={}", metadata(1))).await.status == 200
    })
    .await;
    new.until(LIST, |list| list["hosts"][0]["ephemeral"] == true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_persistent_service_with_a_name_that_nacos_now_refuses_can_be_skipped() {
    let register =
        "POST /v1/ns/instance?namespaceId=public&serviceName=G@@订单&clusterName=C&ip=127.0.0.1&port=1&ephemeral=false";
    let moving = Move::with(StandIn::new().with(register)).await;
    moving.begin(&["--skip-refused"]).await;
    assert_line(&moving.follow(&["--finish", "--skip-refused"]).await.unwrap(), &["left out", "G/订单"]);
}
