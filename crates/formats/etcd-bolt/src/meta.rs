//! The first two pages of a file: how large it is, and where its tree begins.

use crate::page::{HEADER_BYTES, read_u32, read_u64};

/// A header and the fields behind it.
pub(crate) const META_END: usize = HEADER_BYTES + 64;
const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// As the place of the freelist: there is none. A server then finds free pages by itself.
const NO_FREELIST: u64 = u64::MAX;
/// The checksum and where it begins.
const CHECKED: std::ops::Range<usize> = HEADER_BYTES..HEADER_BYTES + 56;

/// What a meta page says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) page_bytes: u32,
    /// The page where the tree of buckets begins.
    pub(crate) root: u64,
    /// The number of pages in use, these two included.
    pub(crate) pages: u64,
    pub(crate) transaction: u64,
}

/// What stands where a meta page should be.
pub(crate) enum MetaPage {
    Meta(Meta),
    /// A meta page of a format that is not known.
    Version(u32),
    Other,
}

impl Meta {
    /// Reads a page from its header on.
    pub(crate) fn read(page: &[u8; META_END]) -> MetaPage {
        let fields = &page[HEADER_BYTES..];
        let intact = read_u64(fields, 56) == checksum(&page[CHECKED]);
        if read_u32(fields, 0) != MAGIC || !intact {
            return MetaPage::Other;
        }
        let version = read_u32(fields, 4);
        let page_bytes = read_u32(fields, 8);
        if version != VERSION {
            return MetaPage::Version(version);
        }
        if !page_bytes.is_power_of_two() || (page_bytes as usize) < META_END {
            return MetaPage::Other;
        }
        MetaPage::Meta(Meta {
            page_bytes,
            root: read_u64(fields, 16),
            pages: read_u64(fields, 40),
            transaction: read_u64(fields, 48),
        })
    }

    /// The fields behind the header.
    pub(crate) fn write(&self) -> Vec<u8> {
        let mut fields = Vec::with_capacity(64);
        for number in [MAGIC, VERSION, self.page_bytes, 0] {
            fields.extend_from_slice(&number.to_le_bytes());
        }
        for number in [self.root, 0, NO_FREELIST, self.pages, self.transaction] {
            fields.extend_from_slice(&number.to_le_bytes());
        }
        let checksum = checksum(&fields);
        fields.extend_from_slice(&checksum.to_le_bytes());
        fields
    }
}

/// 64-bit FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
