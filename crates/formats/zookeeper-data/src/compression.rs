//! Unpacks compressed snapshots: gzip, and Snappy in the frames of the library `snappy-java`.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use flate2::read::GzDecoder;

use crate::error::invalid;

/// What begins a stream of `snappy-java`, followed by two versions.
const SNAPPY_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// The longest block, packed and unpacked. Servers write blocks of 32 KiB.
const BLOCK_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Opens a snapshot. The end of its name says how it is packed.
pub(crate) fn open(file: &Path) -> io::Result<Box<dyn Read>> {
    let opened = BufReader::with_capacity(256 * 1024, File::open(file)?);
    Ok(match file.extension().and_then(|extension| extension.to_str()) {
        Some("gz") => Box::new(BufReader::new(GzDecoder::new(opened))),
        Some("snappy") => Box::new(Snappy::begin(opened)?),
        _ => Box::new(opened),
    })
}

/// The unpacked bytes of a stream of Snappy blocks.
pub(crate) struct Snappy<R> {
    source: R,
    block: Vec<u8>,
    taken: usize,
}

impl<R: Read> Snappy<R> {
    pub(crate) fn begin(mut source: R) -> io::Result<Snappy<R>> {
        let mut head = [0; 16];
        source.read_exact(&mut head)?;
        if head[..8] != SNAPPY_MAGIC {
            return Err(invalid("the file does not begin as a Snappy stream"));
        }
        Ok(Snappy { source, block: Vec::new(), taken: 0 })
    }

    /// Unpacks the next block; an empty one at the end of the file.
    fn next_block(&mut self) -> io::Result<()> {
        self.taken = 0;
        self.block = Vec::new();
        let mut length = Vec::new();
        self.source.by_ref().take(4).read_to_end(&mut length)?;
        if length.is_empty() {
            return Ok(());
        }
        let length: [u8; 4] = length.try_into().map_err(|_| io::Error::from(io::ErrorKind::UnexpectedEof))?;
        let length = require_length(u32::from_be_bytes(length) as usize)?;
        let mut packed = Vec::new();
        self.source.by_ref().take(length as u64).read_to_end(&mut packed)?;
        if packed.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let broken = |problem: snap::Error| invalid(format!("a Snappy block is damaged: {problem}"));
        require_length(snap::raw::decompress_len(&packed).map_err(broken)?)?;
        self.block = snap::raw::Decoder::new().decompress_vec(&packed).map_err(broken)?;
        Ok(())
    }
}

fn require_length(length: usize) -> io::Result<usize> {
    if (1..=BLOCK_BYTES_MAX).contains(&length) {
        return Ok(length);
    }
    Err(invalid(format!("a Snappy block has {length} bytes, the limit is {BLOCK_BYTES_MAX}")))
}

impl<R: Read> Read for Snappy<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.block.len() {
            self.next_block()?;
        }
        let count = (&self.block[self.taken..]).read(buffer)?;
        self.taken += count;
        Ok(count)
    }
}
