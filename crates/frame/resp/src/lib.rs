//! Redis's serialization protocol, in the versions RESP2 and RESP3, and the part of a server that all its ports share.
//!
//! | module | content |
//! |---|---|
//! | `value`, `write` | the typed [`Value`], and its bytes in either version |
//! | `request`, `inline` | the reader of commands, for a server |
//! | `reply` | the reader of replies, for a client |
//! | `number`, `glob`, [`errors`] | numbers, patterns and error texts as Redis has them |
//! | `settings` | the configuration keys of a port |
//! | `server` | connections: pipelines, memory, the handshake and subscriptions. A protocol adds its commands as a [`Service`] |
//! | `operations` | the clients, the metrics and the login of a port, for the admin address and the console |
//! | [`sample`] | parts of a sample client, for the kit of tests |
//!
//! It has no tables, and no command that reads or changes data.

pub mod errors;
mod glob;
mod inline;
mod number;
mod operations;
mod reply;
mod request;
pub mod sample;
mod server;
mod settings;
#[cfg(test)]
mod tests;
mod value;
mod write;

#[doc(hidden)]
pub use ::settings as keys;
pub use errors::{ProtocolError, printable};
pub use frontend::security::credentials::Password;
pub use glob::glob_matches;
pub use inline::words as inline_words;
pub use number::{format_double, parse_integer};
pub use reply::{DEPTH_MAX, ReplyReader};
pub use request::Request;
pub use server::{
    Answer, Client, ClientInfo, CommandInfo, Counts, Departure, Mode, Place, REDIS_VERSION, Server, ServerOptions,
    Service, Stage, is_connection_command, select_sections,
};
pub use value::{OverLimit, Value, Version};
pub use write::write_command;

pub use crate::settings::PortSettings;
