//! Reads and writes zip archives in memory. No entry's name ever becomes a path.

use std::collections::BTreeSet;
use std::io::{Cursor, Read as _, Write as _};

use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use crate::error::Cause;
use crate::serve::http::response::excerpt;

/// The layout of a header with the name of an entry.
struct Header {
    signature: &'static [u8],
    /// The offset of the name's length. Further lengths follow it.
    lengths: usize,
    /// The offset of the name.
    name: usize,
}

/// The header before the content of an entry.
const LOCAL: Header = Header { signature: b"PK\x03\x04", lengths: 26, name: 30 };
/// The record of an entry in the directory at the end.
const RECORD: Header = Header { signature: b"PK\x01\x02", lengths: 28, name: 46 };

impl Header {
    /// The length with this index, of the header at `start`.
    fn length(&self, packed: &[u8], start: usize, index: usize) -> Option<usize> {
        let header = packed.get(start..).filter(|header| header.starts_with(self.signature))?;
        Some(usize::from(u16::from_le_bytes(*header.get(self.lengths + 2 * index..)?.first_chunk()?)))
    }

    fn name(&self, packed: &[u8], start: usize) -> Option<String> {
        let length = self.length(packed, start, 0)?;
        Some(with_slashes(&String::from_utf8_lossy(packed.get(start + self.name..)?.get(..length)?)))
    }
}

/// The bounds of an archive.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// `nacos.max_zip_entries`: the files beside one manifest.
    pub(super) entries: usize,
    /// `nacos.max_zip_bytes`: all entries together, unpacked.
    pub(super) bytes: usize,
}

/// A file of an archive.
#[derive(Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) content: Vec<u8>,
}

/// For a file that is too large. An export has no such limit.
const ADVICE: &str = "export and import one group at a time, or raise the limit";

/// Unpacks all files. The error names the entry that is damaged or exceeds a limit.
pub(super) fn read(packed: &[u8], limits: Limits) -> Result<Vec<Entry>, Cause> {
    let mut archive = ZipArchive::new(Cursor::new(packed)).map_err(|error| match last_entry_name(packed) {
        Some(name) => format!("the zip file is damaged at or after entry {:?}: {error}", excerpt(&name)),
        None => format!("the file is not a zip file: {error}"),
    })?;
    check_directory(&mut archive, packed)?;

    let mut entries = Vec::new();
    let mut room = limits.bytes;
    let mut has_manifest = false;
    for index in 0..archive.len() {
        let name = name_at(&mut archive, index);
        let refuse = |problem: String| format!("zip entry {:?} {problem}", excerpt(&name));
        if name.ends_with('/') {
            continue;
        }

        has_manifest |= super::manifest::is_manifest(&name);
        if entries.len() == limits.entries + usize::from(has_manifest) {
            let text = refuse(format!("exceeds nacos.max_zip_entries = {}: {ADVICE}", limits.entries));
            return Err(Cause::limit("nacos.max_zip_entries", text));
        }

        let file = archive.by_index(index).map_err(|error| refuse(format!("is unreadable: {error}")))?;
        // The declared size may be false, so the bytes are counted. The checksum is verified at the end of the entry.
        let mut content = Vec::new();
        let unpacked = file.take((room as u64).saturating_add(1)).read_to_end(&mut content);
        unpacked.map_err(|error| refuse(format!("is damaged: {error}")))?;
        room = room.checked_sub(content.len()).ok_or_else(|| {
            let text = refuse(format!("exceeds nacos.max_zip_bytes = {} when unpacked: {ADVICE}", limits.bytes));
            Cause::limit("nacos.max_zip_bytes", text)
        })?;
        entries.push(Entry { name, content });
    }
    Ok(entries)
}

/// Like Nacos, it reads a name as UTF-8 also without the flag for that, which macOS does not set.
fn name_at(archive: &mut ZipArchive<Cursor<&[u8]>>, index: usize) -> String {
    let text = archive.by_index_raw(index).ok().and_then(|file| String::from_utf8(file.name_raw().to_vec()).ok());
    // Another name is in a code page that the file does not state. A guess could store the configuration under a wrong name.
    let unknown =
        || archive.name_for_index(index).unwrap_or_default().replace(|sign: char| !sign.is_ascii(), "\u{fffd}");
    with_slashes(&text.unwrap_or_else(unknown))
}

/// Some programs on Windows write backslashes.
fn with_slashes(name: &str) -> String {
    name.replace('\\', "/")
}

