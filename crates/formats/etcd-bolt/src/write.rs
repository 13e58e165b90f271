//! Writes a file from front to back. The first pages name the root, which is the last page: so all records are taken twice, first to
//! plan the pages and then to write them.

use std::io::{self, Write};

use crate::meta::Meta;
use crate::page::{BRANCH, BUCKET, ELEMENT_BYTES, HEADER_BYTES, LEAF, META, PageHeader};

const PAGE_BYTES: usize = 4096;
/// More than a root page has room for is not needed.
const MAX_BUCKETS: usize = 64;
/// Pages 0 and 1.
const FIRST_PAGE: u64 = 2;

/// A key and its value.
pub type BoltRecord = (Vec<u8>, Vec<u8>);

/// Yields the same records whenever it is called, in order of their keys.
type Source<'a> = Box<dyn Fn() -> Box<dyn Iterator<Item = BoltRecord> + 'a> + 'a>;

/// A file that is planned.
pub struct BoltWriter<'a> {
    buckets: Vec<PlannedBucket<'a>>,
    /// The next free page.
    pages: u64,
}

struct PlannedBucket<'a> {
    name: &'static str,
    records: Source<'a>,
    /// The leaves, then each level of branches above them. The last one has a single page.
    levels: Vec<Vec<PlannedPage>>,
    root: u64,
}

struct PlannedPage {
    number: u64,
    first_key: Vec<u8>,
    elements: usize,
    /// The number of pages that it takes.
    pages: u64,
}

impl<'a> BoltWriter<'a> {
    /// A file without buckets.
    #[must_use]
    pub fn new() -> BoltWriter<'a> {
        BoltWriter { buckets: Vec::new(), pages: FIRST_PAGE }
    }

    /// Adds a bucket with these records, unless there are none. `records` is called now and once for each time that the file is
    /// written, and yields the same each time.
    ///
    /// # Panics
    /// The keys do not ascend, or there are more than 64 buckets.
    pub fn add_bucket<I: Iterator<Item = BoltRecord> + 'a>(
        &mut self,
        name: &'static str,
        records: impl Fn() -> I + 'a,
    ) {
        let mut levels = Vec::new();
        let mut level = self.plan_leaves(records());
        while level.len() > 1 {
            let above = self.plan_branches(&level);
            levels.push(std::mem::replace(&mut level, above));
        }
        if let Some(root) = level.first().map(|page| page.number) {
            levels.push(level);
            self.buckets.push(PlannedBucket { name, records: Box::new(move || Box::new(records())), levels, root });
            assert!(self.buckets.len() <= MAX_BUCKETS, "a file has at most {MAX_BUCKETS} buckets");
        }
    }

    /// The length of the file in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        (self.pages + 1) * PAGE_BYTES as u64
    }

    /// Writes the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let root = self.pages;
        for page in 0..FIRST_PAGE {
            // The first one counts.
            let page_bytes = u32::try_from(PAGE_BYTES).expect("a page is small");
            let meta = Meta { page_bytes, root, pages: root + 1, transaction: FIRST_PAGE - page };
            let mut bytes = Vec::with_capacity(PAGE_BYTES);
            PageHeader { page, kind: META, elements: 0, overflow: 0 }.write(&mut bytes);
            bytes.extend_from_slice(&meta.write());
            write_padded(to, &bytes)?;
        }
        for bucket in &self.buckets {
            bucket.write(to)?;
        }
        let mut by_name: Vec<_> = self.buckets.iter().collect();
        by_name.sort_by_key(|bucket| bucket.name);
        let mut leaf = OpenPage::default();
        for bucket in by_name {
            let value = [bucket.root.to_le_bytes(), [0; 8]].concat();
            leaf.add_record(BUCKET, bucket.name.as_bytes(), &value);
        }
        leaf.write(root, LEAF, to)
    }

    fn plan_leaves(&mut self, records: impl Iterator<Item = BoltRecord>) -> Vec<PlannedPage> {
        let mut leaves = Planning::new(self, 1);
        let mut before: Option<Vec<u8>> = None;
        for (key, value) in records {
            assert!(before.as_ref().is_none_or(|before| *before < key), "the keys of a bucket ascend");
            leaves.add(&key, ELEMENT_BYTES + key.len() + value.len());
            before = Some(key);
        }
        leaves.finish()
    }

    fn plan_branches(&mut self, below: &[PlannedPage]) -> Vec<PlannedPage> {
        // With one element a page, no level would be smaller than the one below it.
        let mut branches = Planning::new(self, 2);
        for page in below {
            branches.add(&page.first_key, ELEMENT_BYTES + page.first_key.len());
        }
        branches.finish()
    }
}

impl Default for BoltWriter<'_> {
    fn default() -> Self {
        BoltWriter::new()
    }
}

/// The pages of one level while they are planned.
struct Planning<'a> {
    next_page: &'a mut u64,
    /// A page has at least so many elements, unless it is the last one.
    least_elements: usize,
    done: Vec<PlannedPage>,
    first_key: Vec<u8>,
    elements: usize,
    bytes: usize,
}

