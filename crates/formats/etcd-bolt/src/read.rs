//! Reads the records of a file, a path of pages at a time. Damage of any kind is an error with file and page.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::meta::{META_END, Meta, MetaPage};
use crate::page::{BoltError, HEADER_BYTES, LeafElement, Page, PageHeader, read_u64};

/// Levels of the tree. Even with two elements a page, a file with more levels has billions of records.
const MAX_DEPTH: usize = 32;
/// Bytes of the pages that are held at a time: one of each level.
const MAX_HELD_BYTES: u64 = 256 << 20;
/// Root and sequence of a bucket, at the beginning of its value.
const BUCKET_BYTES: usize = 16;

/// An open file, which no other process changes meanwhile.
pub struct BoltFile {
    file: File,
    path: PathBuf,
    meta: Meta,
}

/// In which order records are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// From the smallest key on.
    Ascending,
    /// From the largest key on.
    Descending,
}

/// The key and the value of a record.
pub type BorrowedRecord<'a> = (&'a [u8], &'a [u8]);

/// The records of a bucket. A lending cursor: a record lives until the next call.
pub struct Records<'a> {
    file: &'a BoltFile,
    order: Order,
    /// The pages from the root to the present record, and how many elements of each were read.
    path: Vec<(Page, usize)>,
    /// The number of pages that were read.
    visited: u64,
    /// The key before, unless there was none.
    before: Option<Vec<u8>>,
}

impl BoltFile {
    /// Opens a file.
    ///
    /// # Errors
    /// It cannot be read, is in use, is incomplete, or is no database of bbolt.
    pub fn open(path: &Path) -> Result<BoltFile, BoltError> {
        let of_file = |problem: String| BoltError { file: path.to_owned(), page: None, problem };
        let unreadable = |error: io::Error| {
            let is_refused = error.kind() == io::ErrorKind::PermissionDenied;
            let advice = if is_refused { ". Run the command as the owner of the file" } else { "" };
            of_file(format!("cannot read the file: {error}{advice}"))
        };
        let file = File::open(path).map_err(unreadable)?;
        match file.try_lock_shared() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(of_file("in use: stop the server that has it open".to_owned()));
            }
            Err(TryLockError::Error(error)) => return Err(unreadable(error)),
        }
        let bytes = file.metadata().map_err(unreadable)?.len();
        let meta = newest_meta(&file).map_err(unreadable)?.map_err(of_file)?;
        let needed = meta.pages.saturating_mul(u64::from(meta.page_bytes));
        if bytes < needed {
            return Err(of_file(format!("truncated: it has {bytes} bytes, expected {needed}. Copy the file again")));
        }
        Ok(BoltFile { file, path: path.to_owned(), meta })
    }

    /// The error of a file whose pages are whole, and whose records are not those that were written.
    #[must_use]
    pub fn inconsistent(&self, problem: String) -> BoltError {
        BoltError { file: self.path.clone(), page: None, problem }
    }

    /// Whether there is a bucket of this name.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn has_bucket(&self, name: &[u8]) -> Result<bool, BoltError> {
        Ok(self.bucket(name)?.is_some())
    }

    /// The records of the bucket of this name; none if there is no such bucket.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn records(&self, name: &[u8], order: Order) -> Result<Records<'_>, BoltError> {
        Records::new(self, self.bucket(name)?, order)
    }

    /// The root of a bucket.
    fn bucket(&self, name: &[u8]) -> Result<Option<Page>, BoltError> {
        let root = self.page(self.meta.root, 0)?;
        let mut buckets = Records::new(self, Some(root), Order::Ascending)?;
        while let Some((page, element)) = buckets.advance()? {
            if !element.is_bucket || page.bytes[element.key] != *name {
                continue;
            }
            let number = page.number;
            let value = &page.bytes[element.value];
            let Some((bucket, inline)) = value.split_at_checked(BUCKET_BYTES) else {
                return Err(self.damaged(number, format!("a bucket has {} bytes, too few for its root", value.len())));
            };
            return match read_u64(bucket, 0) {
                0 => Page::new(number, inline.to_vec()).map_err(|problem| self.damaged(number, problem)).map(Some),
                root => self.page(root, 0).map(Some),
            };
        }
        Ok(None)
    }

    /// Reads a page, while so many bytes of others are held.
    fn page(&self, number: u64, held: u64) -> Result<Page, BoltError> {
        let Meta { page_bytes, pages, .. } = self.meta;
        if !(2..pages).contains(&number) {
            return Err(self.damaged(number, format!("the tree has pages 2 to {}", pages.saturating_sub(1))));
        }
        let at = number * u64::from(page_bytes);
        let mut header = [0; HEADER_BYTES];
        self.read(number, &mut header, at)?;
        let header = PageHeader::read(&header);
        if header.page != number {
            return Err(self.damaged(number, format!("it says that it is page {}", header.page)));
        }
        let own_pages = u64::from(header.overflow) + 1;
        if own_pages > pages - number {
            return Err(self.damaged(number, format!("it has {own_pages} pages, more than are left in the file")));
        }
        let bytes = own_pages * u64::from(page_bytes);
        if bytes > MAX_HELD_BYTES.saturating_sub(held) {
            return Err(self.damaged(number, format!("it has {bytes} bytes, the limit is {MAX_HELD_BYTES} for a path")));
        }
        let mut content = vec![0; usize::try_from(bytes).expect("the limit fits")];
        self.read(number, &mut content, at)?;
        Page::new(number, content).map_err(|problem| self.damaged(number, problem))
    }

    fn read(&self, page: u64, into: &mut [u8], at: u64) -> Result<(), BoltError> {
        self.file.read_exact_at(into, at).map_err(|error| self.damaged(page, format!("cannot read it: {error}")))
    }

    fn damaged(&self, page: u64, problem: String) -> BoltError {
        BoltError { file: self.path.clone(), page: Some(page), problem }
    }
}

