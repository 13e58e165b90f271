//! Authentication and authorization: users, roles, tokens and passwords.
//!
//! - [`accounts`]: users, roles and settings as rows of the state, read by everybody and written by the leader.
//! - [`permit`]: whether a caller may touch a range of keys, as of one state.
//! - [`rights`], [`key_set`]: each user's permissions, prepared so that a check is a look-up.
//! - [`tokens`]: how a client shows who it is: simple tokens, [`jwt`], or a certificate.
//! - [`last_uses`]: the times that keep simple tokens valid.
//! - [`passwords`]: the errors of hashing, and secrets.
//!
//! Tokens say who asks; what he may do is looked up in the very state that answers him (the leader's working state
//! for writes, the view behind the barrier for reads), so a change of a role holds from the next request on.

pub(crate) mod accounts;
pub(crate) mod authorize;
mod jwt;
mod key_set;
pub(crate) mod last_uses;
pub(crate) mod passwords;
pub(crate) mod permit;
mod rights;
mod tokens;

pub use tokens::{TokenError, TokenKind};

pub(crate) use permit::Caller;
pub(crate) use tokens::Tokens;

/// The user who may do anything as long as he has the role of the same name, and that role.
pub(crate) const ROOT: &str = "root";
