//! Changes of configurations that no long poll announces. A proxy before the stand-in makes each change at a chosen request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};

use super::Move;
use super::http::{send, serve};
use super::stand_in::StandIn;
use crate::HttpAnswer;

const CONFIG: &str = "/v1/cs/configs?group=G&dataId=";

/// A move whose old server gets `change` with this header before the first request for which `is_due` holds.
async fn with_change(
    change: String,
    header: (&'static str, &'static str),
    is_due: impl FnMut(&str, &HeaderMap) -> bool + Send + 'static,
) -> Move {
    let mut moving = Move::with(StandIn::new().with(&format!("POST {CONFIG}app&content=one"))).await;
    let address = moving.old.address.clone();
    let bearer = format!("Bearer {}", moving.old.token);
    let pending = Arc::new(Mutex::new(Some(is_due)));
    let pass = move |method: Method, uri: Uri, headers: HeaderMap, body: String| async move {
        let target = uri.to_string();
        let changes = pending.lock().unwrap().take_if(|is_due| is_due(&target, &headers)).is_some();
        if changes {
            send(&address, &change, &[("authorization", bearer.as_str()), header]).await;
        }
        let token = headers.get("authorization").map_or("", |value| value.to_str().unwrap());
        let answer =
            HttpAnswer::of(&address, method.as_str(), &target, &[("authorization", token)], body.into_bytes()).await;
        (StatusCode::from_u16(answer.status).unwrap(), answer.text())
    };
    moving.old.address = serve(Router::new().fallback(pass)).await;
    moving
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configuration_that_is_created_during_the_final_comparison_arrives() {
    let has_begun = Arc::new(AtomicBool::new(false));
    let is_armed = Arc::clone(&has_begun);
    let mut is_comparing = false;
    let moving = with_change(format!("POST {CONFIG}late&content=two"), ("betaips", ""), move |target, _| {
        // The comparison begins with the search in all namespaces. It reads a configuration after the list of its namespace.
        is_comparing |= is_armed.load(Ordering::SeqCst) && target.contains("tenant=%2A");
        is_comparing && target.contains("show=all")
    })
    .await;
    let new = moving.begin(&[]).await;
    has_begun.store(true, Ordering::SeqCst);
    moving.follow(&["--finish"]).await.unwrap();
    assert_eq!(new.ok(&format!("GET {CONFIG}late")).await.text(), "two");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bridge_asks_for_the_beta_variants_of_a_moved_host() {
    let moving = with_change(format!("POST {CONFIG}app&content=two"), ("betaips", "127.0.0.9"), |_, headers| {
        headers.get("x-forwarded-for").is_some_and(|host| host == "127.0.0.9")
    })
    .await;
    let new = moving.begin(&[]).await;
    crate::eventually("the beta variant", async || {
        new.ok("POST /v1/ns/instance?serviceName=moved&ip=127.0.0.9&port=1").await;
        new.send(&format!("GET {CONFIG}app&beta=true")).await.text().contains("\"two\"")
    })
    .await;
}
