//! Stores for the continuous backup beyond a folder: S3, and encryption by age. Neither knows what an object holds.
//!
//! | type | what it does |
//! |---|---|
//! | [`S3`] | opens the folders below a prefix of a bucket as stores |
//! | [`Recipients`] | encrypts the objects of any store with public keys |
//! | [`Identities`] | decrypts them with secret keys |
//!
//! No error holds a secret, or a text in whose place a user may have pasted one.

mod encryption;
mod s3;

use std::io;
use std::path::Path;

pub use encryption::{Identities, Recipients};
pub use s3::{S3, S3Options};

/// A configuration key whose value cannot work.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {problem}")]
pub struct InvalidOption {
    /// The key, such as `backup.url`.
    pub key: &'static str,
    /// The mistake, and its remedy.
    pub problem: String,
}

impl InvalidOption {
    fn new(key: &'static str, problem: impl Into<String>) -> InvalidOption {
        InvalidOption { key, problem: problem.into() }
    }
}

/// The text of a file of keys or certificates. An error names the file.
fn read_text(path: &Path) -> io::Result<String> {
    // The kind is dropped: `NotFound` stands for a missing object.
    settings::text::read(path).map_err(|problem| io::Error::other(format!("{}: {problem}", path.display())))
}

#[cfg(test)]
mod tests;
