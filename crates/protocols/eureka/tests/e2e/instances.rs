//! Registrations, renewals, cancellations, overrides and metadata, by the calls of Eureka's clients.

use registry::eureka::{Renewal, Scope, renewal};
use serde_json::{Value, json};

use crate::{Member, eventually, instance};

const ONE: &str = "apps/ORDERS/one";

async fn status(member: &Member, method: &str, path: &str) -> u16 {
    member.call(method, path).await.status
}

/// The stored fields of the instance [`ONE`].
async fn stored(member: &Member) -> Value {
    member.json(ONE).await["instance"].take()
}

/// Its status and its override.
async fn statuses(member: &Member) -> [String; 2] {
    let stored = stored(member).await;
    ["status", "overriddenStatus"].map(|field| stored[field].as_str().unwrap().to_owned())
}

fn one_with(fields: &[(&str, Value)]) -> Value {
    let mut one = instance("ORDERS", "one");
    for (name, value) in fields {
        one[*name] = value.clone();
    }
    one
}

#[tokio::test]
async fn an_instance_registers_renews_and_cancels_below_each_prefix() {
    let member = Member::alone(&[]).await;
    let body = json!({"instance": instance("orders", "one")}).to_string();
    for prefix in ["/eureka", "/eureka/v2", "/eureka/"] {
        let app = format!("{prefix}/apps/Orders/");
        let one = format!("{prefix}/apps/orders/one");
        assert_eq!(status(&member, "PUT", &one).await, 404);
        assert_eq!(member.send("POST", &app, &[("content-type", "application/json")], body.clone()).await.status, 204);
        assert_eq!(stored(&member).await["app"], "ORDERS");
        let renewed = member.call("PUT", &format!("{one}/?status=DOWN")).await;
        assert_eq!((renewed.status, renewed.text().as_str()), (200, ""));
        assert_eq!(statuses(&member).await, ["UP", "UNKNOWN"]);
        assert_eq!(status(&member, "DELETE", &one).await, 200);
        assert_eq!(status(&member, "DELETE", &one).await, 404);
    }
}

#[tokio::test]
async fn an_id_keeps_its_case_and_its_plus_and_may_be_encoded() {
    let member = Member::alone(&[]).await;
    member.register(&instance("ORDERS", "H1:a+b/c d")).await;
    for (id, expected) in [
        ("H1:a+b%2Fc%20d", 200),
        ("H1%3Aa%2Bb%2fc%20d", 200),
        ("h1:a+b%2Fc%20d", 404),
        ("H1:a+b%2Fc+d", 404),
        ("%FF%00%", 404),
    ] {
        assert_eq!(status(&member, "PUT", &format!("apps/ORDERS/{id}")).await, expected, "{id}");
    }
}

#[tokio::test]
async fn a_registration_in_xml_gets_the_defaults() {
    let member = Member::alone(&[]).await;
    let body = "<instance><hostName>one</hostName><app>orders</app><ipAddr>127.0.0.11</ipAddr>\
        <dataCenterInfo><name>MyOwn</name></dataCenterInfo><leaseInfo><durationInSecs>3600</durationInSecs></leaseInfo></instance>";
    let answer = member.send("POST", "apps/ORDERS", &[("content-type", "application/xml")], body).await;
    assert_eq!(answer.status, 204, "{}", answer.text());
    let stored = stored(&member).await;
    assert_eq!((&stored["status"], &stored["port"]), (&json!("UP"), &json!({"$": 7001, "@enabled": "true"})));
    assert_eq!(stored["leaseInfo"]["renewalIntervalInSecs"], 30);
}

#[tokio::test]
async fn a_renewal_changes_no_list_and_fails_with_a_newer_timestamp() {
    let member = Member::alone(&[]).await;
    member.register(&one_with(&[("lastDirtyTimestamp", json!("1000"))])).await;
    let listed = async || member.json("apps").await["applications"]["application"].take();
    let before = listed().await;
    for (timestamp, expected) in [("999", 200), ("1000", 200), ("1001", 404), ("soon", 400)] {
        let path = format!("{ONE}?status=UP&lastDirtyTimestamp={timestamp}");
        assert_eq!(status(&member, "PUT", &path).await, expected, "{timestamp}");
    }
    assert_eq!(listed().await, before);
}

/// Java's clients read each body as an instance. After a text, they would never register again.
#[tokio::test]
async fn a_refused_renewal_has_no_body() {
    let member = Member::alone(&[]).await;
    member.register(&one_with(&[("lastDirtyTimestamp", json!(1))])).await;
    for path in ["apps/ORDERS/other", "apps/ORDERS/one?lastDirtyTimestamp=2"] {
        let answer = member.call("PUT", path).await;
        assert_eq!((answer.status, answer.header("content-type"), answer.body.len()), (404, None, 0), "{path}");
    }
}

#[tokio::test]
async fn a_renewal_at_each_member_extends_the_lease_also_with_a_newer_timestamp() {
    let members = Member::three(&[]).await;
    members[0].register(&one_with(&[("lastDirtyTimestamp", json!(1))])).await;
    let handle = members[0].handle();
    let scope = Scope::new("public", "DEFAULT_GROUP");
    let Renewal::Touch(lease) = renewal(&handle.view(), &scope, "ORDERS", "one", None) else { panic!("no lease") };
    let remaining = async || handle.remaining(lease).await.unwrap().unwrap().ttl_milliseconds;
    for (place, timestamp, expected) in [(0, 1, 200), (1, 1, 200), (2, 1, 200), (0, 2, 404)] {
        let path = format!("{ONE}?lastDirtyTimestamp={timestamp}");
        eventually("the lease ages", async || remaining().await < 3_599_700).await;
        // Without a renewal, the remaining time never grows.
        let mut last = remaining().await;
        eventually("a renewal", async || {
            assert_eq!(status(&members[place], "PUT", &path).await, expected);
            let now = remaining().await;
            now > std::mem::replace(&mut last, now)
        })
        .await;
    }
}

