//! Tests against a stand-in for S3 and for the servers of credentials. The end-to-end tests use a real server.

mod credentials;
mod encryption;
mod s3;
mod stand_in;

use std::io;

use backup::ObjectStore;
use bytes::Bytes;

fn put(store: &mut dyn ObjectStore, name: &str, bytes: &[u8]) -> io::Result<u64> {
    store.put(name, &mut std::iter::once(Ok(Bytes::copy_from_slice(bytes))))
}

fn get(store: &mut dyn ObjectStore, name: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    store.open(name)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Asserts that an error has these words, and none of the secrets of these tests.
#[track_caller]
fn assert_says(error: &dyn std::fmt::Display, words: &str) {
    let text = error.to_string();
    assert!(text.contains(words) && !text.contains("hidden") && !text.contains("AGE-SECRET-KEY-1"), "{text}");
}
