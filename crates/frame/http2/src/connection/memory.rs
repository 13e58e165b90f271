//! The memory of a connection's requests: how much they hold, and the windows that keep it small.
//!
//! A request may send [`Http2Settings::initial_window`](super::Http2Settings::initial_window) by itself, and more once the server has
//! admitted it. While many bytes wait, that first window shrinks to a few bytes. So the client holds back its new requests, and the
//! window of the connection stays open for the admitted ones.

use bytes::BufMut as _;

use super::Http2Connection;
use crate::frame::{self, put_head, put_number};
use crate::stream::Stream;

/// The first window while many bytes wait: enough to say how long the message is.
const NARROW_WINDOW: u32 = 64;

/// Untaken bytes, and bytes that calls keep, above which the first window shrinks. It grows again at half of them.
const UNTAKEN_BYTES: usize = 256 * 1024;
const KEPT_BYTES: usize = 8 * 1024 * 1024;

impl Http2Connection {
    /// The server reads a request: the client may have a whole window of it on its way.
    pub fn admit(&mut self, stream: u32) {
        let more = self.settings.stream_window - self.settings.initial_window;
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if !open.is_asked && more > 0 && !std::mem::replace(&mut open.is_admitted, true) {
            open.allowed += more;
            put_number(&mut self.output, frame::WINDOW_UPDATE, stream, more);
        }
    }

    /// The server holds `bytes` more for the state of a call, until its stream is over.
    pub fn add_overhead(&mut self, stream: u32, bytes: usize) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        open.weight += bytes;
        self.weight += bytes;
    }

    /// The same for bytes of a request that the server took without admitting it.
    pub fn retain(&mut self, stream: u32, bytes: usize) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        open.kept += bytes;
        self.kept += bytes;
        if self.is_narrow {
            self.admit(stream);
        }
    }

    /// Bytes of all open streams: untaken ones, and those of [`Http2Connection::add_overhead`] and [`Http2Connection::retain`].
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.untaken + self.weight + self.kept
    }

    /// Shrinks the first window if many bytes wait, and restores it if few do. Call it after the calls took their bytes.
    pub fn adjust_initial_window(&mut self) {
        let part = if self.is_narrow { 2 } else { 1 };
        let is_narrow = self.untaken > UNTAKEN_BYTES / part || self.kept > KEPT_BYTES / part;
        if std::mem::replace(&mut self.is_narrow, is_narrow) == is_narrow {
            return;
        }
        if is_narrow && self.kept > 0 {
            // Some clients need a window even for the empty frame that ends a request.
            let is_begun = |open: &Stream| open.kept > 0 && !open.is_asked;
            let begun: Vec<u32> = self.streams.iter().filter(|(_, open)| is_begun(open)).map(|(id, _)| *id).collect();
            begun.into_iter().for_each(|stream| self.admit(stream));
        }
        put_head(&mut self.output, 6, frame::SETTINGS, 0, 0);
        self.output.put_u16(frame::INITIAL_WINDOW_SIZE);
        self.output.put_u32(if is_narrow { NARROW_WINDOW } else { self.settings.initial_window });
    }
}
