//! One folder of a bucket as an object store. Every call blocks, and every wait has a timeout.

use std::io::{self, ErrorKind, Read};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use backup::ObjectStore;
use bytes::Bytes;
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{
    GetOptions, GetRange, ListResult, MultipartUpload, ObjectStore as _, ObjectStoreExt as _, PutPayload,
};
use tokio::task::JoinHandle;
use tokio_stream::{Stream, StreamExt as _};

use super::retry::{Failure, Retry};
use super::{Shared, runtime};

/// The length of a part. An upload holds two: one is sent while the next is filled.
pub(crate) const PART_BYTES: usize = 8 << 20;
/// The slowest upload that succeeds, in bytes per second.
const UPLOAD_RATE_MIN: usize = 64 << 10;
/// A page has up to 1,000 names.
const PAGES_MAX: usize = 10_000;
/// The server may take minutes to join the parts of an object.
const COMPLETION_TIMEOUT_FACTOR: u32 = 10;

pub(super) struct S3Store {
    pub(super) shared: Arc<Shared>,
    /// Empty, or with a `/` at its end.
    pub(super) prefix: String,
    pub(super) retry: Retry,
    pub(super) listed_bytes: u64,
}

impl S3Store {
    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}{name}", self.prefix)).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
    }

    /// Lists one level. Each page has its own timeout.
    fn pages(&self, mut take: impl FnMut(ListResult)) -> io::Result<()> {
        let prefix = Some(self.prefix.as_str()).filter(|prefix| !prefix.is_empty());
        let mut page_token = None;
        for _ in 0..PAGES_MAX {
            let options = PaginatedListOptions { delimiter: Some("/".into()), page_token, ..Default::default() };
            let page = self.retry.run(|| {
                self.shared.try_once(self.shared.timeout, self.shared.client()?.list_paginated(prefix, options.clone()))
            })?;
            take(page.result);
            page_token = page.page_token.filter(|token| !token.is_empty());
            if page_token.is_none() {
                return Ok(());
            }
        }
        Err(io::Error::other(format!("S3: the listing has more than {PAGES_MAX} pages. Lower backup.keep")))
    }

    /// The name below the prefix. The marker that some consoles put for the folder itself has none.
    fn name(&self, path: &Path) -> Option<String> {
        path.as_ref().strip_prefix(&self.prefix).filter(|name| !name.is_empty()).map(str::to_owned)
    }

    fn upload_timeout(&self, bytes: usize) -> Duration {
        self.shared.timeout + Duration::from_secs((bytes / UPLOAD_RATE_MIN) as u64)
    }

    /// Uploads in parts. The object appears only at the end; a failure deletes the parts.
    fn put_in_parts(&self, client: &AmazonS3, path: &Path, first: PutPayload, parts: &mut Parts<'_>) -> io::Result<()> {
        let timeout = self.shared.timeout;
        let mut upload = self.shared.wait(timeout, client.put_multipart(path))?;
        let sent = self.send_parts(&mut *upload, first, parts);
        let result = sent.and_then(|()| self.shared.wait(timeout * COMPLETION_TIMEOUT_FACTOR, upload.complete()));
        if result.is_err() {
            // The first error tells more. If this fails too, the parts stay until a lifecycle rule deletes them.
            let _ = self.shared.wait(timeout, upload.abort());
        }
        result.map(drop)
    }

    fn send_parts(&self, upload: &mut dyn MultipartUpload, first: PutPayload, parts: &mut Parts<'_>) -> io::Result<()> {
        let mut part = first;
        while part.content_length() > 0 {
            let timeout = self.upload_timeout(part.content_length());
            let mut sending = Sending(runtime()?.spawn(upload.put_part(part)));
            part = parts.next_part()?;
            self.shared.wait(timeout, async { (&mut sending.0).await? })?;
        }
        Ok(())
    }
}

/// A part on its way. It is cancelled when nobody waits for it.
struct Sending(JoinHandle<object_store::Result<()>>);

impl Drop for Sending {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Cuts pieces of any length into parts, without a copy.
struct Parts<'a> {
    pieces: std::iter::Fuse<&'a mut dyn Iterator<Item = io::Result<Bytes>>>,
    rest: Bytes,
    count: usize,
    bytes: u64,
}