impl<'a> Planning<'a> {
    fn new(writer: &'a mut BoltWriter<'_>, least_elements: usize) -> Planning<'a> {
        let next_page = &mut writer.pages;
        Planning {
            next_page,
            least_elements,
            done: Vec::new(),
            first_key: Vec::new(),
            elements: 0,
            bytes: HEADER_BYTES,
        }
    }

    fn add(&mut self, key: &[u8], bytes: usize) {
        if self.elements >= self.least_elements && self.bytes + bytes > PAGE_BYTES {
            self.close();
        }
        if self.elements == 0 {
            self.first_key = key.to_vec();
        }
        self.elements += 1;
        self.bytes += bytes;
    }

    fn close(&mut self) {
        let pages = self.bytes.div_ceil(PAGE_BYTES) as u64;
        let first_key = std::mem::take(&mut self.first_key);
        self.done.push(PlannedPage { number: *self.next_page, first_key, elements: self.elements, pages });
        *self.next_page += pages;
        self.elements = 0;
        self.bytes = HEADER_BYTES;
    }

    fn finish(mut self) -> Vec<PlannedPage> {
        if self.elements > 0 {
            self.close();
        }
        self.done
    }
}

impl PlannedBucket<'_> {
    fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let mut records = (self.records)();
        let (leaves, branches) = self.levels.split_first().expect("a bucket without records is left out");
        for planned in leaves {
            let mut page = OpenPage::default();
            for (key, value) in records.by_ref().take(planned.elements) {
                page.add_record(0, &key, &value);
            }
            page.write_as(planned, LEAF, to)?;
        }
        let mut below = leaves;
        for level in branches {
            let mut children = below.iter();
            for planned in level {
                let mut page = OpenPage::default();
                for child in children.by_ref().take(planned.elements) {
                    page.add_child(&child.first_key, child.number);
                }
                page.write_as(planned, BRANCH, to)?;
            }
            below = level;
        }
        Ok(())
    }
}

/// A page that is written.
#[derive(Default)]
struct OpenPage {
    elements: Vec<Element>,
    /// Keys and values.
    content: Vec<u8>,
}

/// An element without its `pos`.
enum Element {
    BoltRecord { flags: u32, key_bytes: u32, value_bytes: u32 },
    Child { key_bytes: u32, page: u64 },
}

impl OpenPage {
    fn add_record(&mut self, flags: u32, key: &[u8], value: &[u8]) {
        self.elements.push(Element::BoltRecord { flags, key_bytes: size(key), value_bytes: size(value) });
        self.content.extend_from_slice(key);
        self.content.extend_from_slice(value);
    }

    fn add_child(&mut self, key: &[u8], page: u64) {
        self.elements.push(Element::Child { key_bytes: size(key), page });
        self.content.extend_from_slice(key);
    }

    fn bytes(&self) -> usize {
        HEADER_BYTES + self.elements.len() * ELEMENT_BYTES + self.content.len()
    }

    /// Writes it as it was planned.
    fn write_as(self, planned: &PlannedPage, kind: u16, to: &mut dyn Write) -> io::Result<()> {
        let found = (self.elements.len(), self.bytes().div_ceil(PAGE_BYTES) as u64);
        assert_eq!(found, (planned.elements, planned.pages), "a bucket yields the same records each time");
        self.write(planned.number, kind, to)
    }

    fn write(self, page: u64, kind: u16, to: &mut dyn Write) -> io::Result<()> {
        let bytes = self.bytes();
        let elements = u16::try_from(self.elements.len()).expect("a page has room for fewer elements");
        let overflow = u32::try_from(bytes.div_ceil(PAGE_BYTES) - 1).expect("a page has few records");
        let mut written = Vec::with_capacity(bytes);
        PageHeader { page, kind, elements, overflow }.write(&mut written);

        // Where the content of the next element begins, in the page.
        let mut begin = HEADER_BYTES + self.elements.len() * ELEMENT_BYTES;
        for element in self.elements {
            let position = u32::try_from(begin - written.len()).expect("a page has few records").to_le_bytes();
            match element {
                Element::BoltRecord { flags, key_bytes, value_bytes } => {
                    written.extend_from_slice(&flags.to_le_bytes());
                    written.extend_from_slice(&position);
                    written.extend_from_slice(&key_bytes.to_le_bytes());
                    written.extend_from_slice(&value_bytes.to_le_bytes());
                    begin += key_bytes as usize + value_bytes as usize;
                }
                Element::Child { key_bytes, page } => {
                    written.extend_from_slice(&position);
                    written.extend_from_slice(&key_bytes.to_le_bytes());
                    written.extend_from_slice(&page.to_le_bytes());
                    begin += key_bytes as usize;
                }
            }
        }

        written.extend_from_slice(&self.content);
        write_padded(to, &written)
    }
}

fn size(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("keys and values have less than 4 GiB")
}

/// Writes bytes, and zeros up to the next page.
fn write_padded(to: &mut dyn Write, bytes: &[u8]) -> io::Result<()> {
    to.write_all(bytes)?;
    to.write_all(&[0; PAGE_BYTES][..bytes.len().next_multiple_of(PAGE_BYTES) - bytes.len()])
}
