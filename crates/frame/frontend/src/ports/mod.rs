//! Binds the ports of a protocol, and accepts and serves its connections within limits.
//!
//! | module | job |
//! |---|---|
//! | [`listen`] | named ports with offsets, and binding them |
//! | [`listener_settings`], [`tls_files`] | the configuration keys for limits and TLS |
//! | [`incoming`], [`metered`] | accepting connections, with limits and TLS, and counting their bytes |
//! | [`limits`], [`connection_budget`] | the limits on connections, of one protocol and of all together |
//! | [`serving`] | serving connections until the member stops, and work of the leader |
//! | [`framed`] | a connection that charges large requests before it reads them, and has deadlines |
//! | [`multipart`] | the parts of an uploaded form |

pub mod connection_budget;
pub mod framed;
pub mod incoming;
pub mod limits;
pub mod listen;
pub mod listener_settings;
pub mod metered;
pub mod multipart;
pub mod serving;
pub mod tls_files;
