//! The JSON gateway: large reads, refused streams, and its calls in the metrics.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::auth::with_token;
use super::limits::{all, fill};
use super::transport::ask;
use super::*;

const ALL: &str = r#"{"key":"AA==","range_end":"AA=="}"#;

/// The body of a successful request.
async fn body(url: &str, method: &str, path: &str, request: &str) -> String {
    let (code, answer) = ask(url.trim_start_matches("http://"), method, path, request).await;
    assert_eq!(code, 200, "{answer}");
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn operation(request: request_op::Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

#[tokio::test]
async fn reads_exceed_the_limits_of_whole_responses() {
    let options = EtcdOptions { max_gateway_answer_bytes: 1024, max_txn_answer_bytes: 1024, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    fill(&live, 200, 6000).await;
    let transaction = format!(r#"{{"success":[{{"request_range":{ALL}}}]}}"#);
    for (path, request, keys) in
        [("/v3/kv/range", ALL, "/kvs"), ("/v3/kv/txn", transaction.as_str(), "/responses/0/response_range/kvs")]
    {
        let answer: serde_json::Value = serde_json::from_str(&body(&live.url, "POST", path, request).await).unwrap();
        assert_eq!(answer.pointer(keys).unwrap().as_array().unwrap().len(), 200);
    }
    let success = vec![operation(request_op::Request::RequestRange(all()))];
    let answer = within(live.kv().txn(TxnRequest { success, ..TxnRequest::default() })).await.unwrap();
    assert!(answer.get_ref().encoded_len() > 200 * 6000);
    live.stop().await;
}

#[tokio::test]
async fn a_response_in_pieces_equals_the_whole_one() {
    use request_op::Request::{RequestRange, RequestTxn};
    let mut live = TestServer::start().await;
    let (address, _) = serve_on(&mut live.member, EtcdOptions { range_inline_keys: 0, ..patient_options() }).await;
    let in_pieces = format!("http://{address}");
    fill(&live, 3, 200).await;
    live.put("leased", "", live.grant().await).await;
    let sorted = r#"{"key":"AA==","range_end":"AA==","limit":2,"sort_order":2,"sort_target":3,"keys_only":true}"#;
    for range in [ALL, sorted, r#"{"key":"AA=="}"#, r#"{"key":"AA==","range_end":"AA==","count_only":true}"#] {
        let nested = r#"{"request_txn":{"compare":[{"key":"AA==","version":1}],"failure":[{"request_range":RANGE}]}}"#;
        let transaction = [r#"{"success":[{"request_range":RANGE},{"request_txn":{}},"#, nested, "]}"]
            .concat()
            .replace("RANGE", range);
        for (path, request) in [("/v3/kv/range", range), ("/v3/kv/txn", transaction.as_str())] {
            assert_eq!(body(&in_pieces, "POST", path, request).await, body(&live.url, "POST", path, request).await);
        }
    }
    let nested = TxnRequest { success: vec![operation(RequestRange(all()))], ..TxnRequest::default() };
    let success =
        [RequestRange(RangeRequest { limit: 1, ..all() }), RequestTxn(nested), RequestTxn(TxnRequest::default())];
    let request = TxnRequest { success: success.map(operation).to_vec(), ..TxnRequest::default() };
    let mut client = KvClient::connect(in_pieces).await.unwrap();
    let answer = within(client.txn(request.clone())).await.unwrap().into_inner();
    assert_eq!(answer, within(live.kv().txn(request)).await.unwrap().into_inner());
    live.stop().await;
}

/// Sends `request`, and reads until `expected` has come.
async fn exchange(socket: &mut TcpStream, request: &str, expected: &str) {
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut heard = Vec::new();
    while !String::from_utf8_lossy(&heard).contains(expected) {
        assert_ne!(within(socket.read_buf(&mut heard)).await.unwrap(), 0, "{expected} is missing");
    }
}

#[tokio::test]
async fn a_client_may_wait_for_the_head_before_it_sends_a_stream() {
    let live = TestServer::start().await;
    let mut socket = TcpStream::connect(live.url.trim_start_matches("http://")).await.unwrap();
    exchange(
        &mut socket,
        "POST /v3/lease/keepalive HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n",
        "200 OK",
    )
    .await;
    exchange(&mut socket, "8\r\n{\"ID\":1}\r\n", "result").await;
    drop(socket);
    live.stop().await;
}

#[tokio::test]
async fn a_response_in_pieces_needs_permission_and_has_a_length_in_http_1_0() {
    let options = EtcdOptions { range_inline_keys: 0, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    live.put("b", "", 0).await;
    let mut socket = TcpStream::connect(live.url.trim_start_matches("http://")).await.unwrap();
    let length = body(&live.url, "POST", "/v3/kv/range", ALL).await.len();
    let request = format!("POST /v3/kv/range HTTP/1.0\r\ncontent-length: {}\r\n\r\n{ALL}", ALL.len());
    exchange(&mut socket, &request, &format!("content-length: {length}\r\n")).await;
    let (_, alice) = live.guard().await;
    let success = vec![operation(request_op::Request::RequestRange(all()))];
    let request = with_token(&alice, TxnRequest { success, ..TxnRequest::default() });
    assert_eq!(within(live.kv().txn(request)).await.unwrap_err().code(), Code::PermissionDenied);
    live.stop().await;
}

#[tokio::test]
async fn a_refused_keep_alive_sets_the_http_status() {
    let live = TestServer::start().await;
    live.guard().await;
    let (code, answer) =
        ask(live.url.trim_start_matches("http://"), "POST", "/v3/lease/keepalive", r#"{"ID":1}"#).await;
    assert!(code == 400 && answer.contains("user name is empty"), "{code} {answer}");
    live.stop().await;
}

#[tokio::test]
async fn the_metrics_show_calls_of_the_gateway_and_the_quota_that_refuses_them() {
    const OWN: [node::ProtocolQuota; 1] =
        [node::ProtocolQuota { protocol: conclave_etcd::PROTOCOL, name: "etcd", bytes: Some(1000) }];
    let live =
        TestServer::start_with(patient_options(), node::Limits { protocol_quotas: &OWN, ..patient_limits() }).await;
    body(&live.url, "POST", "/v3/kv/put", r#"{"key":"YQ=="}"#).await;
    let large = PutRequest { key: "b".into(), value: vec![0; 2000].into(), ..PutRequest::default() };
    within(live.kv().put(large)).await.unwrap_err();
    let page = body(&live.url, "GET", "/metrics", "").await;
    for expected in [
        r#"grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1"#,
        "etcd_server_quota_backend_bytes 1000",
        "etcd_server_proposals_failed_total 0",
    ] {
        assert!(page.lines().any(|line| line == expected), "{expected} is missing");
    }
    live.stop().await;
}