impl Parts<'_> {
    /// Only the last part is short. Behind it, parts are empty.
    fn next_part(&mut self) -> io::Result<PutPayload> {
        let mut chunks = Vec::new();
        let mut room = part_bytes(self.count);
        while room > 0 {
            if self.rest.is_empty() {
                let Some(piece) = self.pieces.next() else { break };
                self.rest = piece?;
                continue;
            }
            let chunk = self.rest.split_to(room.min(self.rest.len()));
            room -= chunk.len();
            self.bytes += chunk.len() as u64;
            chunks.push(chunk);
        }
        self.count += 1;
        Ok(chunks.into_iter().collect())
    }
}

/// An object has at most 10,000 parts, and some servers want them all of one length. So they grow only behind 39 GiB.
pub(crate) fn part_bytes(index: usize) -> usize {
    PART_BYTES << (index / 1000).saturating_sub(4).min(6)
}

impl ObjectStore for S3Store {
    fn list(&mut self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let mut bytes = 0u64;
        self.pages(|page| {
            for object in &page.objects {
                names.extend(self.name(&object.location));
                bytes = bytes.saturating_add(object.size);
            }
        })?;
        self.listed_bytes = bytes;
        names.sort_unstable();
        Ok(names)
    }

    fn visit(&mut self, show: &mut dyn FnMut(&str)) -> io::Result<()> {
        self.pages(|page| {
            page.objects.iter().filter_map(|object| self.name(&object.location)).for_each(|name| show(&name));
        })
    }

    fn folders(&mut self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        self.pages(|page| names.extend(page.common_prefixes.iter().filter_map(|path| self.name(path))))?;
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    fn listed_bytes(&self) -> u64 {
        self.listed_bytes
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        let client = self.shared.client()?;
        let path = self.path(name)?;
        let mut parts = Parts { pieces: Iterator::fuse(pieces), rest: Bytes::new(), count: 0, bytes: 0 };
        let first = parts.next_part()?;
        if first.content_length() < PART_BYTES {
            self.shared.wait(self.upload_timeout(first.content_length()), client.put(&path, first))?;
        } else {
            self.put_in_parts(&client, &path, first, &mut parts)?;
        }
        Ok(parts.bytes)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let shared = &*self.shared;
        let retry = self.retry;
        let path = self.path(name)?;
        let mut download =
            Download { shared, retry, path, chunks: None, offset: 0, length: u64::MAX, rest: Bytes::new() };
        download.chunks = Some(retry.run(|| download.request())?);
        Ok(Box::new(download))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let client = self.shared.client()?;
        let path = self.path(name)?;
        match self.shared.wait(self.shared.timeout, client.delete(&path)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

type Chunks = Pin<Box<dyn Stream<Item = object_store::Result<Bytes>>>>;

/// An object that is being read. Each chunk has its own timeout, so the whole may take any time.
struct Download<'a> {
    shared: &'a Shared,
    retry: Retry,
    path: Path,
    /// `None` after an error. The next attempt asks for the rest.
    chunks: Option<Chunks>,
    /// The bytes that have arrived, and those of the whole object.
    offset: u64,
    length: u64,
    rest: Bytes,
}

impl Download<'_> {
    fn request(&mut self) -> Result<Chunks, Failure> {
        let range = (self.offset > 0).then_some(GetRange::Offset(self.offset));
        let client = self.shared.client()?;
        let options = GetOptions { range, ..GetOptions::default() };
        let answer = self.shared.try_once(self.shared.timeout, client.get_opts(&self.path, options))?;
        self.length = answer.meta.size;
        Ok(Box::pin(answer.into_stream().fuse()))
    }

    fn next_chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        let mut chunks = match self.chunks.take() {
            Some(chunks) => chunks,
            None if self.offset == self.length => return Ok(None),
            None => self.request()?,
        };
        let chunk = self.shared.try_once(self.shared.timeout, async { chunks.next().await.transpose() })?;
        self.offset += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
        self.chunks = Some(chunks);
        Ok(chunk)
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(chunk) = self.retry.run(|| self.next_chunk())? else { return Ok(0) };
            self.rest = chunk;
        }
        let count = buffer.len().min(self.rest.len());
        buffer[..count].copy_from_slice(&self.rest.split_to(count));
        Ok(count)
    }
}
