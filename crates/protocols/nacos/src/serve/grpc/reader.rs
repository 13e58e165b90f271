//! Reads gRPC messages from the body of a call, the length before the content. Decodes none of them.

use axum::body::Body;
use bytes::{Buf as _, Bytes, BytesMut};
use grpc::budget::{Reserved, SMALL_BYTES};
use http_body_util::BodyExt as _;
use tokio::time::timeout;
use tonic::Status;

use crate::serve::transport::Transport;
use crate::settings::ConnectionSettings;

/// The flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// The copies of a message that a call holds at most: as read, as parsed, and as a command.
const COPIES: usize = 3;

/// The messages of one call. Nothing is lost if one of its futures is dropped.
pub(super) struct Reader {
    body: Body,
    buffer: BytesMut,
    /// The key that limits the size of a message, and its value.
    limit: (&'static str, usize),
    member: node::Handle,
}

impl Reader {
    pub(super) fn new(body: Body, limit: (&'static str, usize), member: node::Handle) -> Reader {
        Reader { body, buffer: BytesMut::new(), limit, member }
    }

    pub(super) fn set_limit(&mut self, limit: (&'static str, usize)) {
        self.limit = limit;
    }

    /// The next message, once its connection has memory for it, and that memory. Each part must come within `nacos.receive_timeout`.
    pub(super) async fn charged_message(&mut self, transport: &Transport) -> Result<(Bytes, Option<Reserved>), Status> {
        let settings = &transport.shared.settings.connection;
        let late = |_| incomplete(settings);
        let bytes = timeout(settings.receive_timeout, self.length()).await.map_err(late)??;
        let reserved = if bytes > SMALL_BYTES { Some(transport.account.reserve(COPIES * bytes).await) } else { None };
        Ok((timeout(settings.receive_timeout, self.message()).await.map_err(late)??, reserved))
    }

    /// The length of the next message. It reads no further, so the client may not send much more yet.
    pub(super) async fn length(&mut self) -> Result<usize, Status> {
        self.fill(PREFIX_BYTES).await?;
        let mut prefix = &self.buffer[..PREFIX_BYTES];
        if prefix.get_u8() != 0 {
            return Err(Status::unimplemented(
                "compressed messages are not supported: turn off compression in the client",
            ));
        }
        let bytes = prefix.get_u32() as usize;
        let (key, limit) = self.limit;
        if bytes > limit {
            self.member.note_limit(key);
            return Err(Status::resource_exhausted(format!("message too large: {bytes} bytes exceed {key} = {limit}")));
        }
        Ok(bytes)
    }

    /// The next message, without its prefix.
    pub(super) async fn message(&mut self) -> Result<Bytes, Status> {
        let end = PREFIX_BYTES + self.length().await?;
        self.buffer.reserve(end.saturating_sub(self.buffer.len()));
        self.fill(end).await?;
        let message = self.buffer.split_to(end).freeze().slice(PREFIX_BYTES..);
        if self.buffer.is_empty() {
            // An idle stream holds no memory.
            self.buffer = BytesMut::new();
        }
        Ok(message)
    }

    /// Fails with `CANCELLED` if the body ends before the buffer has `bytes`.
    async fn fill(&mut self, bytes: usize) -> Result<(), Status> {
        while self.buffer.len() < bytes {
            let Some(Ok(frame)) = self.body.frame().await else {
                return Err(Status::cancelled("the client ended the call"));
            };
            if let Some(data) = frame.data_ref() {
                self.buffer.extend_from_slice(data);
            }
        }
        Ok(())
    }
}

/// The status of a message that stays half-sent.
pub(crate) fn incomplete(settings: &ConnectionSettings) -> Status {
    Status::deadline_exceeded(format!(
        "incomplete request after nacos.receive_timeout = {:?}",
        settings.receive_timeout
    ))
}
