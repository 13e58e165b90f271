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

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

pub use encryption::{Identities, Recipients};
pub use s3::{S3, S3Options};

/// The longest file of keys or certificates.
const FILE_BYTES_MAX: u64 = 1 << 20;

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

/// The text of a small file, without the byte order mark of Windows editors. An error names the file.
fn read_text(path: &Path) -> io::Result<String> {
    // The kind is dropped: `NotFound` stands for a missing object.
    let failed =
        |problem: &dyn std::fmt::Display| io::Error::other(format!("cannot read {}: {problem}", path.display()));
    let mut text = String::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text));
    if read.map_err(|error| failed(&error))? as u64 > FILE_BYTES_MAX {
        return Err(failed(&format!("it is longer than {FILE_BYTES_MAX} bytes")));
    }
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

#[cfg(test)]
mod tests;
