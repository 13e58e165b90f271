//! One connection: frames in, answers out. Small answers from the state leave at once; those that wait overtake nothing and delay
//! nothing.
//!
//! Beyond two small buffers, all that a connection holds is charged to its share: large frames, requests that wait, large answers, and
//! answers that the client does not read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use frontend::ports::framed::READ_BYTES;
use frontend::{Closed, Connection, FramedConnection, wait_for_shutdown};
use node::Charge;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};
use tracing::info;

use super::client::{Client, INLINE_BYTES, Reply, WAITING_BYTES, blocking};
use super::liveness::ConnectedBrokers;
use super::requests::reply;
use super::{PROTOCOL_NAME, Shared};
use crate::error::code;
use crate::wire::{Frame, FrameError, Lengths, Response, put_head};

/// The most requests of one connection that wait. Further ones wait in the client.
const WAITING_MAX: usize = 64;
/// Answers are written once they have this size, and at the end of each read. A larger body is not copied.
const WRITE_BYTES: usize = 16 << 10;
/// A buffer above this size is given back once it is empty.
const KEPT_BYTES: usize = 32 << 10;
/// The highest `rocketmq.max_request_bytes`. A larger length is the start of another protocol, such as TLS or HTTP.
const PLAUSIBLE_BYTES: u32 = 64 << 20;
/// How often the leases of a connection are renewed while the member does not read it. The shortest lease has a second.
const TOUCH_PAUSE: Duration = Duration::from_millis(200);
/// A client keeps its name server until the connection closes. A member without a leader may have old routes, so it closes the
/// connection this long after a request. Clients ask every 30 seconds.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error(transparent)]
    Garbage(#[from] FrameError),
    #[error(transparent)]
    Closed(#[from] Closed),
    #[error("a request failed: {0}")]
    Panicked(#[from] JoinError),
}

/// The answer to a request that waited, with the request's number. A one-way request has none.
type Answered = Option<(i32, Response, Charge)>;

/// Serves a connection to its end.
pub(super) async fn serve(shared: Arc<Shared>, connection: Connection) {
    let address = connection.client;
    if !frontend::wait_until_caught_up(address, &shared.member, &shared.stopping).await {
        return;
    }

    let client = Client::new(Arc::clone(&shared), &connection.meter);
    let mut state = ConnectionState {
        framed: FramedConnection::new(
            connection,
            client.member.share().clone(),
            PROTOCOL_NAME,
            shared.settings.receive_timeout,
        ),
        client,
        brokers: ConnectedBrokers::default(),
        output: BytesMut::new(),
        waiting: JoinSet::new(),
    };

    match state.run().await {
        Ok(()) | Err(End::Closed(Closed::Lost(_))) => {}
        Err(end) => {
            if matches!(end, End::Garbage(FrameError::TooLong { bytes, .. }) if bytes <= PLAUSIBLE_BYTES) {
                state.client.member.note_limit("rocketmq.max_request_bytes");
            }
            shared.counters.garbage.fetch_add(u64::from(matches!(end, End::Garbage(_))), Ordering::Relaxed);
            info!(client = %address, "connection closed: {end}");
        }
    }
}

/// One connection with its unanswered requests and unsent answers.
struct ConnectionState {
    client: Arc<Client>,
    framed: FramedConnection,
    /// It is dropped after the connection, so the socket and the permit are free before a probe begins.
    brokers: ConnectedBrokers,
    output: BytesMut,
    waiting: JoinSet<Result<Answered, JoinError>>,
}

impl ConnectionState {
    async fn run(&mut self) -> Result<(), End> {
        let client = Arc::clone(&self.client);
        let settings = &client.shared.settings;
        let mut idle_at = Instant::now() + settings.idle_timeout;
        let mut leave_at = None;

        loop {
            while self.waiting.len() < WAITING_MAX && self.take_frame().await? {}
            self.write(Bytes::new(), false).await?;

            let reads = self.waiting.len() < WAITING_MAX;
            let mut wake_at = idle_at;
            if !reads || self.framed.is_waiting() {
                client.touch_all();
                wake_at = idle_at.min(Instant::now() + TOUCH_PAUSE);
            }

            tokio::select! {
                read = self.framed.read(), if reads => {
                    read?;
                    idle_at = Instant::now() + settings.idle_timeout;
                    leave_at = self.should_move().then(|| leave_at.unwrap_or(Instant::now() + LEADERLESS_TIMEOUT));
                }
                () = sleep_until(leave_at.unwrap_or(wake_at)), if leave_at.is_some() => {
                    if self.should_move() {
                        break;
                    }
                    leave_at = None;
                }
                Some(answered) = self.waiting.join_next() => self.put_answered(answered??).await?,
                () = sleep_until(wake_at) => if wake_at == idle_at { return Ok(()) },
                () = wait_for_shutdown(client.shared.stopping.clone()) => break,
            }
        }

        self.framed.discard_input();
        self.finish().await
    }

    /// Brokers stay: they are connected to all members.
    fn should_move(&self) -> bool {
        self.brokers.is_empty() && !self.client.member.status().can_read
    }

    /// Takes the next frame, and says whether it was there as a whole.
    async fn take_frame(&mut self) -> Result<bool, End> {
        let limit = self.client.shared.settings.listener.max_request_bytes;
        let Some(Lengths { frame, header }) = Lengths::of(self.framed.input(), limit)? else { return Ok(false) };
        if frame > READ_BYTES {
            // A body is copied once, with quotes around its keys. A field is copied into a command, and that is encoded.
            self.framed.expect_large(Some(4 + frame), 3 * frame + 2 * header);
        }
        let Some((mut bytes, charge)) = self.framed.take(4 + frame) else { return Ok(false) };
        bytes.advance(4);
        self.take(bytes, header, charge).await.map(|()| true)
    }

    async fn take(&mut self, bytes: Bytes, header_bytes: usize, charge: Option<Charge>) -> Result<(), End> {
        let length = bytes.len();
        let mut frame =
            if header_bytes > INLINE_BYTES { blocking(|| Frame::decode(bytes)).await? } else { Frame::decode(bytes)? };
        if frame.is_answer() {
            return Ok(());
        }

        if charge.is_none() && !frame.body.is_empty() {
            // A request that waits must not keep the buffer of the connection.
            frame.body = Bytes::copy_from_slice(&frame.body);
        }

        self.framed.connection.meter.count_requests(1);
        let opaque = frame.opaque;
        let is_answered = frame.wants_answer();
        let answer = match reply(&self.client, frame, &mut self.brokers) {
            Reply::Now(answer) => answer,
            later => {
                let share = self.client.member.share();
                match charge.map_or_else(|| share.try_reserve(WAITING_BYTES.max(2 * length)), Ok) {
                    Ok(request) => {
                        let client = Arc::clone(&self.client);
                        let answered = async move {
                            let (answer, charge) = later.answer(request).await;
                            client.note_answer(&answer);
                            (opaque, answer, charge)
                        };
                        if is_answered {
                            self.waiting.spawn(async { Ok(Some(answered.await)) });
                        } else {
                            // The client of a one-way request may close at once, so its task outlives the connection.
                            let task = tokio::spawn(async { drop(answered.await) });
                            self.waiting.spawn(async { task.await.map(|()| None) });
                        }
                        return Ok(());
                    }
                    Err(_) => self.client.out_of_memory(),
                }
            }
        };

        self.client.note_answer(&answer);
        if is_answered { self.put(opaque, answer, false).await } else { Ok(()) }
    }

    async fn put_answered(&mut self, answered: Answered) -> Result<(), End> {
        let Some((opaque, answer, _charge)) = answered else { return Ok(()) };
        self.put(opaque, answer, true).await
    }

    async fn put(&mut self, opaque: i32, answer: Response, is_charged: bool) -> Result<(), End> {
        if ![code::SUCCESS, code::TOPIC_NOT_EXIST, code::QUERY_NOT_FOUND].contains(&answer.code) {
            self.framed.connection.meter.count_refusal();
        }
        put_head(&mut self.output, opaque, &answer);
        if self.output.len() + answer.body.len() >= WRITE_BYTES {
            return self.write(answer.body, is_charged).await;
        }
        self.output.extend_from_slice(&answer.body);
        Ok(())
    }

    /// Sends what is there, and then `body`. Bytes that the system does not take at once are charged, unless they are already.
    async fn write(&mut self, body: Bytes, is_charged: bool) -> Result<(), End> {
        if self.output.is_empty() {
            return Ok(());
        }
        let bytes = Buf::chain(&self.output[..], body);
        let uncharged = if is_charged { 0 } else { bytes.remaining() };
        self.framed.send(bytes, |_| self.client.charge_unread(uncharged)).await?;
        self.output.clear();
        if self.output.capacity() > KEPT_BYTES {
            self.output = BytesMut::new();
        }
        // A client that sends many requests at once lets other connections run.
        tokio::task::consume_budget().await;
        Ok(())
    }

    /// The member stops: requests under way are answered.
    async fn finish(&mut self) -> Result<(), End> {
        while let Some(answered) = self.waiting.join_next().await {
            self.put_answered(answered??).await?;
        }
        self.write(Bytes::new(), false).await
    }
}
