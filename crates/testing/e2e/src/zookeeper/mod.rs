//! Real ZooKeeper servers, and a lean client for them and for members.
//!
//! | module | what it does |
//! |---|---|
//! | [`request`] | the requests, and their bytes |
//! | [`connection`] | frames over a socket |
//! | [`nodes`] | nodes of every kind, for tests that move data |
//! | [`live`] | members take over from running servers |
//! | [`server`] | the real server, from Debian's package |
//! | [`servers`] | an ensemble of real servers |
//!
//! It speaks the protocol's bytes itself and links neither side's code: what no proper client sends is sent, too.

pub mod connection;
pub mod live;
pub mod nodes;
pub mod request;
pub mod server;
pub mod servers;
