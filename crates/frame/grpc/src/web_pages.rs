//! Refuses the requests of web pages.
//!
//! Any page can make its browser send a POST to any address that the browser reaches. The browser then adds the header `Origin`, which
//! other clients do not send. These ports serve no form, so no such request is wanted. `Host` proves nothing: clients use any DNS name.

use std::future::ready;

use axum::body::Body;
use axum::http::header::ORIGIN;
use axum::http::{Request, Response, StatusCode};
use axum::response::IntoResponse as _;
use frontend::BoxFuture;

use crate::handler::Handler;

const REFUSAL: &str =
    "request refused: it has the header Origin, so a web page sent it. A proxy for browsers must drop that header\n";

/// Gives a request to the handler, unless a web page sent it.
pub(crate) fn call_unless_from_page(
    handler: &impl Handler,
    request: Request<Body>,
) -> BoxFuture<'static, Response<Body>> {
    if request.headers().contains_key(ORIGIN) {
        return Box::pin(ready((StatusCode::FORBIDDEN, REFUSAL).into_response()));
    }
    handler.call(request)
}
