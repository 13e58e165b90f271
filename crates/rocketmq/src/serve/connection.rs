//! One connection: frames in, answers out. Answers from the state leave at once; those that wait for the leader overtake nothing and
//! delay nothing. Knows no request by its code.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use server::{Connection, is_stopping, told_to_stop};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::info;

use super::Front;
use super::presence::{self, Sign};
use super::requests::{Reply, reply};
use crate::answer::Answer;
use crate::wire::{Frame, FrameError, put_answer};

/// The most requests of one connection that wait for the leader. Further ones wait in the client.
const WAITING_MAX: usize = 64;
/// Room for what comes next.
const READ_BYTES: usize = 8 << 10;
/// Answers are written once they have this size, and at the end of each read.
const WRITE_BYTES: usize = 256 << 10;
/// Buffers above this size are given back once they are empty.
const KEPT_BYTES: usize = 64 << 10;

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error(transparent)]
    Garbage(#[from] FrameError),
    #[error(transparent)]
    Lost(#[from] io::Error),
}

/// Serves a connection to its end. If it was a broker's last one, finds out whether the broker is dead.
pub(super) async fn serve(front: Arc<Front>, connection: Connection) {
    let client = connection.client;
    if !server::has_state_for(client, &front.member, &front.stopping).await {
        return;
    }
    let mut served = Served { front: &front, connection, sign: None, output: BytesMut::new(), waiting: JoinSet::new() };
    if let Err(End::Garbage(error)) = served.run().await {
        front.counters.garbage.fetch_add(1, Ordering::Relaxed);
        info!(%client, "connection closed: {error}");
    }
    let sign = served.sign.take();
    // The port closes, and the place is free, before the broker is looked for.
    drop(served);
    let mut examinations = JoinSet::new();
    for address in sign.filter(|_| !is_stopping(&front.stopping)).map(Sign::end).unwrap_or_default() {
        let front = Arc::clone(&front);
        examinations.spawn(async move { presence::examine(&front, &address).await });
    }
    examinations.join_all().await;
}

struct Served<'a> {
    front: &'a Arc<Front>,
    connection: Connection,
    /// The broker on the other side, if it is one.
    sign: Option<Sign>,
    output: BytesMut,
    waiting: JoinSet<Option<(i32, Answer)>>,
}

impl Served<'_> {
    async fn run(&mut self) -> Result<(), End> {
        let mut input = BytesMut::new();
        let idle = self.front.settings.idle_timeout;
        let mut deadline = Instant::now() + idle;
        loop {
            while self.waiting.len() < WAITING_MAX {
                let Some(frame) = Frame::take(&mut input, self.front.settings.frame_bytes)? else { break };
                self.take(&frame);
                if self.output.len() >= WRITE_BYTES {
                    self.write().await?;
                }
            }
            self.write().await?;
            if input.is_empty() && input.capacity() > KEPT_BYTES {
                input = BytesMut::new();
            }
            input.reserve(READ_BYTES);
            tokio::select! {
                read = self.connection.read_buf(&mut input), if self.waiting.len() < WAITING_MAX => {
                    if read? == 0 {
                        return Ok(());
                    }
                    deadline = Instant::now() + idle;
                }
                Some(answered) = self.waiting.join_next() => {
                    if let Ok(Some((opaque, answer))) = answered {
                        put_answer(&mut self.output, opaque, &answer);
                    }
                }
                () = sleep_until(deadline) => return Ok(()),
                () = told_to_stop(self.front.stopping.clone()) => return self.finish().await,
            }
        }
    }

    fn take(&mut self, frame: &Frame) {
        if frame.is_answer() {
            return;
        }
        let (opaque, is_answered) = (frame.opaque, frame.wants_answer());
        match reply(self.front, frame, &mut self.sign) {
            Reply::Now(answer) if is_answered => put_answer(&mut self.output, opaque, &answer),
            Reply::Now(_) => {}
            Reply::Later(answer) => {
                self.waiting.spawn(async move {
                    let answer = answer.await;
                    is_answered.then_some((opaque, answer))
                });
            }
        }
    }

    /// Sends what is there. A client that does not read is given up after the idle timeout.
    async fn write(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }
        timeout(self.front.settings.idle_timeout, self.connection.write_all(&self.output)).await??;
        self.output.clear();
        if self.output.capacity() > KEPT_BYTES {
            self.output = BytesMut::new();
        }
        Ok(())
    }

    /// The member stops: requests under way are answered.
    async fn finish(&mut self) -> Result<(), End> {
        while let Some(answered) = self.waiting.join_next().await {
            if let Ok(Some((opaque, answer))) = answered {
                put_answer(&mut self.output, opaque, &answer);
            }
        }
        self.write().await?;
        Ok(())
    }
}
