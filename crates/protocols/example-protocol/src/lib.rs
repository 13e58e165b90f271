//! An example of a protocol: it counts and notifies. It is the model for further protocols, and no part of the program.
//!
//! Clients connect by TCP or TLS and send lines. The port `client` takes all of them, and the port `watch` only the last three:
//!
//! | line | answer |
//! |---|---|
//! | `auth USER PASSWORD` | `ok`. With `counter.password_file`, it must come first, on both ports |
//! | `add NAME NUMBER` | the new total |
//! | `expire NAME MILLISECONDS` | `ok`. The counter is deleted after this time without a `renew` |
//! | `renew NAME` | `ok` |
//! | `get NAME` | the total |
//! | `watch NAME` | `watching NAME`, and from then on `changed NAME TOTAL` at every change |
//! | `info` | `connection ID on port NAME` |
//!
//! Any other answer begins with `error:`. `contributing/protocols.md` has the job of each module.

mod browser;
mod command;
mod explain;
mod front_end;
mod prepare;
mod sample;
mod serve;
mod settings;
mod tables;
mod view;

pub use front_end::FRONT_END;
