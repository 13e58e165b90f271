//! An example of a protocol: it counts and notifies. It is the model for further protocols, and no part of
//! the program.
//!
//! Clients connect by TCP and send lines:
//!
//! | line | answer |
//! |---|---|
//! | `add NAME NUMBER` | the new total |
//! | `get NAME` | the total |
//! | `watch NAME` | `watching NAME`, and from then on `changed NAME TOTAL` at every change |
//!
//! Any other answer begins with `error:`.
//!
//! | module | what it holds |
//! |---|---|
//! | [`front_end`] | the description of the protocol for the program |
//! | [`prepare`] | the decisions, as functions of state and request |
//! | [`sample`] | sample requests, for the tests that every protocol gets |
//! | [`serve`] | the connections of clients |

mod front_end;
mod prepare;
mod sample;
mod serve;

pub use front_end::{CounterFrontEnd, FRONT_END};