impl<'a> Records<'a> {
    fn new(file: &'a BoltFile, root: Option<Page>, order: Order) -> Result<Records<'a>, BoltError> {
        let path = root.into_iter().map(|root| (root, 0)).collect();
        Ok(Records { file, order, path, visited: 1, before: None })
    }

    /// The next record: key and value.
    ///
    /// # Errors
    /// The file is damaged.
    #[expect(clippy::should_implement_trait, reason = "a lending cursor cannot be an Iterator")]
    pub fn next(&mut self) -> Result<Option<BorrowedRecord<'_>>, BoltError> {
        let file = self.file;
        match self.advance()? {
            Some((page, element)) if element.is_bucket => {
                Err(file.damaged(page.number, "it has a bucket within a bucket, expected a record".to_owned()))
            }
            found => Ok(found.map(|(page, element)| (&page.bytes[element.key], &page.bytes[element.value]))),
        }
    }

    fn advance(&mut self) -> Result<Option<(&Page, LeafElement)>, BoltError> {
        let element = loop {
            let Some((page, read)) = self.path.last_mut() else { return Ok(None) };
            if *read == page.elements {
                self.path.pop();
                continue;
            }
            let element = match self.order {
                Order::Ascending => *read,
                Order::Descending => page.elements - 1 - *read,
            };
            *read += 1;

            if !page.is_branch {
                break element;
            }
            let parent = page.number;
            let child = page.child(element);
            self.descend(parent, child)?;
        };

        let (page, _) = self.path.last().expect("the loop ends at a leaf");
        let found = page.leaf_element(element).map_err(|problem| self.file.damaged(page.number, problem))?;
        let key = &page.bytes[found.key.clone()];
        let in_order = self.before.as_deref().is_none_or(|before| match self.order {
            Order::Ascending => before < key,
            Order::Descending => before > key,
        });
        if !in_order {
            return Err(self.file.damaged(page.number, format!("the key of record {element} is out of order")));
        }

        let before = self.before.get_or_insert_default();
        before.clear();
        before.extend_from_slice(key);
        Ok(Some((page, found)))
    }

    fn descend(&mut self, parent: u64, child: u64) -> Result<(), BoltError> {
        if self.path.len() == MAX_DEPTH {
            return Err(self.file.damaged(parent, format!("the tree has more than {MAX_DEPTH} levels")));
        }
        self.visited += 1;
        if self.visited > self.file.meta.pages {
            return Err(self.file.damaged(parent, format!("page {child} is in the tree twice")));
        }
        let held = self.path.iter().map(|(page, _)| page.bytes.len() as u64).sum();
        self.path.push((self.file.page(child, held)?, 0));
        Ok(())
    }
}

/// What the valid meta page with the larger transaction says. The inner error says why there is none.
fn newest_meta(file: &File) -> io::Result<Result<Meta, String>> {
    let first = meta_at(file, 0)?;
    let second = match &first {
        MetaPage::Meta(meta) => meta_at(file, u64::from(meta.page_bytes))?,
        // Without the first page, the size of a page is not known.
        _ => {
            let mut second = MetaPage::Other;
            for at in (0..=15).map(|power| 1024_u64 << power) {
                second = meta_at(file, at)?;
                if !matches!(second, MetaPage::Other) {
                    break;
                }
            }
            second
        }
    };

    Ok(match (first, second) {
        (MetaPage::Meta(first), MetaPage::Meta(second)) if second.transaction > first.transaction => Ok(second),
        (MetaPage::Meta(meta), _) | (_, MetaPage::Meta(meta)) => Ok(meta),
        (MetaPage::Version(version), _) | (_, MetaPage::Version(version)) => {
            Err(format!("unsupported version {version} of bbolt's format (supported: 2)"))
        }
        (MetaPage::Other, MetaPage::Other) => {
            Err("not a bbolt database, or its first two pages are damaged. Use another file, or copy it again"
                .to_owned())
        }
    })
}

fn meta_at(file: &File, at: u64) -> io::Result<MetaPage> {
    let mut page = [0; META_END];
    match file.read_exact_at(&mut page, at) {
        Ok(()) => Ok(Meta::read(&page)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(MetaPage::Other),
        Err(error) => Err(error),
    }
}
