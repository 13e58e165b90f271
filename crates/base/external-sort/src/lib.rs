//! External merge sort, for records that need not fit into memory. A full buffer goes to a temporary file in order of the keys, as a
//! *run*. Reading merges the runs. The content of a record is opaque to it.
//!
//! ```text
//! record    u32 length of the key, u32 length of the value, key, value; all numbers little-endian
//! ```

mod merge;
mod scratch;

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;

pub use merge::{Records, Sorted};
pub use scratch::Scratch;

/// The two lengths before a record.
const HEAD_BYTES: usize = 8;
/// Bytes that are written at once.
const WRITE_BYTES: usize = 256 << 10;

/// Takes records in any order.
pub struct Sorter {
    scratch: Scratch,
    file: File,
    /// Where each run stands in the file.
    runs: Vec<Range<u64>>,
    /// Records that are not in the file yet.
    buffer: Vec<u8>,
    /// Where each of them begins.
    places: Vec<u32>,
}

impl Sorter {
    /// Begins without records.
    ///
    /// # Errors
    /// No temporary file can be made.
    pub fn new(scratch: &Scratch) -> io::Result<Sorter> {
        let buffer = Vec::with_capacity(scratch.buffer_bytes());
        let places = Vec::new();
        Ok(Sorter { scratch: scratch.clone(), file: scratch.file()?, runs: Vec::new(), buffer, places })
    }

    /// Takes a record. The value is the concatenation of `value`.
    ///
    /// # Errors
    /// The temporary file cannot be written, or the record has 4 GiB and more.
    pub fn push(&mut self, key: &[u8], value: &[&[u8]]) -> io::Result<()> {
        let value_bytes = value.iter().map(|part| part.len()).sum::<usize>();
        let held = self.buffer.len() + self.places.len() * size_of::<u32>();
        if held + HEAD_BYTES + key.len() + value_bytes > self.scratch.buffer_bytes() {
            self.write_run()?;
        }
        let length = |bytes: usize| u32::try_from(bytes).map_err(|_| io::Error::other("a record has more than 4 GiB"));
        let lengths = [length(key.len())?, length(value_bytes)?];
        self.places.push(length(self.buffer.len())?);
        self.buffer.extend(lengths.iter().flat_map(|length| length.to_le_bytes()));
        self.buffer.extend_from_slice(key);
        for part in value {
            self.buffer.extend_from_slice(part);
        }
        Ok(())
    }

    /// Ends with the records in order of their keys. Those with equal keys stay as they came.
    ///
    /// # Errors
    /// The temporary file cannot be written.
    pub fn finish(mut self) -> io::Result<Sorted> {
        self.write_run()?;
        Ok(Sorted::new(self.file, self.runs))
    }

    fn write_run(&mut self) -> io::Result<()> {
        let Sorter { scratch, file, runs, buffer, places } = self;
        if places.is_empty() {
            return Ok(());
        }
        let held: &[u8] = buffer;
        places.sort_unstable_by(|one, other| parts(held, *one).0.cmp(parts(held, *other).0).then(one.cmp(other)));
        let begin = runs.last().map_or(0, |run| run.end);
        let mut end = begin;
        let mut write = || {
            let mut output = BufWriter::with_capacity(WRITE_BYTES, &*file);
            for place in &*places {
                let (_, record) = parts(held, *place);
                output.write_all(record)?;
                end += record.len() as u64;
            }
            output.flush()
        };
        write().map_err(|problem| scratch.explain(&problem))?;
        runs.push(begin..end);
        buffer.clear();
        places.clear();
        Ok(())
    }
}

/// The key of the record that begins there, and the whole record.
fn parts(buffer: &[u8], place: u32) -> (&[u8], &[u8]) {
    let record = &buffer[place as usize..];
    let [key_bytes, value_bytes] = lengths(record.first_chunk().expect("a record begins with two lengths"));
    let key_end = HEAD_BYTES + key_bytes;
    (&record[HEAD_BYTES..key_end], &record[..key_end + value_bytes])
}

/// The lengths of key and value.
fn lengths(head: &[u8; HEAD_BYTES]) -> [usize; 2] {
    let &[a, b, c, d, e, f, g, h] = head;
    [[a, b, c, d], [e, f, g, h]].map(|length| u32::from_le_bytes(length) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    type Record = (Vec<u8>, Vec<u8>);

    fn sorted(records: &[Record], buffer_bytes: usize) -> Sorted {
        let folder = tempfile::tempdir().unwrap();
        let mut sorter = Sorter::new(&Scratch::with_buffer(folder.path(), buffer_bytes)).unwrap();
        for (key, value) in records {
            let (begin, end) = value.split_at(value.len() / 2);
            sorter.push(key, &[begin, end]).unwrap();
        }
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "the file has no name");
        sorter.finish().unwrap()
    }

    fn read(sorted: &Sorted) -> Vec<Record> {
        let mut records = sorted.records().unwrap();
        let mut read = Vec::new();
        while let Some((key, value)) = records.next().unwrap() {
            read.push((key.to_vec(), value.to_vec()));
        }
        read
    }

    #[test]
    fn records_come_in_order_and_equal_keys_as_they_were_pushed() {
        let record = |number: u32| {
            let key = number.wrapping_mul(2_654_435_761) % 700;
            let length = if number.is_multiple_of(97) { 5000 } else { number as usize % 40 };
            (key.to_string().into_bytes(), [number.to_be_bytes().to_vec(), vec![7; length]].concat())
        };
        let records: Vec<Record> = (0..3000).map(record).collect();
        let mut expected = records.clone();
        // Values begin with the place of the record, and sorting is stable.
        expected.sort_by(|(one, _), (other, _)| one.cmp(other));
        // One record a run, some, and all in one.
        for buffer_bytes in [1, 3000, 64 << 20] {
            let sorted = sorted(&records, buffer_bytes);
            assert!(read(&sorted) == expected, "{buffer_bytes}");
            assert!(read(&sorted) == expected, "it can be read again");
        }
        assert!(read(&sorted(&[], 100)).is_empty());
        let empty = vec![(Vec::new(), Vec::new())];
        assert_eq!(read(&sorted(&empty, 100)), empty);
    }

    #[test]
    fn a_folder_that_cannot_be_written_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("missing");
        let refused = Sorter::new(&Scratch::new(&missing)).err().unwrap().to_string();
        assert!(refused.contains(missing.to_str().unwrap()), "{refused}");
    }
}
