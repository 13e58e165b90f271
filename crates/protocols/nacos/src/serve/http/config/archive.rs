//! Reads and writes zip archives in memory. Knows no configuration. No entry's name ever becomes a path.

use std::io::{Cursor, Read as _, Write as _};

use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use crate::serve::http::response::excerpt;

/// The bounds of an archive.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// `nacos.max_zip_entries`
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

/// Unpacks all files. The error names the entry that is damaged or exceeds a limit.
pub(super) fn read(packed: &[u8], limits: Limits) -> Result<Vec<Entry>, String> {
    let mut archive = ZipArchive::new(Cursor::new(packed)).map_err(|error| match last_entry_name(packed) {
        Some(name) => format!("the zip file is damaged at or after entry {:?}: {error}", excerpt(&name)),
        None => format!("the file is not a zip file: {error}"),
    })?;
    let (mut entries, mut room) = (Vec::new(), limits.bytes);
    for index in 0..archive.len() {
        let name = archive.name_for_index(index).unwrap_or_default().to_owned();
        let refuse = |problem: String| format!("zip entry {:?} {problem}", excerpt(&name));
        if name.ends_with('/') {
            continue;
        }
        if entries.len() == limits.entries {
            return Err(refuse(format!("exceeds nacos.max_zip_entries = {}: split the file", limits.entries)));
        }
        let file = archive.by_index(index).map_err(|error| refuse(format!("is unreadable: {error}")))?;
        // The declared size may be false, so the bytes are counted. The checksum is verified at the end of the entry.
        let mut content = Vec::new();
        let unpacked = file.take((room as u64).saturating_add(1)).read_to_end(&mut content);
        unpacked.map_err(|error| refuse(format!("is damaged: {error}")))?;
        room = room.checked_sub(content.len()).ok_or_else(|| {
            refuse(format!("exceeds nacos.max_zip_bytes = {} when unpacked: split the file", limits.bytes))
        })?;
        entries.push(Entry { name, content });
    }
    Ok(entries)
}

/// The name in the last local header. A truncated archive has no directory, but it has these headers.
fn last_entry_name(packed: &[u8]) -> Option<String> {
    let header = &packed[memchr::memmem::rfind(packed, b"PK\x03\x04")?..];
    let length = usize::from(u16::from_le_bytes([*header.get(26)?, *header.get(27)?]));
    Some(String::from_utf8_lossy(header.get(30..30 + length)?).into_owned())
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
        let error = read(&packed, Limits { bytes: 1999, ..LIMITS }).unwrap_err();
        assert!(error.contains("\"G/second\" exceeds nacos.max_zip_bytes = 1999"), "{error}");
        let error = read(&packed, Limits { entries: 1, ..LIMITS }).unwrap_err();
        assert!(error.contains("\"G/second\" exceeds nacos.max_zip_entries = 1"), "{error}");
    }

    #[test]
    fn a_damaged_zip_is_refused_with_the_name_of_the_entry() {
        let mut packed = write(&entries()).unwrap();
        let content = memchr::memmem::find(&packed, b"G/second").unwrap() + "G/second".len();
        assert!(read(&packed[..content + 2], LIMITS).unwrap_err().contains("\"G/second\""));
        packed[content + 2] ^= 0x55;
        assert!(read(&packed, LIMITS).unwrap_err().contains("\"G/second\""));
    }

    #[test]
    fn no_changed_byte_of_a_zip_gives_other_content() {
        let packed = write(&entries()).unwrap();
        for index in 0..packed.len() {
            let mut damaged = packed.clone();
            damaged[index] ^= 0xff;
            for entry in read(&damaged, LIMITS).unwrap_or_default() {
                assert_eq!(entry.content, [b'x'; 1000], "byte {index}");
            }
        }
    }
}
