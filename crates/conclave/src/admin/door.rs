//! Who comes to the admin address: anybody in plain text, or encrypted whoever has a certificate of the members' authorities.
//! Where members must encrypt, only the latter gives orders and reads users' data. Knows no page.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::serve::{IncomingStream, Listener};
use node::Encryption;
use tls::Wire;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::debug;

/// Connections that are ready and not taken up yet.
const READY: usize = 16;
/// Whoever connects must begin to speak, and be through with a handshake, within this time.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long to wait after the system had no connection to give.
const PAUSE: Duration = Duration::from_millis(50);

/// The connections that come to the admin address.
pub(super) struct Door {
    ready: mpsc::Receiver<(Wire, SocketAddr)>,
    address: io::Result<SocketAddr>,
}

/// Whether whoever asks has shown a certificate of the members' authorities.
#[derive(Clone, Copy, Debug)]
pub(super) struct IsTrusted(bool);

impl Door {
    /// Opens it, for as long as this value lives. A slow handshake delays nobody else.
    pub(super) fn open(listener: TcpListener, encryption: Option<Encryption>) -> Door {
        let address = listener.local_addr();
        let (through, ready) = mpsc::channel(READY);
        tokio::spawn(async move {
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted,
                    () = through.closed() => return,
                };
                let Ok((socket, client)) = accepted else {
                    sleep(PAUSE).await;
                    continue;
                };
                let (through, encryption) = (through.clone(), encryption.clone());
                tokio::spawn(async move {
                    match timeout(PATIENCE, take(socket, encryption.as_ref())).await {
                        // The member may have stopped meanwhile; so does the connection then.
                        Ok(Ok(wire)) => drop(through.send((wire, client)).await),
                        Ok(Err(error)) => debug!(%client, %error, "TLS handshake failed"),
                        Err(_) => debug!(%client, "handshake timed out after {PATIENCE:?}"),
                    }
                });
            }
        });
        Door { ready, address }
    }
}

async fn take(socket: TcpStream, encryption: Option<&Encryption>) -> io::Result<Wire> {
    match encryption {
        Some(encryption) if tls::begins_encrypted(&socket).await? => encryption.mutual.accept(socket).await,
        _ => Ok(Wire::Plain(socket)),
    }
}

impl Listener for Door {
    type Io = Wire;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Wire, SocketAddr) {
        match self.ready.recv().await {
            Some(connection) => connection,
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.address.as_ref().copied().map_err(|error| error.kind().into())
    }
}

impl Connected<IncomingStream<'_, Door>> for IsTrusted {
    fn connect_info(stream: IncomingStream<'_, Door>) -> IsTrusted {
        IsTrusted(matches!(stream.io(), Wire::Encrypted(_)))
    }
}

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
