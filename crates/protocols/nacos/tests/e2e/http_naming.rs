//! Service discovery over HTTP, in the versions 1, 2 and 3.

use serde_json::{Value, json};

use crate::{Client, HttpAnswer, Member, eventually};

const FIRST: &str = "serviceName=orders&ip=127.0.0.1&port=80";
/// Metadata with which no instance expires during a test.
const LASTING: &str = "preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";

/// A member whose persistent instances keep their health, however long a test takes.
pub(crate) async fn without_checks() -> Member {
    Member::alone(&[("nacos.health_checks", "false")]).await
}

/// `request` is the method and the path below `/nacos`, with its query.
pub(crate) async fn ask(member: &Member, request: &str, form: &[(&str, &str)]) -> HttpAnswer {
    let (method, path) = request.split_once(' ').unwrap();
    member.http(method, &format!("/nacos{path}"), form).await
}

/// The JSON of a successful request, or its text as a JSON string.
pub(crate) async fn ok(member: &Member, request: &str, form: &[(&str, &str)]) -> Value {
    let answer = ask(member, request, form).await;
    assert_eq!(answer.status, 200, "{request}: {}", answer.text());
    serde_json::from_slice(&answer.body).unwrap_or_else(|_| Value::String(answer.text()))
}

async fn hosts(member: &Member) -> Vec<Value> {
    ok(member, "GET /v1/ns/instance/list?serviceName=orders", &[]).await["hosts"].as_array().unwrap().clone()
}

#[tokio::test]
async fn an_instance_of_one_version_is_listed_in_all() {
    let member = without_checks().await;
    assert!(hosts(&member).await.is_empty());
    let text = "\"<\\\n\u{4e2d}";
    let metadata = json!({"a": text}).to_string();
    let form = [("weight", "2"), ("metadata", metadata.as_str())];
    assert_eq!(ok(&member, &format!("POST /v1/ns/instance?ephemeral=false&{FIRST}"), &form).await, "ok");

    let first = ok(&member, "GET /v1/ns/instance/list?serviceName=DEFAULT_GROUP@@orders", &[]).await;
    assert_eq!(first["name"], "DEFAULT_GROUP@@orders");
    let host = &first["hosts"][0];
    assert_eq!(host["instanceId"], "127.0.0.1#80#DEFAULT#DEFAULT_GROUP@@orders");
    assert_eq!((&host["weight"], &host["metadata"]), (&json!(2.0), &json!({"a": text})));
    assert_eq!(&ok(&member, "GET /v2/ns/instance/list?serviceName=orders", &[]).await["data"]["hosts"][0], host);
    for path in ["client", "admin"] {
        let list = ok(&member, &format!("GET /v3/{path}/ns/instance/list?serviceName=orders"), &[]).await;
        assert_eq!(list["data"], json!([host]));
    }
    assert_eq!(ok(&member, "GET /v1/ns/service/list", &[]).await, json!({"count": 1, "doms": ["orders"]}));

    assert_eq!(ok(&member, &format!("DELETE /v3/client/ns/instance?{FIRST}"), &[]).await["data"], "ok");
    assert_eq!(ask(&member, &format!("GET /v1/ns/instance?{FIRST}"), &[]).await.status, 404);
}

#[tokio::test]
async fn only_a_full_beat_registers_an_unknown_instance_and_beats_change_no_state() {
    let member = Member::alone(&[]).await;
    let light = format!("PUT /v1/ns/instance/beat?{FIRST}");
    let third = format!("POST /v3/client/ns/instance?{FIRST}&heartBeat=true");
    assert_eq!(ok(&member, &light, &[]).await["code"], 20404);
    assert_eq!(ok(&member, &third, &[]).await["code"], 21003);

    let metadata = json!({"preserved.heart.beat.timeout": 3_600_000, "preserved.ip.delete.timeout": "3600000"});
    let beat = json!({"ip": "127.0.0.1", "port": "80", "cluster": null, "metadata": metadata, "scheduled": true});
    let answer = ok(&member, "PUT /v1/ns/instance/beat?serviceName=orders", &[("beat", &beat.to_string())]).await;
    assert_eq!(answer, json!({"clientBeatInterval": 5000, "code": 10200, "lightBeatEnabled": true}));
    assert_eq!(hosts(&member).await[0]["metadata"]["preserved.heart.beat.timeout"], "3600000");

    let before = member.handle().barrier().await.unwrap().revision();
    assert_eq!(ok(&member, &light, &[]).await["code"], 10200);
    assert_eq!(ok(&member, &third, &[]).await["code"], 0);
    assert_eq!(member.handle().barrier().await.unwrap().revision(), before);
}

