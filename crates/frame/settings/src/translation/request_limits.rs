//! Large requests: the limits that one goes through on its way, and the largest that fits through all of them.

use super::Document;

/// What may stand around a client's request on its way to the leader.
pub const REQUEST_FRAME_BYTES: u64 = 64 << 10;

/// The largest request of a client for which every other limit can make room, in bytes.
pub const REQUEST_BYTES_MAX: u64 = 56 << 20;

/// The room that a raised `limits.change_bytes` leaves beside the largest request.
pub const CHANGE_ROOM_BYTES: u64 = 5 << 20;

/// Raises the limits that a request of this size goes through, where the defaults are too small for it.
pub fn raise_request_limits(document: &mut Document<'_>, request_bytes: u64) {
    let least = document.default_bytes("limits.request_bytes");
    let request = request_bytes.min(REQUEST_BYTES_MAX) + REQUEST_FRAME_BYTES;
    if request <= least {
        return;
    }
    let entry = document.default_bytes("limits.entry_bytes");
    let change = request + CHANGE_ROOM_BYTES;
    let segment = ((entry + change) * 8).next_multiple_of(1 << 20);
    document.put("limits.request_bytes", &request.to_string());
    document.put("limits.change_bytes", &change.to_string());
    document.put("limits.segment_bytes", &segment.to_string());
    // As many of them may be under way as requests of the usual size.
    document.raise("limits.peer_queue_bytes", 4 * (entry + change));
    document.raise("limits.uncommitted_bytes", 4 * (entry + change));
    document.raise("limits.queue_bytes", 4 * request);
}
