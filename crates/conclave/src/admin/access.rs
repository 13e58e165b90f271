//! Access control of the admin address: a client connects in plain text, or with a certificate of the members' authorities. Where
//! members must encrypt, only the latter gives orders and reads users' data. Knows no page.

use axum::extract::connect_info::ConnectInfo;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// Whether the client has shown a certificate of the members' authorities.
#[derive(Clone, Copy, Debug)]
pub(super) struct IsTrusted(pub(super) bool);

/// Lets a request through to what changes something or shows users' data, if the client is trusted or need not be.
pub(super) async fn guard(
    State(is_guarded): State<bool>,
    ConnectInfo(IsTrusted(is_trusted)): ConnectInfo<IsTrusted>,
    request: Request,
    next: Next,
) -> Response {
    if is_trusted || !is_guarded {
        return next.run(request).await;
    }
    let why = "client certificate required: use `--config FILE` with the configuration of a member, or HTTPS with its \
               peers.tls_certificate\n";
    (StatusCode::FORBIDDEN, why).into_response()
}