#[tokio::test]
async fn an_instance_without_beats_becomes_unhealthy_and_a_beat_revives_it() {
    let member = Member::alone(&[]).await;
    let timeouts =
        "preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=3600000";
    ok(&member, &format!("POST /v1/ns/instance?{FIRST}"), &[("metadata", timeouts)]).await;
    let statuses = async || ok(&member, "GET /v1/ns/instance/statuses?key=orders", &[]).await["ips"].clone();
    eventually("the instance is unhealthy", async || statuses().await == json!(["127.0.0.1:80_false"])).await;
    eventually("the instance is healthy again", async || {
        let answer = ok(&member, &format!("PUT /v2/ns/instance/beat?{FIRST}"), &[]).await;
        assert_eq!((&answer["code"], &answer["clientBeatInterval"]), (&json!(10200), &json!(500)));
        statuses().await == json!(["127.0.0.1:80_true"])
    })
    .await;
}

#[tokio::test]
async fn an_operators_change_outlives_a_new_registration_and_stays_in_its_service() {
    let member = without_checks().await;
    let [register, other] = ["orders", "users"]
        .map(|name| format!("POST /v1/ns/instance?ephemeral=false&serviceName={name}&ip=127.0.0.1&port=80"));
    ok(&member, &register, &[("metadata", "a=1")]).await;
    ok(&member, &format!("PUT /v1/ns/instance?{FIRST}"), &[("weight", "5"), ("metadata", "z=9")]).await;
    ok(&member, &format!("PATCH /v1/ns/instance?{FIRST}"), &[("enabled", "false")]).await;
    ok(&member, &format!("DELETE /v1/ns/instance?{FIRST}"), &[]).await;
    ok(&member, &register, &[("metadata", "a=1")]).await;
    ok(&member, &other, &[]).await;

    assert!(hosts(&member).await.is_empty());
    let kept = &ok(&member, "GET /v1/ns/catalog/instances?serviceName=orders", &[]).await["list"][0];
    assert_eq!((&kept["enabled"], &kept["weight"]), (&json!(false), &json!(5.0)));
    assert_eq!(kept["metadata"], json!({"a": "1", "z": "9"}));
    assert_eq!(ok(&member, &other.replace("POST", "GET"), &[]).await["weight"], 1.0);
}

