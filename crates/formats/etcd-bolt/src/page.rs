//! One page of the tree as bytes, every field checked before it is used.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

pub(crate) const HEADER_BYTES: usize = 16;
pub(crate) const ELEMENT_BYTES: usize = 16;
pub(crate) const BRANCH: u16 = 1;
pub(crate) const LEAF: u16 = 2;
pub(crate) const META: u16 = 4;
/// Of an element in a leaf: its value is a bucket.
pub(crate) const BUCKET: u32 = 1;

/// A file cannot be read.
#[derive(Debug)]
pub struct BoltError {
    /// The file.
    pub file: PathBuf,
    /// The page, unless the problem is of the whole file.
    pub page: Option<u64>,
    /// What is wrong, and what to do.
    pub problem: String,
}

impl fmt::Display for BoltError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BoltError { file, page, problem } = self;
        match page {
            Some(page) => write!(formatter, "{}: damaged page {page}: {problem}. Copy the file again", file.display()),
            None => write!(formatter, "{}: {problem}", file.display()),
        }
    }
}

impl std::error::Error for BoltError {}

/// The header of a page.
pub(crate) struct PageHeader {
    pub(crate) page: u64,
    pub(crate) kind: u16,
    pub(crate) elements: u16,
    /// The number of further pages that belong to it.
    pub(crate) overflow: u32,
}

impl PageHeader {
    pub(crate) fn read(bytes: &[u8; HEADER_BYTES]) -> PageHeader {
        PageHeader {
            page: read_u64(bytes, 0),
            kind: u16::from_le_bytes([bytes[8], bytes[9]]),
            elements: u16::from_le_bytes([bytes[10], bytes[11]]),
            overflow: read_u32(bytes, 12),
        }
    }

    pub(crate) fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.page.to_le_bytes());
        bytes.extend_from_slice(&self.kind.to_le_bytes());
        bytes.extend_from_slice(&self.elements.to_le_bytes());
        bytes.extend_from_slice(&self.overflow.to_le_bytes());
    }
}

/// A page of the tree, with those that belong to it.
pub(crate) struct Page {
    pub(crate) number: u64,
    pub(crate) is_branch: bool,
    pub(crate) elements: usize,
    /// From the header on.
    pub(crate) bytes: Vec<u8>,
}

/// An element of a leaf: where its parts lie in the page.
pub(crate) struct LeafElement {
    pub(crate) is_bucket: bool,
    pub(crate) key: Range<usize>,
    pub(crate) value: Range<usize>,
}

impl Page {
    /// Reads a page from its header on. The error says what is wrong.
    pub(crate) fn new(number: u64, bytes: Vec<u8>) -> Result<Page, String> {
        let header = bytes.first_chunk().map(PageHeader::read).ok_or("it ends within its header")?;
        let is_branch = match header.kind {
            BRANCH => true,
            LEAF => false,
            kind => return Err(format!("it is of kind {kind}, expected a branch (1) or a leaf (2)")),
        };
        let elements = usize::from(header.elements);
        if HEADER_BYTES + elements * ELEMENT_BYTES > bytes.len() {
            return Err(format!("it has {} bytes, too few for {elements} elements", bytes.len()));
        }
        Ok(Page { number, is_branch, elements, bytes })
    }

    /// The page below a branch's element.
    pub(crate) fn child(&self, element: usize) -> u64 {
        read_u64(&self.bytes, HEADER_BYTES + element * ELEMENT_BYTES + 8)
    }

    /// An element of a leaf. The error says what is wrong.
    pub(crate) fn leaf_element(&self, element: usize) -> Result<LeafElement, String> {
        let at = HEADER_BYTES + element * ELEMENT_BYTES;
        let field = |offset: usize| read_u32(&self.bytes, at + offset) as usize;
        let begin = at + field(4);
        let key = begin..begin + field(8);
        let value = key.end..key.end + field(12);
        if value.end > self.bytes.len() {
            return Err(format!("record {element} ends at byte {} of {}", value.end, self.bytes.len()));
        }
        Ok(LeafElement { is_bucket: read_u32(&self.bytes, at) & BUCKET != 0, key, value })
    }
}

/// The number at this place, which lies within the bytes.
pub(crate) fn read_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes were taken"))
}

/// The number at this place, which lies within the bytes.
pub(crate) fn read_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes were taken"))
}
