//! The life of a gRPC connection: set-up, refusals, pushes, detection, and the stop of its member.

use serde_json::json;
use tonic::Code;

use crate::client::{Payload, Transport};
use crate::{Client, HttpAnswer, Member, Message, within};

fn empty(type_name: &str) -> Payload {
    Payload::new(type_name, &"{}")
}

fn refusal(response: &Message) -> (&str, u64) {
    assert_eq!(response.body["success"], false, "{response:?}");
    (&response.type_name, response.body["errorCode"].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_on_another_connection_than_the_set_up_is_refused_with_the_cause() {
    let member = Member::alone(&[]).await;
    let client = Client::connect(&member, "config").await;
    assert!(client.id.contains("_127.0.0.1_"), "{}", client.id);
    assert!(!member.http("GET", "/nacos", &[]).await.text().contains("proxy"));

    let refused = Transport::to(&member.grpc_address).await.call(empty("HealthCheckRequest")).await.unwrap();
    assert_eq!(refusal(&refused), ("ErrorResponse", 301));
    assert!(refused.body["message"].as_str().unwrap().contains("A proxy must forward the gRPC port as TCP"));
    assert!(member.http("GET", "/nacos", &[]).await.text().contains("A proxy must forward the gRPC port as TCP"));

    // A proxy may also put two clients on one connection.
    assert_eq!(client.transport.stream().await.unwrap_err().code(), Code::AlreadyExists);
    client.ok("HealthCheckRequest", json!({})).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ports_serve_both_protocols_and_the_page_names_a_wrong_port() {
    let member = Member::alone(&[]).await;
    let checked = Transport::to(&member.address).await.call(empty("ServerCheckRequest")).await.unwrap();
    assert_eq!(checked.type_name, "ServerCheckResponse");
    let grpc_port = member.grpc_address.rsplit_once(':').unwrap().1;
    let page = member.http("GET", "/nacos/", &[]).await.text();
    assert!(page.contains(&format!("open the gRPC port {grpc_port}")) && !page.contains("Since"), "{page}");

    let path = "/nacos/v1/console/health/liveness";
    assert_eq!(HttpAnswer::of(&member.grpc_address, "GET", path, &[], Vec::new()).await.status, 200);
    let page = member.http("GET", "/nacos/", &[]).await.text();
    assert!(page.contains(&format!("an HTTP request came to the gRPC port {grpc_port}")), "{page}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_client_calls_without_an_acknowledgement_of_its_set_up() {
    let member = Member::alone(&[]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let (stream, mut pushes) = transport.stream().await.unwrap();
    let set_up = async { stream.send(Payload::new("ConnectionSetupRequest", &r#"{"labels":null}"#)).unwrap() };
    let (checked, ()) = tokio::join!(transport.call(empty("HealthCheckRequest")), set_up);
    assert_eq!(checked.unwrap().type_name, "HealthCheckResponse");

    member.stop().await;
    let first = within(pushes.message()).await.unwrap().unwrap().read();
    assert_ne!(first.type_name, "SetupAckRequest");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_are_refused_and_the_connection_goes_on() {
    let member = Member::alone(&[("nacos.max_request_bytes", "64KiB")]).await;
    let mut client = Client::connect(&member, "config").await;
    assert_eq!(refusal(&client.call("NoSuchRequest", json!({})).await), ("ErrorResponse", 302));
    let cut_off = client.transport.call(Payload::new("ConfigQueryRequest", &r#"{"dataId":"#)).await.unwrap();
    assert_eq!(refusal(&cut_off).1, 502);

    let large = Payload::new("ConfigPublishRequest", &json!({"content": "x".repeat(64 << 10)}));
    let status = client.transport.call(large).await.unwrap_err();
    assert!(status.message().ends_with("nacos.max_request_bytes = 65536"), "{status}");

    client.headers.insert("app".to_owned(), "x".repeat(20_000));
    let refused = client.call("HealthCheckRequest", json!({})).await;
    assert!(refused.body["message"].as_str().unwrap().contains("nacos.max_setup_bytes"), "{refused:?}");
    client.headers.clear();
    client.ok("HealthCheckRequest", json!({})).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_must_begin_with_a_set_up() {
    let member = Member::alone(&[]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let (stream, mut pushes) = transport.stream().await.unwrap();
    stream.send(empty("HealthCheckRequest")).unwrap();
    assert_eq!(within(pushes.message()).await.unwrap_err().code(), Code::InvalidArgument);
    assert_eq!(refusal(&transport.call(empty("HealthCheckRequest")).await.unwrap()), ("ErrorResponse", 301));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_client_is_asked_whether_it_lives() {
    let member = Member::alone(&[("nacos.keepalive_interval", "1s")]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let (stream, mut pushes) = transport.stream().await.unwrap();
    stream.send(empty("ConnectionSetupRequest")).unwrap();
    let push = within(pushes.message()).await.unwrap().unwrap().read();
    assert_eq!(push.type_name, "ClientDetectionRequest");
    assert_eq!(push.body, json!({"requestId": "1", "headers": {}, "module": "internal"}));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_answers_no_detection_loses_its_stream() {
    let member = Member::alone(&[("nacos.keepalive_interval", "1s"), ("nacos.keepalive_timeout", "1s")]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let (stream, mut pushes) = transport.stream().await.unwrap();
    stream.send(empty("ConnectionSetupRequest")).unwrap();
    let status = loop {
        match within(pushes.message()).await {
            Ok(push) => assert_eq!(push.expect("the status is not OK").read().type_name, "ClientDetectionRequest"),
            Err(status) => break status,
        }
    };
    // Python's client connects again only after an error.
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert!(status.message().contains("nacos.keepalive_timeout"), "{status}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_is_repeated_and_then_its_connection_is_closed() {
    let keys = [("nacos.push_timeout", "1s"), ("nacos.push_attempts", "2"), ("nacos.keepalive_interval", "1h")];
    let member = Member::alone(&keys).await;
    let mut listener = Client::connect(&member, "config").await;
    let publisher = Client::connect(&member, "config").await;
    let listen = json!({"configListenContexts": [{"dataId": "a", "group": "G", "md5": ""}]});
    listener.ok("ConfigBatchListenRequest", listen).await;
    publisher.ok("ConfigPublishRequest", json!({"dataId": "a", "group": "G", "content": "one"})).await;
    for request_id in ["1", "2"] {
        let push = listener.push().await;
        assert_eq!(
            (push.type_name.as_str(), &push.body["requestId"]),
            ("ConfigChangeNotifyRequest", &json!(request_id))
        );
    }
    assert!(listener.next_push().await.is_none());
    assert_eq!(refusal(&listener.call("HealthCheckRequest", json!({})).await), ("ErrorResponse", 301));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_sends_its_clients_to_another_one() {
    let member = Member::alone(&[]).await;
    let mut java = Client::connect(&member, "naming").await;
    let mut client = Client::of_version(&member, "Nacos-Python-Client:v3.2.0", &[("module", "naming")]).await;
    member.stop().await;
    assert!(java.next_push().await.is_none(), "with a reset before the end of its stream, it would move twice");
    let reset = client.push().await;
    assert_eq!((reset.type_name.as_str(), &reset.body["connectionId"]), ("ConnectResetRequest", &json!(client.id)));
    assert!(reset.body.get("serverIp").is_none() && client.next_push().await.is_none());
}

/// The clients for Go and Python take the code 301 for a passed health check.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_health_check_without_a_session_fails_as_a_call() {
    let member = Member::alone(&[]).await;
    let transport = Transport::to(&member.grpc_address).await;
    assert_eq!(refusal(&transport.call(empty("HealthCheckRequest")).await.unwrap()), ("ErrorResponse", 301));
    let status = transport.call(empty("HealthCheckRequest")).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert_eq!(refusal(&transport.call(empty("ConfigQueryRequest")).await.unwrap()), ("ErrorResponse", 301));
    member.stop().await;
}

/// Java's client answers a request for its metrics with the content of a configuration.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_acknowledgement_counts() {
    let member = Member::alone(&[("nacos.push_timeout", "1h"), ("nacos.keepalive_interval", "1h")]).await;
    let transport = Transport::to(&member.grpc_address).await;
    let (stream, mut pushes) = transport.stream().await.unwrap();
    stream.send(empty("ConnectionSetupRequest")).unwrap();
    let listen = json!({"configListenContexts": [{"dataId": "a", "group": "G", "md5": ""}]});
    transport.call(Payload::new("ConfigBatchListenRequest", &listen)).await.unwrap();
    let publisher = Client::connect(&member, "config").await;
    // The second push waits for the acknowledgement of the first.
    for content in ["one", "two"] {
        publisher.ok("ConfigPublishRequest", json!({"dataId": "a", "group": "G", "content": content})).await;
        let push = within(pushes.message()).await.unwrap().unwrap().read();
        let response = json!({"requestId": push.body["requestId"], "metrics": {"a": "x".repeat(1 << 20)}});
        stream.send(Payload::new("ConfigChangeNotifyResponse", &response)).unwrap();
        let listen = json!({"configListenContexts": [{"dataId": "a", "group": "G", "md5": md5_of(&publisher).await}]});
        transport.call(Payload::new("ConfigBatchListenRequest", &listen)).await.unwrap();
    }
    member.stop().await;
}

async fn md5_of(client: &Client) -> serde_json::Value {
    client.ok("ConfigQueryRequest", json!({"dataId": "a", "group": "G"})).await["md5"].take()
}