#[tokio::test]
async fn a_batch_changes_the_metadata_of_the_listed_instances_only() {
    let member = without_checks().await;
    for ip in ["127.0.0.1", "127.0.0.2"] {
        ok(&member, "POST /v2/ns/instance?ephemeral=false&serviceName=orders&port=80", &[("ip", ip)]).await;
    }
    let metadata = async || hosts(&member).await.iter().map(|host| host["metadata"].clone()).collect::<Value>();
    let path = "/ns/instance/metadata/batch?serviceName=orders";
    let form = [("instances", r#"[{"ip":"127.0.0.2","port":"80"},{"ip":"127.0.0.3","port":80}]"#), ("metadata", "m=b")];
    let answer = ok(&member, &format!("PUT /v1{path}"), &form).await;
    assert_eq!(answer, json!({"updated": ["127.0.0.2:80:unknown:DEFAULT:persist"]}));
    let invalid = [("instances", "[{"), ("metadata", "x=y")];
    assert_eq!(ask(&member, &format!("PUT /v1{path}"), &invalid).await.status, 400);
    assert_eq!(metadata().await, json!([{}, {"m": "b"}]));
    ok(&member, &format!("DELETE /v2{path}"), &[("metadata", "m=b")]).await;
    assert_eq!(metadata().await, json!([{}, {}]));
}

#[tokio::test]
async fn a_created_service_is_persistent_and_keeps_its_settings_over_a_restart() {
    let member = Member::alone(&[]).await;
    ok(&member, "POST /v1/ns/service?serviceName=orders&protectThreshold=0.1", &[("metadata", "a=b")]).await;
    let refused = ask(&member, &format!("POST /v1/ns/instance?{FIRST}"), &[]).await;
    assert!(refused.status == 400 && refused.text().contains("is persistent service"), "{}", refused.text());
    let cluster = "PUT /v1/ns/cluster?serviceName=orders&clusterName=DEFAULT&checkPort=81&useInstancePort4Check=true";
    ok(&member, cluster, &[("healthChecker", r#"{"type":"NONE"}"#)]).await;
    let instance = "serviceName=orders&ip=127.0.0.1&port=1&ephemeral=false";
    ok(&member, &format!("POST /v1/ns/instance?{instance}"), &[]).await;
    ok(&member, &format!("PUT /v2/ns/health?{instance}&healthy=false"), &[]).await;

    let member = member.restart().await;
    let service = &ok(&member, "GET /v3/admin/ns/service?serviceName=orders", &[]).await["data"];
    assert_eq!((&service["protectThreshold"], &service["ephemeral"]), (&json!(0.1), &json!(false)));
    let cluster = &service["clusterMap"]["DEFAULT"];
    assert_eq!((&cluster["healthChecker"]["type"], &cluster["healthyCheckPort"]), (&json!("NONE"), &json!(81)));
    let listed = &ok(&member, "GET /v1/ns/catalog/services?serviceNameParam=rde", &[]).await["serviceList"][0];
    assert_eq!((&listed["healthyInstanceCount"], &listed["triggerFlag"]), (&json!(0), &json!("true")));

    assert_eq!(ask(&member, "DELETE /v2/ns/service?serviceName=orders", &[]).await.json()["code"], 21009);
    ok(&member, &format!("DELETE /v1/ns/instance?{instance}"), &[]).await;
    ok(&member, "DELETE /v1/ns/service?serviceName=orders", &[]).await;
    assert_eq!(ask(&member, "GET /v2/ns/service?serviceName=orders", &[]).await.json()["code"], 21008);
}

#[tokio::test]
async fn bad_input_is_refused_with_its_cause_and_registers_nothing() {
    let member = Member::alone(&[]).await;
    for (request, cause) in [
        ("POST /v1/ns/instance?serviceName=orders&port=1".to_owned(), "Param 'ip' is required."),
        ("POST /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=70000".to_owned(), "port"),
        (format!("POST /v1/ns/instance?{FIRST}&weight=NaN"), "weight"),
        (format!("POST /v2/ns/instance?{FIRST}&weight=20000"), "21001"),
        (format!("POST /v1/ns/instance?{FIRST}&metadata=a"), "metadata"),
        (format!("PUT /v1/ns/instance/beat?{FIRST}&beat=7"), "beat"),
        ("PUT /v1/ns/operator/switches?entry=pushEnabled&value=false".to_owned(), "read-only"),
    ] {
        let answer = ask(&member, &request, &[]).await;
        assert!(answer.status == 400 && answer.text().contains(cause), "{request}: {}", answer.text());
    }
    assert_eq!(ok(&member, "GET /v2/ns/service/list", &[]).await["data"], json!({"count": 0, "services": []}));
}

#[tokio::test]
async fn clients_are_listed_with_their_publications_and_subscriptions() {
    let member = Member::alone(&[]).await;
    ok(&member, &format!("POST /v1/ns/instance?{FIRST}"), &[("metadata", LASTING)]).await;
    let client = Client::connect(&member, "naming").await;
    let subscription = json!({"namespace": "public", "serviceName": "orders", "subscribe": true});
    client.ok("SubscribeServiceRequest", subscription).await;

    assert_eq!(ok(&member, "GET /v2/ns/client/list", &[]).await["data"], json!(["127.0.0.1:80#true", client.id]));
    let published = ok(&member, "GET /v3/admin/ns/client/publish/list?clientId=127.0.0.1:80%23true", &[]).await;
    assert_eq!(published["data"][0]["publisherInfo"]["port"], 80);
    let subscribed = ok(&member, &format!("GET /v2/ns/client/subscribe/list?clientId={}", client.id), &[]).await;
    assert_eq!(subscribed["data"][0]["serviceName"], "orders");
    assert_eq!(ok(&member, "GET /v1/ns/service/subscribers?serviceName=orders", &[]).await["count"], 1);
    assert_eq!(ask(&member, "GET /v2/ns/client?clientId=nobody", &[]).await.status, 404);
    let figures = ok(&member, "GET /v1/ns/operator/metrics?onlyStatus=false", &[]).await;
    assert_eq!((&figures["clientCount"], &figures["ephemeralIpPortClientCount"]), (&json!(2), &json!(1)));
}
