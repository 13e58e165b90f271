//! The first bytes of a connection: a word for people, or the request for a session.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use frontend::view::Problem;
use node::{Failure, Handle, Mailbox, Meter, Operation, StreamId};
use state::LeaseId;
use tokio::io::{AsyncRead, AsyncReadExt};
use tracing::{debug, info, warn};

use super::shared::Shared;
use super::words;
use crate::command::{AttachedSession, Command, CommandReply, SessionBinding};
use crate::error::Code;
use crate::labels::NEWER_CLIENTS;
use crate::prepare::PROTOCOL;
use crate::tables;
use crate::wire::{ConnectRequest, ConnectResponse, Frames, Reader, write_connect};

/// The most that is read for a first request. Clients send about 50 bytes.
const FIRST_REQUEST_BYTES_MAX: usize = 64 * 1024;

/// The part of the member's memory that allows one session. Sessions pass the quota and outlast their connections.
pub(crate) const MEMORY_BYTES_PER_SESSION: u64 = 8 * 1024;

/// How long `status` reports a refused client. Clients try again within seconds.
const PROBLEM_DURATION: Duration = Duration::from_secs(60);

/// The last client that was refused because it has seen a newer zxid than the cluster has.
#[derive(Default)]
pub(crate) struct NewerClients(Mutex<Option<(Instant, IpAddr)>>);

impl NewerClients {
    fn note(&self, now: Instant, client: IpAddr) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((now, client));
    }

    pub(crate) fn problem(&self, now: Instant) -> Problem {
        let mut problem = NEWER_CLIENTS.warning().local();
        if let Some((at, client)) = *self.0.lock().unwrap_or_else(PoisonError::into_inner)
            && now < at + PROBLEM_DURATION
        {
            problem.add(|| client.to_string());
        }
        problem
    }
}

/// What a connection turns out to be.
pub(super) enum FirstRequest {
    /// Somebody asks for a report and nothing else; with what may follow the word.
    Word([u8; 4], u64),
    /// A client.
    Connect(Bytes),
    /// Nothing that can be served.
    Nothing,
}

/// Reads until it is clear what the connection is.
pub(super) async fn read_first_request(reader: &mut (impl AsyncRead + Unpin), frames: &mut Frames) -> FirstRequest {
    loop {
        if let Some(word) = frames.word().filter(|word| words::is_word(*word)) {
            let argument = frames.buffer.get(4..12).and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes);
            if word != words::SET_MASK || argument.is_some() {
                return FirstRequest::Word(word, argument.unwrap_or(0));
            }
        } else {
            match frames.next() {
                Ok(Some(frame)) => return FirstRequest::Connect(frame),
                Ok(None) if frames.buffer.len() < FIRST_REQUEST_BYTES_MAX => {}
                Ok(None) => {
                    warn!("invalid first request: more than {FIRST_REQUEST_BYTES_MAX} bytes");
                    return FirstRequest::Nothing;
                }
                Err(error) => {
                    warn!(%error, "invalid first request");
                    return FirstRequest::Nothing;
                }
            }
        }

        match reader.read_buf(&mut frames.buffer).await {
            Ok(0) | Err(_) => return FirstRequest::Nothing,
            Ok(_) => {}
        }
    }
}

/// An ordered stream of requests, given back when it is dropped.
pub(super) struct Stream {
    /// The connection's own handle, with its share of the memory.
    pub(super) handle: Handle,
    pub(super) id: StreamId,
}

impl Stream {
    fn new(shared: &Shared, meter: &Arc<Meter>) -> Stream {
        Stream { handle: shared.handle.client(PROTOCOL, meter), id: shared.handle.stream() }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.handle.forget(self.id);
    }
}

/// A connection that got hold of a session.
pub(super) struct Established {
    pub(super) attached: AttachedSession,
    pub(super) stream: Stream,
    /// The newest transaction the client can have heard of.
    pub(super) zxid: i64,
    /// Whether the session is known here only, and only reads.
    pub(super) is_read_only: bool,
}

/// Asks for the session that a client wants, and appends the answer to `out`. `None`: the connection is over, once
/// the answer, if there is one, is written.
pub(super) async fn establish(
    shared: &Arc<Shared>,
    meter: &Arc<Meter>,
    frame: &[u8],
    out: &mut BytesMut,
) -> Option<Established> {
    let request = match ConnectRequest::read(&mut Reader::new(frame)) {
        Ok(request) => request,
        Err(error) => {
            info!(%error, "malformed first request");
            return None;
        }
    };

    if shared.is_read_only() {
        return establish_read_only(shared, meter, &request, out);
    }
    if is_from_other_history(shared, request.last_zxid_seen).await? {
        // A cluster that was emptied by mistake must not give out locks that other clients still hold.
        if !shared.options.expire_newer_sessions {
            let zxid = request.last_zxid_seen;
            let newest = shared.handle.view().revision();
            info!(
                "client refused: its last zxid {zxid:#x} is newer than {newest:#x}. After a migration, restart the client"
            );
            shared.newer_clients.note(Instant::now(), meter.address.ip());
            return None;
        }
        if request.session != 0 {
            write_connect(out, &ConnectResponse::default(), request.read_only.is_some());
            return None;
        }
    }
    if request.session == 0 && !has_room_for_session(shared, meter) {
        return None;
    }

    let stream = Stream::new(shared, meter);
    match ask(shared, &stream, meter.address, &request).await {
        Ok(decision) if decision.code == Code::Ok.number() => {
            let attached =
                AttachedSession::decode(&decision.body).expect("the leader answers with what it was asked for");
            if request.session == 0 {
                shared.initialize_config_node().await;
            } else {
                shared.counters.resumed.fetch_add(1, Ordering::Relaxed);
            }

            let password = attached.password;
            let timeout_milliseconds = attached.timeout_milliseconds.cast_signed();
            let session = attached.binding.session.0;
            let response = ConnectResponse { timeout_milliseconds, session, password, read_only: false };
            write_connect(out, &response, request.read_only.is_some());
            Some(Established { attached, stream, zxid: decision.zxid, is_read_only: false })
        }
        Ok(_) => {
            debug!(session = format_args!("{:#x}", request.session), "unknown or expired session");
            write_connect(out, &ConnectResponse::default(), request.read_only.is_some());
            None
        }
        Err(failure) => {
            info!(%failure, "cannot open the session");
            None
        }
    }
}