#[tokio::test]
async fn an_older_registration_changes_nothing() {
    let member = Member::alone(&[]).await;
    for (timestamp, host, expected) in [(2, "first", "first"), (1, "older", "first"), (2, "equal", "equal")] {
        member.register(&one_with(&[("lastDirtyTimestamp", json!(timestamp)), ("hostName", json!(host))])).await;
        assert_eq!(stored(&member).await["hostName"], expected);
    }
}

#[tokio::test]
async fn an_override_outlives_a_registration_and_ends_with_its_removal() {
    let member = Member::alone(&[]).await;
    let one = one_with(&[("lastDirtyTimestamp", json!(1))]);
    let path = format!("{ONE}/status");
    let out = format!("{path}?value=OUT_OF_SERVICE");
    assert_eq!([status(&member, "PUT", &out).await, status(&member, "DELETE", &path).await], [404, 404]);
    member.register(&one).await;
    assert_eq!(
        [status(&member, "PUT", &path).await, status(&member, "PUT", &format!("{path}?value=up")).await],
        [400; 2]
    );

    assert_eq!(status(&member, "PUT", &out).await, 200);
    member.register(&one).await;
    assert_eq!(statuses(&member).await, ["OUT_OF_SERVICE"; 2]);
    assert_eq!(status(&member, "DELETE", &format!("{path}?value=UP")).await, 200);
    assert_eq!(statuses(&member).await, ["UP", "UNKNOWN"]);

    // Without a value, the next renewal makes the client register its own status.
    assert_eq!([status(&member, "PUT", &out).await, status(&member, "DELETE", &path).await], [200, 200]);
    assert_eq!(statuses(&member).await, ["UNKNOWN"; 2]);
    assert_eq!(status(&member, "PUT", ONE).await, 404);
    member.register(&one).await;
    assert_eq!(status(&member, "PUT", ONE).await, 200);

    assert_eq!([status(&member, "PUT", &out).await, status(&member, "DELETE", ONE).await], [200, 200]);
    member.register(&one).await;
    assert_eq!(statuses(&member).await, ["UP", "UNKNOWN"]);
}

#[tokio::test]
async fn metadata_merge_until_the_next_registration() {
    let member = Member::alone(&[]).await;
    let one = one_with(&[("lastDirtyTimestamp", json!(1)), ("metadata", json!({"zone": "a", "kept": "1"}))]);
    let path = format!("{ONE}/metadata?zone=b&zone=c&new+key=%3C%C3%A4%3E");
    assert_eq!(status(&member, "PUT", &path).await, 404);
    member.register(&one).await;
    assert_eq!(status(&member, "PUT", &path).await, 200);
    assert_eq!(stored(&member).await["metadata"], json!({"zone": "b", "kept": "1", "new key": "<ä>"}));
    member.register(&one).await;
    assert_eq!(stored(&member).await["metadata"], one["metadata"]);
}

#[tokio::test]
async fn an_instance_without_renewals_ends_with_its_lease() {
    let member = Member::alone(&[]).await;
    member.register(&instance("ORDERS", "other")).await;
    member.register(&one_with(&[("leaseInfo", json!({"renewalIntervalInSecs": 1, "durationInSecs": 1}))])).await;
    eventually("the instance expires", async || status(&member, "GET", ONE).await == 404).await;
    assert_eq!([status(&member, "PUT", ONE).await, status(&member, "PUT", "apps/ORDERS/other").await], [404, 200]);
}

#[tokio::test]
async fn each_member_renews_an_instance_just_after_its_registration_at_another() {
    let members = Member::three(&[]).await;
    for round in 0..12 {
        let id = format!("id{round}");
        members[round % 3].register(&instance("ORDERS", &id)).await;
        assert_eq!(status(&members[(round + 1) % 3], "PUT", &format!("apps/ORDERS/{id}")).await, 200);
    }
}

#[tokio::test]
async fn without_a_quorum_writes_and_renewals_get_503_and_never_404() {
    let [member, second, third] = Member::three(&[("eureka.leader_timeout", "10ms")]).await;
    member.register(&instance("ORDERS", "one")).await;
    let _stopped = (second.stop().await, third.stop().await);
    member.until_alone().await;
    assert_eq!(member.post(&instance("ORDERS", "two")).await.status, 503);
    for id in ["one", "unknown"] {
        for (method, rest) in [("PUT", ""), ("DELETE", ""), ("PUT", "/status?value=DOWN"), ("PUT", "/metadata?a=b")] {
            assert_eq!(status(&member, method, &format!("apps/ORDERS/{id}{rest}")).await, 503, "{method} {id}{rest}");
        }
    }
}

#[tokio::test]
async fn an_instance_outlives_a_restart() {
    let member = Member::alone(&[]).await;
    member.register(&instance("ORDERS", "one")).await;
    let before = stored(&member).await;
    let member = member.restart().await;
    assert_eq!((status(&member, "PUT", ONE).await, stored(&member).await), (200, before));
}
