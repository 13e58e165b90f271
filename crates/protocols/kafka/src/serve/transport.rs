//! Frames behind their lengths, within the limits of size, memory and time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BufMut as _, Bytes};
use frontend::Connection;
use kafka_protocol::messages::ApiKey;
use node::Share;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;
use tracing::{info, warn};

use super::memory::RequestMemory;

/// Kafka's own limit. A larger length is the start of another protocol, such as TLS or HTTP, and no reason to raise a key.
const PLAUSIBLE_BYTES: usize = 100 << 20;

/// A limit on the size of requests: its name for the log, and its bytes.
pub(super) type Limit = (&'static str, usize);

/// A request that is not decoded yet.
pub(super) struct Received {
    pub(super) key: Option<ApiKey>,
    pub(super) bytes: Bytes,
    pub(super) held: RequestMemory,
}

/// One connection.
pub(super) struct Transport {
    socket: BufReader<Connection>,
    pub(super) client: SocketAddr,
    share: Share,
    /// `kafka.receive_timeout`
    time_limit: Duration,
}

impl Transport {
    pub(super) fn new(connection: Connection, share: Share, time_limit: Duration) -> Transport {
        Transport { client: connection.client, socket: BufReader::new(connection), share, time_limit }
    }

    pub(super) fn connection(&self) -> &Connection {
        self.socket.get_ref()
    }

    /// Whether the client has closed the connection, once it has or has begun another request. It can be cancelled.
    pub(super) async fn is_closed(&mut self) -> io::Result<bool> {
        Ok(self.socket.fill_buf().await?.is_empty())
    }

    /// The next request. `None`: there is none any more. The wait for memory does not count against the client's time.
    pub(super) async fn receive(&mut self, limit_of: impl Fn(Option<ApiKey>) -> Limit) -> io::Result<Option<Received>> {
        if self.is_closed().await? {
            return Ok(None);
        }

        let client = self.client;
        let time_limit = self.time_limit;
        let head = async {
            let length = self.socket.read_u32().await? as usize;
            // A length beyond all limits is refused without a wait for the key.
            let has_key = length >= size_of::<i16>() && length <= limit_of(Some(ApiKey::AlterPartition)).1;
            Ok((length, if has_key { Some(self.socket.read_i16().await?) } else { None }))
        };
        let (length, number) = within(time_limit, client, "request", head).await?;

        let key = number.and_then(|number| ApiKey::try_from(number).ok());
        let (limit, most) = limit_of(key);
        if length > most {
            if length <= PLAUSIBLE_BYTES {
                self.socket.get_ref().meter.note_limit(limit);
            }
            let hint = if length >> 16 == 0x1603 { ". The client uses TLS, and the port does not" } else { "" };
            warn!(%client, "connection closed: request of {length} bytes, {limit} = {most}{hint}");
            return Ok(None);
        }

        let held = RequestMemory::reserve(&self.share, length).await;
        let mut bytes = Vec::with_capacity(length);
        bytes.extend(number.iter().flat_map(|number| number.to_be_bytes()));
        let rest = async {
            while bytes.len() < length {
                let missing = length - bytes.len();
                if self.socket.read_buf(&mut (&mut bytes).limit(missing)).await? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            Ok(())
        };
        let received = within(time_limit, client, "request", rest).await;

        // Without a known key, the bytes may be those of a port scanner.
        if key.is_some() {
            self.note_timeout(&received);
        }
        received?;
        Ok(Some(Received { key, bytes: bytes.into(), held }))
    }

    /// Sends an answer behind its length.
    pub(super) async fn send(&mut self, answer: impl Buf) -> io::Result<()> {
        let length = u32::try_from(answer.remaining()).map_err(io::Error::other)?.to_be_bytes();
        let socket = self.socket.get_mut();
        let sent = async {
            socket.write_all_buf(&mut Buf::chain(&length[..], answer)).await?;
            socket.flush().await
        };
        let sent = within(self.time_limit, self.client, "answer", sent).await;
        self.note_timeout(&sent);
        sent
    }

    fn note_timeout(&self, transfer: &io::Result<()>) {
        if transfer.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
            self.socket.get_ref().meter.note_limit("kafka.receive_timeout");
        }
    }
}

async fn within<T>(
    time_limit: Duration,
    client: SocketAddr,
    message: &str,
    transfer: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(time_limit, transfer).await.unwrap_or_else(|_| {
        info!(%client, "connection closed: the {message} timed out, kafka.receive_timeout = {time_limit:?}");
        Err(io::ErrorKind::TimedOut.into())
    })
}