/// No checksum covers the directory. Without this check, its damage would rename or drop an entry.
fn check_directory(archive: &mut ZipArchive<Cursor<&[u8]>>, packed: &[u8]) -> Result<(), String> {
    let offset = |start: u64| usize::try_from(start).unwrap_or(usize::MAX);
    let refuse = |name: &str, problem: &str| format!("zip entry {:?} {problem}", excerpt(name));
    let mut listed = BTreeSet::new();
    for index in 0..archive.len() {
        let name = with_slashes(archive.name_for_index(index).unwrap_or_default());
        let file = archive.by_index_raw(index).map_err(|error| refuse(&name, &format!("is unreadable: {error}")))?;
        let record = offset(file.central_header_start());
        if LOCAL.name(packed, offset(file.header_start())) != RECORD.name(packed, record) {
            return Err(refuse(&name, "is damaged: its header has another name"));
        }
        listed.insert(record);
    }
    let mut record = offset(archive.central_directory_start());
    let mut names = BTreeSet::new();
    while let Some(name) = RECORD.name(packed, record) {
        if !listed.contains(&record) || !names.insert(name.clone()) {
            return Err(refuse(&name, "is repeated, or the directory of the zip file is damaged"));
        }
        // The name, the extra fields and the comment follow the record.
        record += RECORD.name + (0..3).filter_map(|index| RECORD.length(packed, record, index)).sum::<usize>();
    }
    Ok(())
}

/// The name in the last local header. A truncated archive has no directory, but it has these headers.
fn last_entry_name(packed: &[u8]) -> Option<String> {
    LOCAL.name(packed, memchr::memmem::rfind(packed, LOCAL.signature)?)
}

/// Packs files with different names.
pub(super) fn write(entries: &[Entry]) -> ZipResult<Vec<u8>> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    for entry in entries {
        archive.start_file(entry.name.as_str(), options)?;
        archive.write_all(&entry.content)?;
    }
    Ok(archive.finish()?.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { entries: 2, bytes: 2000 };

    fn entries() -> [Entry; 2] {
        ["G/first", "G/second"].map(|name| Entry { name: name.to_owned(), content: vec![b'x'; 1000] })
    }

    #[test]
    fn a_zip_past_a_limit_is_refused_with_the_name_of_the_entry() {
        let packed = write(&entries()).unwrap();
        assert_eq!(read(&packed, LIMITS).unwrap(), entries());
        let error = read(&packed, Limits { bytes: 1999, ..LIMITS }).unwrap_err().text;
        assert!(error.contains("\"G/second\" exceeds nacos.max_zip_bytes = 1999"), "{error}");
        assert!(error.contains("export and import one group at a time"), "{error}");
        let error = read(&packed, Limits { entries: 1, ..LIMITS }).unwrap_err().text;
        assert!(error.contains("\"G/second\" exceeds nacos.max_zip_entries = 1"), "{error}");
    }

    #[test]
    fn a_damaged_zip_is_refused_with_the_name_of_the_entry() {
        let mut packed = write(&entries()).unwrap();
        let content = memchr::memmem::find(&packed, b"G/second").unwrap() + "G/second".len();
        assert!(read(&packed[..content + 2], LIMITS).unwrap_err().text.contains("\"G/second\""));
        packed[content + 2] ^= 0x55;
        assert!(read(&packed, LIMITS).unwrap_err().text.contains("\"G/second\""));
    }

    #[test]
    fn no_changed_bit_of_a_zip_renames_changes_or_drops_an_entry() {
        let packed = write(&entries()).unwrap();
        for bit in 0..packed.len() * 8 {
            let mut damaged = packed.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            // An import refuses an archive without entries.
            let found = read(&damaged, LIMITS).unwrap_or_default();
            assert!(found.is_empty() || found == entries(), "bit {bit}");
        }
    }

    #[test]
    fn a_name_is_read_as_utf_8_without_its_flag_and_no_code_page_is_guessed() {
        for (bytes, wanted) in [("订".as_bytes(), "G/订"), (b"\xe0\xe1\xe2", "G/\u{fffd}\u{fffd}\u{fffd}")] {
            let mut packed = write(&[Entry { name: "G/???".to_owned(), content: vec![] }]).unwrap();
            while let Some(place) = memchr::memmem::find(&packed, b"G/???") {
                packed[place + 2..place + 5].copy_from_slice(bytes);
            }
            assert_eq!(read(&packed, LIMITS).unwrap()[0].name, wanted);
        }
    }

    #[test]
    fn a_backslash_separates_as_a_slash_does_and_a_repeated_name_is_refused() {
        let pack =
            |names: [&str; 2]| write(&names.map(|name| Entry { name: name.to_owned(), content: vec![] })).unwrap();
        assert_eq!(read(&pack(["G\\a", "G/b"]), LIMITS).unwrap()[0].name, "G/a");
        let mut repeated = pack(["G/first", "G/other"]);
        while let Some(place) = memchr::memmem::find(&repeated, b"other") {
            repeated[place..place + 5].copy_from_slice(b"first");
        }
        assert!(read(&repeated, LIMITS).unwrap_err().text.contains("\"G/first\" is repeated"));
    }
}
