//! Compressed parts of answers, and the cache of their plain bytes.
//!
//! A part is raw deflate data that ends at a byte boundary and refers to no earlier part. So any sequence of parts is a gzip body
//! once it has a header and a trailer. Plain bytes are twenty times as large: they are made on demand, and kept within a limit.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use flate2::{Compress, Compression, Crc, Decompress, FlushCompress, FlushDecompress};

use super::lock;

/// The largest part, in plain bytes. A connection decompresses that much in one step.
pub(super) const PART_BYTES: usize = 256 << 10;

/// A part is compressed once and sent many times. Level 8 saves 4 % more, in twice the time.
const COMPRESSION: Compression = Compression::new(7);

/// Deflate, without a name, a time or a known operating system (RFC 1952).
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// A last block without content (RFC 1951).
const LAST_BLOCK: [u8; 2] = [3, 0];

/// The parts that clients fetch together. They do not evict each other, or a list above the limit would never find a part cached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Family(pub(super) usize);

/// The family and the number of a part.
type PartId = (Family, u64);

#[derive(Default)]
struct Kept {
    parts: BTreeMap<PartId, Bytes>,
    bytes: usize,
}

impl Kept {
    fn remove(&mut self, id: PartId) {
        self.bytes -= self.parts.remove(&id).map_or(0, |plain| plain.len());
    }

    /// Evicts parts of other families until `bytes` more fit. Returns whether they do.
    fn make_room(&mut self, family: Family, bytes: usize, limit: usize) -> bool {
        while self.bytes + bytes > limit {
            let ends = [self.parts.keys().next(), self.parts.keys().next_back()];
            let Some(other) = ends.into_iter().flatten().copied().find(|id| id.0 != family) else { return false };
            self.remove(other);
        }
        true
    }
}

/// The plain bytes of living parts.
#[derive(Default)]
pub(super) struct PlainCache {
    kept: Mutex<Kept>,
    next_number: AtomicU64,
}

impl PlainCache {
    pub(super) fn bytes(&self) -> usize {
        lock(&self.kept).bytes
    }
}

/// A piece of an answer.
pub(super) struct Part {
    id: PartId,
    deflated: Box<[u8]>,
    /// Also has the number of plain bytes.
    checksum: Crc,
    cache: Arc<PlainCache>,
}

impl Part {
    pub(super) fn plain_bytes(&self) -> usize {
        self.checksum.amount() as usize
    }

    pub(super) fn deflated_bytes(&self) -> usize {
        self.deflated.len()
    }

    /// Its plain bytes. They stay in the cache if that has at most `limit` bytes then.
    pub(super) fn plain(&self, limit: usize) -> Bytes {
        if let Some(plain) = lock(&self.cache.kept).parts.get(&self.id) {
            return plain.clone();
        }
        let plain = self.inflate();
        let mut kept = lock(&self.cache.kept);
        if !kept.parts.contains_key(&self.id) && kept.make_room(self.id.0, plain.len(), limit) {
            kept.bytes += plain.len();
            kept.parts.insert(self.id, plain.clone());
        }
        plain
    }

    fn inflate(&self) -> Bytes {
        let mut inflater = Decompress::new(false);
        let mut plain = Vec::with_capacity(self.plain_bytes());
        while plain.len() < self.plain_bytes() {
            let read = usize::try_from(inflater.total_in()).expect("a part is small");
            let written = plain.len();
            let step = inflater.decompress_vec(&self.deflated[read..], &mut plain, FlushDecompress::Sync);
            assert!(step.is_ok() && plain.len() > written, "a part holds all of its bytes");
        }
        plain.into()
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        lock(&self.cache.kept).remove(self.id);
    }
}

/// Turns text into the parts of one family.
pub(super) struct Packer {
    cache: Arc<PlainCache>,
    family: Family,
    deflater: Compress,
}

impl Packer {
    pub(super) fn new(cache: &Arc<PlainCache>, family: Family) -> Packer {
        Packer { cache: Arc::clone(cache), family, deflater: Compress::new(COMPRESSION, false) }
    }

    /// An empty text has no parts.
    pub(super) fn pack(&mut self, text: &[u8]) -> Vec<Arc<Part>> {
        text.chunks(PART_BYTES).map(|chunk| Arc::new(self.part(chunk))).collect()
    }

    fn part(&mut self, text: &[u8]) -> Part {
        // Deflate adds at most one bit to a byte, and the headers of its blocks.
        let mut deflated = Vec::with_capacity(text.len() + text.len() / 4 + 1024);
        self.deflater.reset();
        let step = self.deflater.compress_vec(text, &mut deflated, FlushCompress::Sync);
        let is_whole = self.deflater.total_in() == text.len() as u64 && deflated.len() < deflated.capacity();
        assert!(step.is_ok() && is_whole, "the buffer holds the whole part");
        let mut checksum = Crc::new();
        checksum.update(text);
        let id = (self.family, self.cache.next_number.fetch_add(1, Ordering::Relaxed));
        // A copy, because an allocator may keep the whole buffer behind a shrunk one.
        Part { id, deflated: deflated.as_slice().into(), checksum, cache: Arc::clone(&self.cache) }
    }
}

