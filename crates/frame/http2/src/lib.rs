//! HTTP/2 (RFC 9113) for servers, as a plain value: [`Http2Connection`] takes bytes and gives requests, takes answers and gives bytes.
//! It does no I/O, reads no clock and spawns no task.
//!
//! It exists because of the cost of small calls. With `h2`, `hyper` and `tonic`, nine tenths of a read's CPU time went to those libraries: a
//! task, a lock and about forty allocations for each call. Here a request costs no task and no lock. Its head is parsed once for all calls
//! that repeat it, and the responses to one batch share a buffer. `docs/benchmarks.md` has the rates.
//!
//! It differs from RFC 9113 on purpose in these points. `cargo xtask h2spec` checks the rest.
//! - `CONNECT` is refused as malformed: it has no path. Priorities have no effect, and nothing is pushed.
//! - The value of `:authority` is not checked, nor are blanks around the values of fields. Some gRPC clients send anything there.
//! - Frames on a stream that the server has reset are ignored without a time limit: there is no clock. So are frames on any stream
//!   that is older than the last 256 of these.
//! - A new initial window that makes the window of an open stream too large is an error only at that stream's next `WINDOW_UPDATE`.
//! - Some errors of one stream end the connection, as section 5.4.1 allows: frames behind the end of a request that is still being
//!   answered, more data than the window of a stream allows, and a stream that depends on itself.

mod closed;
mod connection;
mod frame;
mod hpack;
mod huffman;
mod stream;
mod waiting;

pub use connection::{ConnectionError, Http2Connection, Http2Event, Http2Settings};
pub use frame::{ErrorCode, PREFACE};
pub use hpack::{RequestHead, header_block, trailer_block};
pub use stream::ResponsePart;
