//! Responses that are too large to lie in memory: measured first, then encoded and sent piece by piece.

use bytes::{BufMut as _, BytesMut};
use prost::Message as _;
use prost::encoding::message as field;
use tokio::task::yield_now;

use super::pending::PendingEvents;
use super::send_buffer::SendBuffer;
use crate::serve::call::JSON_FACTOR;
use crate::wire::etcdserverpb::WatchResponse;

/// The field of the events in a response.
const EVENTS: u32 = 11;

/// A piece ends with the event that brings it to this size.
const PIECE_BYTES: usize = 64 * 1024;

/// Room in a piece for what stands before the events of a message.
const FRAME_BYTES: usize = 256;

/// Changes, and bytes of events, after which other tasks get a turn.
const TURN_CHANGES: usize = 1024;
const TURN_BYTES: usize = 1024 * 1024;

/// The limits of a response.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    /// The size at which it is cut, if its watch allows that.
    pub(super) fragment_bytes: usize,
    /// The most bytes of one message.
    pub(super) message_bytes: usize,
    /// The receiver gathers each message: it is the gateway.
    pub(super) is_gathered: bool,
}

/// A response has these bytes, which are more than a message holds. Nothing of it was sent.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TooLarge(pub(super) usize);

/// Counts work, and lets other tasks run in between.
#[derive(Default)]
struct YieldBudget {
    changes: usize,
    bytes: usize,
}

impl YieldBudget {
    async fn count(&mut self, bytes: usize) {
        self.changes += 1;
        self.bytes += bytes;
        if self.changes >= TURN_CHANGES || self.bytes >= TURN_BYTES {
            *self = YieldBudget::default();
            yield_now().await;
        }
    }
}

/// The bytes of the events of each message, and those of the largest event.
async fn measure(due: &PendingEvents, cut_at: usize) -> (Vec<usize>, usize) {
    let mut messages = Vec::new();
    let mut largest = 0;
    let mut turn = YieldBudget::default();
    for event in due.events() {
        let bytes = event.map_or(0, |event| field::encoded_len(EVENTS, &event));
        largest = largest.max(bytes);
        match messages.last_mut() {
            _ if bytes == 0 => {}
            Some(last) if *last + bytes < cut_at => *last += bytes,
            _ => messages.push(bytes),
        }
        turn.count(bytes).await;
    }
    (messages, largest)
}

/// Sends the events of `due` in responses that are like `frame` otherwise. Returns how many events there were.
///
/// # Errors
/// [`TooLarge`].
pub(super) async fn send(
    due: &PendingEvents,
    mut frame: WatchResponse,
    sizes: Sizes,
    send_buffer: &SendBuffer,
) -> Result<usize, TooLarge> {
    frame.fragment = due.fragment;
    let frame_bytes = frame.encoded_len();
    let cut_at = if due.fragment { sizes.fragment_bytes.saturating_sub(frame_bytes) } else { usize::MAX };
    let (messages, largest_event) = measure(due, cut_at).await;
    let mut events = due.events();
    let mut count = 0;
    let mut turn = YieldBudget::default();
    let longest = frame_bytes + messages.iter().max().unwrap_or(&0);
    if longest > sizes.message_bytes || u32::try_from(longest).is_err() {
        return Err(TooLarge(longest));
    }

    for (number, &bytes) in (1..).zip(&messages) {
        frame.fragment = number < messages.len();
        let mut length = u32::try_from(frame.encoded_len() + bytes).ok();
        send_buffer.emptied().await;
        let gathered =
            if sizes.is_gathered { Some(send_buffer.account().reserve(bytes * JSON_FACTOR).await) } else { None };

        let mut left = bytes;
        while left > 0 {
            send_buffer.emptied().await;
            let most = FRAME_BYTES + left.min(PIECE_BYTES + largest_event);
            let reserved = if gathered.is_some() {
                send_buffer.account().charge(most)
            } else {
                send_buffer.account().reserve(most).await
            };

            let mut piece = BytesMut::with_capacity(most.min(2 * PIECE_BYTES));
            if let Some(length) = length.take() {
                piece.put_u8(0);
                piece.put_u32(length);
                frame.encode_raw(&mut piece);
            }

            while left > 0 && piece.len() < PIECE_BYTES {
                let event = events.next().expect("the second pass finds the events that the first one measured");
                let bytes = event.as_ref().map_or(0, |event| field::encoded_len(EVENTS, event));
                if let Some(event) = event {
                    piece.reserve(bytes);
                    field::encode(EVENTS, &event, &mut piece);
                    count += 1;
                }
                left -= bytes;
                turn.count(bytes).await;
            }

            send_buffer.put(piece, reserved);
        }
    }
    Ok(count)
}
