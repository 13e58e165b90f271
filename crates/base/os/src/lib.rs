//! System calls that only Linux has, with fallbacks for other Unix systems. It may not know what the callers use them for.
//!
//! Both modules have the same items and pass the same tests. Callers use the items at the root, and need no `cfg`.
//! `RUSTFLAGS="--cfg conclave_portable"` selects the fallbacks on Linux too.
//!
//! Files below `/proc` and `/sys` need no special call. Their readers stay with their topics, and must work without them.

#[cfg(target_os = "linux")]
pub mod linux;
pub mod portable;

#[cfg(all(target_os = "linux", not(conclave_portable)))]
pub use linux::*;
#[cfg(any(not(target_os = "linux"), conclave_portable))]
pub use portable::*;

/// Why a wait of a [`Poller`] ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// [`Poller::wake`] was called.
    Woken,
    /// The timer has expired.
    Timer,
    /// New bytes have arrived, or the connection has ended.
    Socket {
        /// The token with which the socket was added.
        token: u64,
        /// The end of the connection follows the bytes, and no further event. Without it, the end gets an event of its own.
        is_closing: bool,
    },
}
