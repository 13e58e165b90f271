//! Database files of bbolt: a B+ tree of named buckets with ordered records. The content of a record is opaque to it.
//!
//! [`BoltFile`] reads a file in bounded memory. [`BoltWriter`] writes one from front to back.
//!
//! All integers are little-endian. `pos` counts from the start of its element.
//!
//! ```text
//! page header    u64 page, u16 kind (1 branch, 2 leaf, 4 meta, 16 freelist), u16 elements, u32 further pages that belong to it
//! pages 0 and 1  header, u32 magic, u32 version, u32 page size, u32 flags, u64 root, u64 sequence, u64 freelist, u64 pages,
//!                u64 transaction, u64 FNV-1a of the 56 bytes before; the one with the larger transaction counts
//! leaf           header, elements (u32 flags: 1 is a bucket, u32 pos, u32 key size, u32 value size), keys and values
//! branch         header, elements (u32 pos, u32 key size, u64 page), keys
//! bucket         as a value: u64 root, u64 sequence; with root 0 the only page follows
//! ```

mod meta;
mod page;
mod read;
mod write;

#[cfg(test)]
mod tests;

pub use page::BoltError;
pub use read::{BoltFile, BorrowedRecord, Order, Records};
pub use write::{BoltRecord, BoltWriter};