/// A text that is compressed while it is written. So a large application is never in memory as plain bytes.
pub(super) struct Text<'a> {
    packer: &'a mut Packer,
    parts: Vec<Arc<Part>>,
    /// The bytes that are in no part yet.
    rest: Vec<u8>,
    /// Stands before the next bytes, if any follow.
    separator: &'static [u8],
}

impl Text<'_> {
    pub(super) fn new(packer: &mut Packer) -> Text<'_> {
        Text { packer, parts: Vec::new(), rest: Vec::new(), separator: b"" }
    }

    /// The buffer to which the caller appends its next bytes.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        let whole_bytes = self.rest.len() / PART_BYTES * PART_BYTES;
        self.parts.extend(self.packer.pack(self.rest.drain(..whole_bytes).as_slice()));
        self.rest.extend_from_slice(std::mem::take(&mut self.separator));
        &mut self.rest
    }

    /// Puts `separator` between the bytes so far and the next ones, if there are both.
    pub(super) fn separate(&mut self, separator: &'static [u8]) {
        if !self.parts.is_empty() || !self.rest.is_empty() {
            self.separator = separator;
        }
    }

    pub(super) fn finish(mut self) -> Vec<Arc<Part>> {
        self.parts.extend(self.packer.pack(&self.rest));
        self.parts
    }
}

/// One gzip member with the plain bytes of all parts. It is one buffer, so that one system call sends it.
pub(super) fn gzip(parts: &[Arc<Part>]) -> Bytes {
    let deflated_bytes: usize = parts.iter().map(|part| part.deflated_bytes()).sum();
    let mut body = Vec::with_capacity(GZIP_HEADER.len() + deflated_bytes + LAST_BLOCK.len() + 2 * size_of::<u32>());
    let mut checksum = Crc::new();
    body.extend(GZIP_HEADER);
    for part in parts {
        body.extend_from_slice(&part.deflated);
        checksum.combine(&part.checksum);
    }
    body.extend(LAST_BLOCK);
    body.extend(checksum.sum().to_le_bytes());
    body.extend(checksum.amount().to_le_bytes());
    body.into()
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;
    use test_kit::Random;

    use super::*;

    #[test]
    fn parts_of_any_size_and_content_join_into_one_gzip_body() {
        let mut packer = Packer::new(&Arc::default(), Family(0));
        let sizes = [0, 1, 32 << 10, (32 << 10) + 1, PART_BYTES, 2 * PART_BYTES + 7];
        let texts: Vec<Vec<u8>> =
            sizes.into_iter().flat_map(|bytes| [Random::new(1).bytes(bytes), vec![b'a'; bytes]]).collect();
        let parts: Vec<Arc<Part>> = texts.iter().flat_map(|text| packer.pack(text)).collect();
        let mut unzipped = Vec::new();
        GzDecoder::new(&gzip(&parts)[..]).read_to_end(&mut unzipped).unwrap();
        assert!(unzipped == texts.concat());
        assert!(parts.iter().map(|part| part.plain(0)).collect::<Vec<_>>().concat() == unzipped);
        assert!(parts.iter().all(|part| part.plain_bytes() <= PART_BYTES));
    }

    #[test]
    fn a_long_text_holds_the_plain_bytes_of_about_one_part() {
        let mut packer = Packer::new(&Arc::default(), Family(0));
        let piece = [b'a'; PART_BYTES / 4];
        let mut text = Text::new(&mut packer);
        for _ in 0..20 {
            text.separate(b",");
            text.buffer().extend_from_slice(&piece);
            assert!(text.rest.len() <= PART_BYTES + piece.len());
        }
        text.separate(b",");
        let plain: Vec<Bytes> = text.finish().iter().map(|part| part.plain(0)).collect();
        assert!(plain.concat() == [&piece[..]; 20].join(&b','));
    }

    #[test]
    fn plain_bytes_stay_within_the_limit_and_leave_with_their_part() {
        let cache = Arc::default();
        let [first, second] = [0, 1].map(|family| {
            let mut packer = Packer::new(&cache, Family(family));
            (0..3).flat_map(|_| packer.pack(&[b'a'; 100])).collect::<Vec<_>>()
        });
        let cached_after_reading = |parts: &[Arc<Part>]| {
            assert!(parts.iter().all(|part| part.plain(250).len() == 100));
            lock(&cache.kept).parts.keys().map(|id| id.1).collect::<Vec<_>>()
        };
        assert_eq!(cached_after_reading(&first), [0, 1]);
        assert_eq!(cached_after_reading(&first), [0, 1], "a list does not evict its own parts");
        assert_eq!(cached_after_reading(&second), [3, 4]);
        assert_eq!(cache.bytes(), 200);
        drop(second);
        assert_eq!(cache.bytes(), 0);
    }
}
