//! The page with metrics on the admin address. Decides nothing.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use frontend::Pages;

use crate::serve::Shared;

/// Empty until clients are served.
pub(crate) type Served = Arc<OnceLock<Arc<Shared>>>;

/// The pages of a front end.
pub(crate) fn pages(served: &Served) -> Pages {
    let anywhere = Router::new().route("/metrics/rocketmq", get(metrics)).with_state(Arc::clone(served));
    Pages { anywhere, index: "/metrics/rocketmq    brokers, topics and masters of RocketMQ\n", ..Pages::default() }
}

async fn metrics(State(served): State<Served>) -> Response {
    match served.get() {
        Some(shared) => {
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], shared.metrics()).into_response()
        }
        None => (StatusCode::SERVICE_UNAVAILABLE, "starting: RocketMQ clients are not served yet\n").into_response(),
    }
}
