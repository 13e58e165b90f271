//! Changes of configurations that no long poll announces, and failed reads. A proxy before the stand-in acts at a chosen request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};

use super::http::{send, serve};
use super::stand_in::StandIn;
use super::{Move, Side, assert_line};
use crate::HttpAnswer;

const CONFIG: &str = "/v1/cs/configs?group=G&dataId=";
/// The comparison of the configurations begins with the search in all namespaces.
const SEARCH: &str = "tenant=%2A";

enum Step {
    /// Publishes the content `two` before the request goes on.
    Publish {
        name: &'static str,
        beta_addresses: &'static str,
    },
    Fail(StatusCode),
}

/// Begins a bridge. Afterwards `choose` sees the target and the headers of each request.
async fn begin(choose: impl FnMut(&str, &HeaderMap) -> Option<Step> + Send + 'static) -> (Move, Side) {
    let publication = format!("POST {CONFIG}app&content=one");
    let mut moving = Move::with(StandIn::new().with(&publication).with(&format!("{publication}&tag=gray"))).await;
    let address = moving.old.address.clone();
    let bearer = format!("Bearer {}", moving.old.token);
    let choose = Arc::new(Mutex::new(choose));
    let has_begun = Arc::new(AtomicBool::new(false));
    let is_armed = Arc::clone(&has_begun);
    let pass = move |method: Method, uri: Uri, headers: HeaderMap, body: String| async move {
        let target = uri.to_string();
        let step = if is_armed.load(Ordering::SeqCst) { (*choose.lock().unwrap())(&target, &headers) } else { None };
        match step {
            Some(Step::Publish { name, beta_addresses }) => {
                let headers = [("authorization", bearer.as_str()), ("betaips", beta_addresses)];
                send(&address, &format!("POST {CONFIG}{name}&content=two"), &headers).await;
            }
            Some(Step::Fail(status)) => return (status, String::new()),
            None => {}
        }
        let token = headers.get("authorization").map_or("", |value| value.to_str().unwrap());
        let answer =
            HttpAnswer::of(&address, method.as_str(), &target, &[("authorization", token)], body.into_bytes()).await;
        (StatusCode::from_u16(answer.status).unwrap(), answer.text())
    };
    moving.old.address = serve(Router::new().fallback(pass)).await;
    let new = moving.begin(&[]).await;
    has_begun.store(true, Ordering::SeqCst);
    (moving, new)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configuration_that_is_created_during_the_final_comparison_arrives() {
    let mut is_comparing = false;
    let (moving, new) = begin(move |target, _| {
        is_comparing |= target.contains(SEARCH);
        (is_comparing && target.contains("show=all")).then_some(Step::Publish { name: "late", beta_addresses: "" })
    })
    .await;
    moving.follow(&["--finish"]).await.unwrap();
    assert_eq!(new.ok(&format!("GET {CONFIG}late")).await.text(), "two");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_that_fails_in_the_last_copy_is_repeated_before_it_is_skipped() {
    let mut is_comparing = false;
    let (moving, _) = begin(move |target, _| {
        is_comparing |= target.contains(SEARCH);
        (!is_comparing && target.contains("show=all")).then_some(Step::Fail(StatusCode::INTERNAL_SERVER_ERROR))
    })
    .await;
    assert_line(&moving.follow(&["--finish", "--skip-refused"]).await.unwrap(), &["differences: 0, left out: 0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_404_of_a_proxy_removes_no_variant() {
    let mut is_failing = false;
    let (moving, new) = begin(move |target, _| {
        is_failing |= target.contains("tag=gray");
        (is_failing && target.contains("dataId=app")).then_some(Step::Fail(StatusCode::NOT_FOUND))
    })
    .await;
    moving.until_status(|status| status.contains("do not show it")).await;
    new.ok(&format!("GET {CONFIG}app&tag=gray")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bridge_asks_for_the_beta_variants_of_a_moved_host() {
    let (_moving, new) = begin(|_, headers| {
        let is_probe = headers.get("x-forwarded-for").is_some_and(|host| host == "127.0.0.9");
        is_probe.then_some(Step::Publish { name: "app", beta_addresses: "127.0.0.9" })
    })
    .await;
    crate::eventually("the beta variant", async || {
        new.ok("POST /v1/ns/instance?serviceName=moved&ip=127.0.0.9&port=1").await;
        new.send(&format!("GET {CONFIG}app&beta=true")).await.text().contains("\"two\"")
    })
    .await;
}
