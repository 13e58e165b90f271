//! Compressed files and archives, recognised by their first bytes, so that no reader calls them damaged.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The mark of each format, its offset, and the command that unpacks it.
const FORMATS: [(&[u8], usize, &str); 7] = [
    (b"\x1f\x8b", 0, "gunzip"),
    (b"\x28\xb5\x2f\xfd", 0, "unzstd"),
    (b"\xfd7zXZ", 0, "unxz"),
    (b"1AY&SY", 4, "bunzip2"),
    (b"\x04\x22\x4d\x18", 0, "unlz4"),
    (b"PK\x03\x04", 0, "unzip"),
    (b"\0ustar", 256, "tar -xf"),
];

/// The bytes at the beginning of a file that tell its format.
const HEAD_BYTES: u64 = 512;

/// The first bytes of a file: enough to tell its format.
///
/// # Errors
/// It cannot be read.
pub fn head(file: &Path) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    File::open(file)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// A sentence on how to unpack a file that begins with `head`. `None` if it is not packed.
#[must_use]
pub fn advice(head: &[u8]) -> Option<String> {
    let is_marked = |mark: &[u8], offset: usize| head.get(offset..).is_some_and(|rest| rest.starts_with(mark));
    let (.., command) = FORMATS.iter().find(|(mark, offset, _)| is_marked(mark, *offset))?;
    Some(format!("compressed file or archive. Unpack it with `{command}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packed_file_names_the_command_that_unpacks_it() {
        let archive = [&[0; 257][..], b"ustar  "].concat();
        for (head, command) in [(&b"\x1f\x8b\x08\0"[..], "gunzip"), (b"BZh91AY&SY", "bunzip2"), (&archive, "tar -xf")] {
            assert!(advice(head).unwrap().ends_with(&format!("`{command}`")), "{command}");
            assert!(crate::text::decode(head).unwrap_err().contains(command), "{command}");
        }
        assert_eq!([advice(b""), advice(b"BZh is text")], [None, None]);
    }
}
