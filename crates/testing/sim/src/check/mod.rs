//! Linearizability checkers for the clients' history. They use their own [`model`] of the registers, and must not
//! depend on members, logs or the simulation. So they share no bug with the code under test.
//!
//! - [`revision_order`] verifies the order that the revisions in the replies claim. It is fast, and handles long
//!   histories and requests with several registers.
//! - [`wing_gong`] ignores the revisions and searches for an order. It handles short histories of one register.

pub mod history;
pub mod model;
pub mod revision_order;
pub mod wing_gong;

pub use history::{History, Operation, OperationKind, Outcome, Step};
