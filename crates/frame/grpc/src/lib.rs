//! The gRPC transport: serves HTTP/2 and HTTP/1.1 connections, with flow control, deadlines and a bound on their memory. It depends on no
//! protocol.
//!
//! A protocol gives [`serve`] one [`Handler`] for each connection. The handler has two paths for calls:
//!
//! | path | for | the handler gets |
//! |---|---|---|
//! | [`Handler::call`] | every call, also streams in both directions and plain HTTP | an HTTP request, for the services of `tonic` or `axum` |
//! | [`Handler::begin`] | frequent unary calls that [`Handler::route`] selects: the fast path | the bytes of the message |
//!
//! One task polls all calls of a connection. So a call costs no task, and responses that are ready together leave in one write.
//!
//! The handler is made from a [`frontend::Connection`], which has the connection's ID and its close event. The handler and its open calls
//! are dropped when the connection closes. `tests/e2e/main.rs` has a small service that pushes messages to a connection by its ID.
//!
//! [`budget`] charges open calls and buffers to `limits.client_memory_bytes`. A service reserves the memory of a large request before it
//! reads behind the message's prefix: until then, the client has only the initial window.

mod body;
pub mod budget;
mod connection;
mod gate;
mod handler;
mod http1;
mod idle_waker;
mod message;
pub mod sample;
mod server;
mod socket;
mod timeout;
pub mod unary;
mod wake_queue;
mod web_pages;
mod whole_body;

pub use gate::Gate;
pub use handler::{CALL_BYTES, Handler};
pub use http2::{PREFACE, RequestHead};
pub use message::MessageCounter;
pub use server::{Settings, serve};
pub use socket::Traffic;
pub use timeout::GrpcTimeout;
pub use whole_body::{BodyError, BodyLimits, read_body};
