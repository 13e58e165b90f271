//! Watch streams. What a stream owes its client is a plain value ([`Stream`]); the task that moves the messages is
//! thin ([`serve_stream`]).

mod events;
mod large;
mod pending;
mod permission;
mod send_buffer;
mod shared_scan;
mod stream;
mod task;
mod unread;
mod unsynced;
mod watchers;

pub(crate) use send_buffer::Events;
pub(crate) use shared_scan::SharedScan;
pub(crate) use stream::{NewWatch, Stream, StreamLimits, WATCH_BYTES};
pub(crate) use task::{StreamClient, serve_stream};
pub(crate) use watchers::{Watcher, Watchers};
