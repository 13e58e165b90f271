//! Send queue of one *lane* (the control or the bulk connection to a peer), and its writes to the socket.
//!
//! The sender writes to the socket itself, because waking a task takes longer than the write. The lane's task writes
//! only the bytes that the socket does not take at once.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Buf, Bytes};
use tls::Encryptor;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;

use member::wire::ping_frame;

/// Maximum buffers of one vectored write.
const SLICES: usize = 64;

/// The send queue of one lane.
///
/// Invariants:
/// - Bytes leave in the order of `push`, because each writer holds the lock.
/// - A frame is sent on one connection, or is lost with it.
/// - A closed outbox has no socket, even if the lane's task has not noticed yet.
#[derive(Default)]
pub(super) struct Outbox {
    queue: Mutex<Queue>,
    /// Wakes the lane's task after a partial or failed write.
    left_over: Notify,
}

#[derive(Default)]
struct Queue {
    parts: VecDeque<Bytes>,
    bytes: usize,
    /// Whether `push` accepts messages.
    open: bool,
    /// `None` while the outbox is closed.
    stream: Option<Arc<TcpStream>>,
    /// `None` without TLS.
    encryptor: Option<Encryptor>,
    /// The socket is full, and the lane's task has taken over the writing.
    stalled: bool,
}

impl Outbox {
    /// Encodes and queues messages, if the outbox is open. Returns whether the queue now exceeds `limit` bytes.
    pub(super) fn push(&self, frames: impl FnOnce() -> Vec<Bytes>, limit: usize) -> bool {
        let mut queue = self.lock();
        if !queue.open {
            return false;
        }
        for part in frames() {
            queue.push(part);
        }
        queue.bytes > limit
    }

    /// Whether the outbox is open and holds fewer than `limit` bytes.
    pub(super) fn has_room(&self, limit: usize) -> bool {
        let queue = self.lock();
        queue.open && queue.bytes < limit
    }

    /// Writes as much of the queue as the socket accepts without blocking.
    pub(super) fn flush(&self) {
        let mut queue = self.lock();
        if queue.stalled || queue.parts.is_empty() {
            return;
        }
        if !matches!(queue.write(), Ok(true)) {
            // The task repeats the write, and so sees an error itself.
            queue.stalled = true;
            self.left_over.notify_one();
        }
    }

    /// Accepts messages from now on.
    pub(super) fn open(&self) {
        self.lock().open = true;
    }

    /// Sets the socket of a new connection, with its TLS state if it has one.
    pub(super) fn attach(&self, stream: &Arc<TcpStream>, encryptor: Option<Encryptor>) {
        let mut queue = self.lock();
        queue.stream = Some(stream.clone());
        queue.encryptor = encryptor;
    }

    /// Drops the queue and the socket, and accepts no more messages.
    pub(super) fn close(&self) {
        *self.lock() = Queue::default();
    }

    /// The lane's task: finishes partial writes, and sends a ping after each `ping_every` without a partial write.
    ///
    /// # Errors
    /// The connection has ended, or the outbox is closed. The task never returns otherwise.
    pub(super) async fn serve(&self, stream: &Arc<TcpStream>, ping_every: Duration) -> io::Result<Infallible> {
        loop {
            let left_over = self.left_over.notified();
            if self.resume_writing(stream)? {
                if timeout(ping_every, left_over).await.is_err() {
                    self.attached_to(stream)?.push(Bytes::copy_from_slice(&ping_frame()));
                }
            } else {
                stream.writable().await?;
            }
        }
    }

    fn resume_writing(&self, stream: &Arc<TcpStream>) -> io::Result<bool> {
        let mut queue = self.attached_to(stream)?;
        let done = queue.write()?;
        queue.stalled = !done;
        Ok(done)
    }

    /// Locks the queue if `stream` is still its socket. Another thread may have closed the outbox since the task last
    /// ran.
    fn attached_to(&self, stream: &Arc<TcpStream>) -> io::Result<MutexGuard<'_, Queue>> {
        let queue = self.lock();
        match &queue.stream {
            Some(attached) if Arc::ptr_eq(attached, stream) => Ok(queue),
            _ => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no holder of an outbox panics")
    }
}

