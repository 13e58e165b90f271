//! A reader or writer whose bytes count for a client's connection. They fail once an operator has ended it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use node::Meter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// For a protocol that takes the wire out of its [`Connection`](crate::Connection). The connection itself counts without this.
#[derive(Debug)]
pub struct Metered<'a, T> {
    /// The wire, or one half of it.
    pub wire: T,
    /// The counters of the connection.
    pub meter: &'a Meter,
}

impl<T: Unpin> Metered<'_, T> {
    /// Polls the wire, unless the connection is ended.
    fn poll<R>(
        &mut self,
        context: &mut Context<'_>,
        is_writer: bool,
        poll: impl FnOnce(Pin<&mut T>, &mut Context<'_>) -> Poll<io::Result<R>>,
    ) -> Poll<io::Result<R>> {
        if !self.meter.is_ended() {
            let polled = poll(Pin::new(&mut self.wire), context);
            if polled.is_ready() {
                return polled;
            }
            self.meter.wake_at_end(is_writer, context.waker());
            if !self.meter.is_ended() {
                return Poll::Pending;
            }
        }
        Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, "connection ended by an operator")))
    }

    fn count_sent(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = written {
            self.meter.count_sent(bytes);
        }
        written
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Metered<'_, T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = self.poll(context, false, |wire, context| wire.poll_read(context, buffer));
        if read.is_ready() {
            self.meter.count_received(buffer.filled().len() - before);
        }
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Metered<'_, T> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = self.poll(context, true, |wire, context| wire.poll_write(context, bytes));
        self.count_sent(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = self.poll(context, true, |wire, context| wire.poll_write_vectored(context, slices));
        self.count_sent(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.wire.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, true, T::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, true, T::poll_shutdown)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn ending_a_connection_wakes_its_waiting_reader_and_writer() {
        let meter = Meter::new(1, ([127, 0, 0, 1], 1).into());
        let (wire, _client) = tokio::io::duplex(1);
        let (reader, writer) = tokio::io::split(wire);
        let first = meter.clone();
        let second = meter.clone();
        let read = tokio::spawn(async move { Metered { wire: reader, meter: &first }.read_u8().await.map(drop) });
        let write = tokio::spawn(async move { Metered { wire: writer, meter: &second }.write_all(b"ab").await });
        // The runtime has one thread, and runs the tasks in their order. So both wait when the first byte is counted.
        while meter.counts().sent_bytes == 0 {
            tokio::task::yield_now().await;
        }
        meter.end();
        for task in [read, write] {
            assert_eq!(task.await.unwrap().unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        }
    }
}