fn has_room_for_session(shared: &Shared, meter: &Meter) -> bool {
    let Some(memory_bytes) = shared.handle.limits().memory_bytes else { return true };
    let most = memory_bytes / MEMORY_BYTES_PER_SESSION;
    // Each has a second row for its owner.
    let view = shared.handle.view();
    let sessions = (view.len(tables::SESSIONS) - tables::logins::rows(&view.state)) as u64 / 2;
    if sessions >= most && shared.refused_sessions.allows(Instant::now()) {
        warn!("session refused: the member's memory allows {most} sessions. Close unused ones, or add memory");
    }
    if sessions >= most {
        meter.note_limit("limits.memory_bytes");
    }
    sessions < most
}

/// Without a leader: a session that only this member knows, for a client that allows it. A session that the ensemble
/// knows is not served, since nobody here could keep it alive.
fn establish_read_only(
    shared: &Arc<Shared>,
    meter: &Arc<Meter>,
    request: &ConnectRequest,
    out: &mut BytesMut,
) -> Option<Established> {
    let view = shared.handle.view();
    let zxid = tables::zxid(view.revision());
    if request.read_only != Some(true) {
        info!("client refused: no leader, and the client does not accept a read-only server");
        return None;
    }
    if request.last_zxid_seen > zxid {
        info!("client refused: its last zxid {:#x} is newer than {zxid:#x}", request.last_zxid_seen);
        return None;
    }

    let session = LeaseId(request.session);
    if tables::Tree(&view.state).session(session).is_some() {
        info!(%session, "session refused: no leader keeps it alive");
        return None;
    }
    if request.session != 0 {
        write_connect(out, &ConnectResponse { read_only: true, ..ConnectResponse::default() }, true);
        return None;
    }

    let binding = SessionBinding { session: shared.random_session_id(), revision: view.revision() };
    let timeout_milliseconds = shared.options.negotiate(request.timeout_milliseconds);
    let attached = AttachedSession { binding, timeout_milliseconds, password: shared.random_password() };

    let response = ConnectResponse {
        timeout_milliseconds: timeout_milliseconds.cast_signed(),
        session: binding.session.0,
        password: attached.password,
        read_only: true,
    };
    write_connect(out, &response, true);
    let stream = Stream::new(shared, meter);
    Some(Established { attached, stream, zxid, is_read_only: true })
}

async fn ask(
    shared: &Shared,
    stream: &Stream,
    peer: SocketAddr,
    connect: &ConnectRequest,
) -> Result<CommandReply, Failure> {
    let timeout_milliseconds = shared.options.negotiate(connect.timeout_milliseconds);
    let client = Some(peer);
    let request = match (connect.session, connect.password) {
        (0, _) => Command::Open { timeout_milliseconds, password: shared.random_password(), client },
        (session, Some(password)) => {
            Command::Resume { session: LeaseId(session), timeout_milliseconds, password, client }
        }
        // A password of the wrong length is not worth asking the leader.
        (_, None) => return Ok(CommandReply::refused(Code::SessionExpired, 0)),
    };
    let reply = stream.handle.submit(PROTOCOL, stream.id, request.encode()).named(Operation::new("Connect")).await?;
    Ok(CommandReply::decode(&reply.bytes).expect("the leader answers with a decision"))
}

/// Whether the client has seen a newer zxid than the whole cluster has. A member that is only behind catches up, where the real
/// server refuses at once. `None`: the leader cannot be asked.
async fn is_from_other_history(shared: &Shared, zxid: i64) -> Option<bool> {
    let is_behind = |revision: u64| i64::try_from(revision).is_ok_and(|revision| revision < zxid);
    if !is_behind(shared.handle.view().revision()) {
        return Some(false);
    }
    match shared.handle.barrier().await {
        Ok(view) => Some(is_behind(view.revision())),
        Err(failure) => {
            info!(%failure, "client refused: this member cannot check its last zxid {zxid:#x}");
            None
        }
    }
}

/// Whether the session is still held by this connection; watches for the end of that.
pub(super) fn watch_binding(shared: &Shared, mailbox: &Mailbox, attached: &AttachedSession, token: u64) -> bool {
    let key = tables::session_key(attached.binding.session);
    let interest = node::Interest::Exact(Bytes::copy_from_slice(&key));
    mailbox.watch(tables::SESSIONS, interest, token);
    let view = shared.handle.view();
    let present = tables::Tree(&view.state).session(attached.binding.session);
    present.is_some_and(|(_, revision)| revision == attached.binding.revision)
}