impl Queue {
    fn push(&mut self, part: Bytes) {
        self.bytes += part.len();
        self.parts.push_back(part);
    }

    /// Writes as much as the socket accepts. Returns whether everything is written.
    fn write(&mut self) -> io::Result<bool> {
        let Some(stream) = self.stream.clone() else { return Err(io::ErrorKind::NotConnected.into()) };
        loop {
            if let Some(encryptor) = &mut self.encryptor
                && !encryptor.send(&stream)?
            {
                return Ok(false);
            }
            if self.parts.is_empty() {
                return Ok(true);
            }

            let mut slices = [io::IoSlice::new(&[]); SLICES];
            let count = slices.iter_mut().zip(&self.parts).map(|(slice, part)| *slice = io::IoSlice::new(part)).count();
            let written = match &mut self.encryptor {
                Some(encryptor) => encryptor.encrypt(&slices[..count]),
                None => stream.try_write_vectored(&slices[..count]),
            };
            match written {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => self.advance(written),
                Err(full) if full.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(problem) => return Err(problem),
            }
        }
    }

    fn advance(&mut self, mut count: usize) {
        self.bytes -= count;
        while let Some(front) = self.parts.front_mut() {
            if count < front.len() {
                front.advance(count);
                return;
            }
            count -= front.len();
            self.parts.pop_front();
        }
        assert!(count == 0, "advanced past the end");
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

    const LIMIT: usize = 1 << 30;

    async fn connected() -> (Arc<TcpStream>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
        (Arc::new(near.unwrap()), far.unwrap().0)
    }

    fn part(number: usize) -> Vec<Bytes> {
        let bytes = u32::try_from(number).unwrap().to_be_bytes();
        vec![Bytes::copy_from_slice(&bytes), Bytes::from(vec![7; number % 5000])]
    }

    #[tokio::test]
    async fn more_than_the_socket_takes_arrives_whole_and_in_order() {
        let (near, mut far) = connected().await;
        let outbox = Arc::new(Outbox::default());
        assert!(!outbox.push(|| unreachable!("a closed outbox encodes no message"), LIMIT));
        let serving = tokio::spawn({
            let outbox = outbox.clone();
            outbox.attach(&near, None);
            async move { outbox.serve(&near, Duration::from_secs(60)).await }
        });
        outbox.open();
        let count = 6000;
        for number in 0..count {
            outbox.push(|| part(number), LIMIT);
            if number % 3 == 0 {
                outbox.flush();
            }
        }
        outbox.flush();
        for number in 0..count {
            let expected = part(number).concat();
            let mut received = vec![0; expected.len()];
            far.read_exact(&mut received).await.unwrap();
            assert!(received == expected, "message {number}");
        }
        drop(far);
        outbox.push(|| vec![Bytes::from(vec![1; 1 << 20])], LIMIT);
        // The end of the connection is noticed by a write, sooner or later.
        while !serving.is_finished() {
            outbox.flush();
            tokio::task::yield_now().await;
            outbox.push(|| part(1), LIMIT);
        }
        assert!(serving.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn an_exceeded_limit_is_reported_and_a_closed_outbox_is_empty() {
        let outbox = Outbox::default();
        outbox.open();
        assert!(!outbox.push(|| vec![Bytes::from_static(b"1234")], 4));
        assert!(outbox.push(|| vec![Bytes::from_static(b"5")], 4));
        outbox.close();
        outbox.open();
        assert!(!outbox.push(|| vec![Bytes::from_static(b"1234")], 4));
    }
    /// The runtime has its own thread, so that a task that never yields fails this test and does not hang it.
    #[test]
    fn closing_an_outbox_ends_its_waiting_task() {
        let (sender, ended) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let (near, _far) = connected().await;
                let outbox = Outbox::default();
                outbox.attach(&near, None);
                outbox.open();
                let ping_every = Duration::from_millis(1);
                let closing = async {
                    tokio::time::sleep(ping_every * 3).await;
                    outbox.close();
                };
                sender
                    .send(tokio::join!(outbox.serve(&near, ping_every), closing).0.map_err(|end| end.kind()))
                    .unwrap();
            });
        });
        let Err(end) = ended.recv_timeout(Duration::from_secs(20)).expect("the task ends");
        assert_eq!(end, io::ErrorKind::NotConnected);
    }
}
