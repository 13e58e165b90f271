//! Connections to the admin address: their number, their deadlines and the memory of their messages.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::http::request::Parts;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::wait_for_shutdown;
use http_body_util::{BodyExt as _, Collected, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use node::{Charge, Slot};
use tls::{Acceptor, MaybeTls};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tower_service::Service as _;
use tracing::debug;

use crate::security::access::Role;
use crate::security::caller::{Origin, is_local};
use crate::{Admin, Caller, Connection, Mount, OwnAddress, starting};

/// The pause after the system refuses to hand over a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The buffer of a connection, and so the largest head.
const BUFFER_BYTES: usize = 64 * 1024;
/// Messages up to this size are not charged: probes, metrics and orders must work while the budget is used up.
const UNCHARGED_BYTES: usize = 64 * 1024;
/// The largest body, unless `limits.request_bytes` allows more.
const BODY_BYTES: usize = 2 * 1024 * 1024;
/// A connection is closed if its client takes no byte of an answer for this long.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);

/// What all connections serve.
pub(crate) struct Server {
    pub(crate) admin: Arc<Admin>,
    pub(crate) router: Router,
    /// The added routes, with their pages.
    pub(crate) mount: Option<(Router, Arc<dyn Mount>)>,
    pub(crate) security: Security,
    pub(crate) stop: Receiver<bool>,
}

/// The TLS and the roles of an address.
pub(crate) enum Security {
    /// The admin address: plain text, or TLS with a certificate of the members.
    Members,
    /// The own address of a mount: only TLS, if it has a certificate.
    Own(Option<Acceptor>),
}

/// Serves until told to stop, and then until the requests under way are answered.
pub(crate) async fn serve(listener: TcpListener, server: Server) {
    let server = Arc::new(server);
    let mut connections = JoinSet::new();
    let accept = async {
        loop {
            let Ok((socket, client)) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            // At `[::]`, the limits for each IPv6 network would count all IPv4 clients as one.
            let client = SocketAddr::new(client.ip().to_canonical(), client.port());
            while connections.try_join_next().is_some() {}

            let server = Arc::clone(&server);
            let slot = Arc::new(server.admin.connections.take(client.ip()).await);
            connections.spawn(async move {
                if let Some(Err(error)) = slot.unless_evicted(server.serve(socket, client, &slot)).await {
                    if tls::certificate_refusal(&error).is_some() {
                        Audit::new(Kind::Refusal, crate::ADMIN, &client)
                            .operation("TLS handshake")
                            .end(Outcome::Denied);
                    }
                    debug!(%client, %error, "connection to the admin address failed");
                }
            });
        }
    };

    tokio::select! {
        () = accept => {}
        () = wait_for_shutdown(server.stop.clone()) => {}
    }

    drop(listener);
    while connections.join_next().await.is_some() {}
}

impl Admin {
    /// The largest body that a client with this role may send to a route.
    #[must_use]
    pub fn body_bytes_max(&self, role: Role) -> usize {
        // A client that may give no order must not hold the memory that imports and loads wait for.
        if role < Role::Operator {
            return UNCHARGED_BYTES;
        }
        // In JSON, a binary value takes a third more.
        self.handle.get().map_or(0, |member| member.limits().request_bytes / 2 * 3).max(BODY_BYTES)
    }
}

impl Server {
    async fn serve(&self, socket: TcpStream, address: SocketAddr, slot: &Arc<Slot>) -> io::Result<()> {
        os::set_unread_timeout(&socket, UNREAD_TIMEOUT)?;
        let is_local = is_local(address.ip(), socket.local_addr()?.ip());
        let wire = tokio::select! {
            wire = timeout(self.admin.timeout, self.handshake(socket)) => wire??,
            () = wait_for_shutdown(self.stop.clone()) => return Ok(()),
        };

        let is_encrypted = matches!(wire, MaybeTls::Encrypted(_));
        // The handshake has checked the certificate. Only the acceptor for accounts takes a client without one.
        let certificate = match wire.peer() {
            Some(peer) => Some(peer.common_name.unwrap_or_default()),
            None if is_encrypted && self.admin.access.acceptor.is_none() => Some(String::new()),
            None => None,
        };
        let origin = &Origin { address, certificate, is_encrypted, is_local, has_logged_in: false.into() };

        let service = hyper::service::service_fn(|request: Request<Incoming>| async move {
            slot.touch();
            let response = self.answer(request, origin).await;
            Ok::<_, Infallible>(self.charged(response, slot).await)
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(self.admin.timeout).max_buf_size(BUFFER_BYTES);
        // An answer then waits in its own buffer, which is charged, and not in a copy.
        builder.writev(true);
        let mut connection = std::pin::pin!(builder.serve_connection(TokioIo::new(wire), service));

        tokio::select! {
            ended = connection.as_mut() => return ended.map_err(io::Error::other),
            () = wait_for_shutdown(self.stop.clone()) => connection.as_mut().graceful_shutdown(),
        }
        connection.await.map_err(io::Error::other)
    }

    /// Waits for the first byte, and for the TLS handshake if the client begins one.
    async fn handshake(&self, socket: TcpStream) -> io::Result<MaybeTls> {
        let Admin { access, encryption, .. } = &*self.admin;
        match (tls::begins_encrypted(&socket).await?, &self.security, &access.acceptor, encryption) {
            (true, Security::Members, None, Some(encryption)) => encryption.mutual.accept(socket).await,
            (true, Security::Members, Some(acceptor), _) | (_, Security::Own(Some(acceptor)), ..) => {
                Ok(MaybeTls::Encrypted(Box::new(acceptor.accept(socket).await?.into())))
            }
            _ => Ok(MaybeTls::Plain(socket)),
        }
    }

    /// Adds the caller to a request, and returns its role. A mount checks the logins of its own pages.
    async fn identify(&self, head: &mut Parts, origin: &Origin, is_mounted: bool) -> Result<Role, Response> {
        let Origin { address, is_encrypted, .. } = *origin;
        let caller = match self.security {
            Security::Members if is_mounted => self.admin.caller(origin, &head.headers),
            Security::Members => self.admin.authenticate(origin, &head.headers).await?,
            Security::Own(_) => {
                head.extensions.insert(OwnAddress);
                Caller { address, role: Role::Monitor, name: String::new(), account: None }
            }
        };
        let role = caller.role;
        head.extensions.insert(Connection { address, role, is_encrypted });
        head.extensions.insert(caller);
        head.extensions.insert(role);
        Ok(role)
    }

    /// Reads the whole body within the budget and the deadline, and calls the page.
    async fn answer(&self, request: Request<Incoming>, origin: &Origin) -> Response {
        let (mut head, mut body) = request.into_parts();
        let member = self.admin.handle.get();
        let mount = self.mount.as_ref().filter(|(_, mount)| mount.takes(&head));
        let role = match self.identify(&mut head, origin, mount.is_some()).await {
            Ok(role) => role,
            Err(refusal) => return refusal,
        };

        let limit = match mount {
            Some((_, mount)) => mount.body_limit(&head).max(UNCHARGED_BYTES),
            None => self.admin.body_bytes_max(role),
        };
        let announced = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
        let bytes = announced.map_or(limit, |bytes| bytes.min(limit));
        if bytes > UNCHARGED_BYTES && member.is_none() {
            return starting(&self.admin);
        }

        let read = async {
            let charge = match member {
                // The pieces, and their copy in one buffer.
                Some(member) if bytes > UNCHARGED_BYTES => Some(member.share().reserve(2 * bytes).await),
                _ => None,
            };
            (charge, Limited::new(&mut body, limit).collect().await.map(Collected::to_bytes))
        };
        let Ok((charge, read)) = timeout(self.admin.timeout, read).await else {
            let why =
                format!("request body not received within limits.first_byte_timeout = {:?}\n", self.admin.timeout);
            return (StatusCode::REQUEST_TIMEOUT, why).into_response();
        };
        let _charge = if read.is_ok() {
            charge
        } else {
            drop(charge);
            None
        };

        if read.is_err() && mount.is_some() && limit > UNCHARGED_BYTES {
            // A browser shows no answer if the connection closes during its upload.
            let discard = async { while let Some(Ok(_)) = body.frame().await {} };
            timeout(self.admin.timeout, discard).await.ok();
        }

        // The page refuses a body that is too large in its own words.
        let failed = |error: axum::BoxError| Body::from_stream(tokio_stream::once(Err::<Bytes, _>(error)));
        let mut router = mount.map_or(&self.router, |(pages, _)| pages).clone();
        let Ok(response) = router.call(Request::from_parts(head, read.map_or_else(failed, Body::from))).await;
        response
    }

    /// The answer, charged until its last byte is sent. A stream holds little, and each piece counts as a use of its connection.
    async fn charged(&self, response: Response, slot: &Arc<Slot>) -> Response {
        let Some(bytes) = response.body().size_hint().exact() else {
            let slot = Arc::clone(slot);
            let touch = move |frame| {
                slot.touch();
                frame
            };
            return response.map(|body| Body::new(body.map_frame(touch)));
        };
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        if bytes <= UNCHARGED_BYTES {
            return response;
        }
        let Some(member) = self.admin.handle.get() else { return response };
        let charge = match member.share().try_reserve(bytes) {
            Ok(charge) => charge,
            Err(reason) => return (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
        };
        let (head, body) = response.into_parts();
        match to_bytes(body, bytes).await {
            Ok(bytes) => Response::from_parts(head, Bytes::from_owner(Charged { bytes, _charge: charge }).into()),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
        }
    }
}

/// The bytes of an answer, with their charge.
struct Charged {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
