//! Parts of a [`frontend::definition::sample::SampleClient`] that speaks RESP.

use crate::{ReplyReader, Value};

/// The start of a command whose argument has 1 GiB.
pub const OVERSIZED: &[u8] = b"*2\r\n$4\r\nECHO\r\n$1073741824\r\n";

/// Takes the next reply from the start of `input`. `None`: it is not complete yet. Bytes that are no RESP count as an error.
pub fn receive(input: &mut Vec<u8>) -> Option<Value> {
    let mut reader = ReplyReader::new(usize::MAX);
    reader.extend(input);
    match reader.take() {
        Ok(reply) => {
            input.drain(..input.len() - reader.unread_bytes());
            reply
        }
        Err(error) => {
            input.clear();
            Some(Value::Error(error.to_string()))
        }
    }
}

/// `AUTH` with this password.
#[must_use]
pub fn login(password: &str) -> Vec<u8> {
    let mut command = Vec::new();
    crate::write_command(&["AUTH", password], &mut command);
    command
}
