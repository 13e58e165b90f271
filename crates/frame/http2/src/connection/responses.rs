//! The responses of a connection: their parts wait for flow-control windows and for room in the output.
//!
//! A part that waits is the caller's buffer, not a copy. It is dropped when its last byte is in the output.

use super::Http2Connection;
use crate::frame::ErrorCode;
use crate::stream::{OUTPUT_BYTES, ResponsePart, put_part, without_table};

impl Http2Connection {
    /// Sends parts of an answer, as far as the client allows; the others wait. Parts of a stream that is over are dropped.
    pub fn send(&mut self, stream: u32, parts: impl IntoIterator<Item = ResponsePart>) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let mut parts = parts.into_iter();
        if open.backlog.is_empty() {
            for part in parts.by_ref() {
                let is_end = matches!(part, ResponsePart::Last(_) | ResponsePart::End);
                let part = match part {
                    ResponsePart::Head(block) if std::mem::take(&mut self.owes_table_size) => {
                        ResponsePart::Head(without_table(&block))
                    }
                    ResponsePart::Last(block) if std::mem::take(&mut self.owes_table_size) => {
                        ResponsePart::Last(without_table(&block))
                    }
                    part => part,
                };

                let allowed = self.window.min(self.stream_window + open.credit);
                let (sent, left) = put_part(&mut self.output, stream, allowed, part);
                self.window -= sent;
                open.credit -= sent;

                if let Some(left) = left {
                    open.backlog.push_back(left);
                    open.wait = Some(self.waiting.insert(stream, open.credit, self.stream_window));
                    self.may_shed |= open.untaken > 0;
                    break;
                }
                if is_end {
                    return self.answered(stream);
                }
            }
        }

        open.backlog.extend(parts);
    }

    /// Whether parts of an answer wait for the client. Further ones had better wait elsewhere, until the stream is among those that
    /// [`Http2Connection::freed`] gives.
    #[must_use]
    pub fn is_waiting(&self, stream: u32) -> bool {
        !self.waiting.is_empty() && self.streams.get(&stream).is_some_and(|open| open.wait.is_some())
    }

    /// Whether parts of any answer wait.
    #[must_use]
    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The streams of which more than `bytes` wait.
    #[must_use]
    pub fn waiting_with(&self, bytes: usize) -> Vec<u32> {
        let is_large = |stream: &u32| self.streams.get(stream).is_some_and(|open| open.backlog_bytes() > bytes);
        self.waiting.streams().filter(is_large).collect()
    }

    /// The streams with room for further parts of an answer, since the last call.
    pub fn freed(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.freed)
    }

    /// Whether the output is short enough for more.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.output.len() < OUTPUT_BYTES
    }

    /// Sends parts that waited, as far as windows and output allow. Call it after bytes were taken out of the output.
    pub fn send_waiting(&mut self) {
        while self.window > 0
            && self.has_room()
            && let Some(stream) = self.waiting.next(self.stream_window)
        {
            self.send_backlog(stream);
        }
    }

    pub(super) fn send_backlog(&mut self, stream: u32) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let Some(wait) = open.wait.take() else { return };
        self.waiting.remove(stream, wait);
        self.visits += 1;
        let parts = std::mem::take(&mut open.backlog);
        self.send(stream, parts);
        if self.streams.contains_key(&stream) && !self.is_waiting(stream) {
            self.freed.push(stream);
        }
    }

    /// How often a waiting answer was tried again: the work that frames cause beyond their own stream.
    #[must_use]
    pub fn visits(&self) -> u64 {
        self.visits
    }

    /// The answer is written whole.
    fn answered(&mut self, stream: u32) {
        let is_asked = self.streams.get(&stream).is_some_and(|stream| stream.is_asked);
        self.forget(stream);
        if !is_asked {
            // The client need not send the rest of its request.
            self.put_reset(stream, ErrorCode::NoError);
        }
    }
}
