//! The batches in a segment or a snapshot of the metadata log, and how the file ends.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use crate::records::{Batch, decode_batch};

/// The largest batch that a controller writes is 8 MiB.
const BATCH_BYTES: u32 = 64 << 20;

/// The offset and the length in front of a batch.
const PREFIX_BYTES: u64 = 12;

/// Hands each batch to `take`. Returns whether the file ends within a batch.
///
/// # Errors
/// The file is damaged, or `take` refuses a batch. The text begins with the file and the place.
pub(super) fn for_each(file: &Path, mut take: impl FnMut(Batch) -> Result<(), String>) -> Result<bool, String> {
    let opened = File::open(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let mut input = BufReader::new(opened);
    let mut position = 0;
    loop {
        let at = move |cause: String| format!("{} at byte {position}: {cause}", file.display());
        match next(&mut input).map_err(|error| at(error.to_string()))? {
            Next::End => return Ok(false),
            Next::Cut => return Ok(true),
            Next::Batch(bytes) => {
                let damaged = |_| "the batch is damaged. Use the folders of the other controllers".to_owned();
                decode_batch(&mut &bytes[..]).map_err(damaged).and_then(&mut take).map_err(at)?;
                position += bytes.len();
            }
        }
    }
}

enum Next {
    Batch(Vec<u8>),
    End,
    Cut,
}

fn next(input: &mut BufReader<File>) -> io::Result<Next> {
    let mut bytes = Vec::new();
    input.take(PREFIX_BYTES).read_to_end(&mut bytes)?;
    let Some(length) = bytes.get(8..).and_then(|length| length.try_into().ok()).map(u32::from_be_bytes) else {
        return Ok(if bytes.is_empty() { Next::End } else { Next::Cut });
    };
    if length == 0 {
        // Preallocated segments end with zeros.
        if has_only_zeros(input)? {
            return Ok(Next::End);
        }
        return Err(io::Error::other(
            "the file is damaged: data follows zeros. Use the folders of the other controllers",
        ));
    }
    if length > BATCH_BYTES {
        return Err(io::Error::other(format!("a batch has {length} bytes: this is no metadata log, or it is damaged")));
    }
    let read = input.take(length.into()).read_to_end(&mut bytes)?;
    Ok(if read == length as usize { Next::Batch(bytes) } else { Next::Cut })
}

fn has_only_zeros(input: &mut BufReader<File>) -> io::Result<bool> {
    loop {
        let bytes = input.fill_buf()?;
        if bytes.is_empty() || bytes.iter().any(|byte| *byte != 0) {
            return Ok(bytes.is_empty());
        }
        let count = bytes.len();
        input.consume(count);
    }
}
