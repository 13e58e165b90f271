//! Files are read as they were written, and every damage is an error.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::{BoltError, BoltFile, BoltRecord, BoltWriter, Order};

type Content = BTreeMap<Vec<u8>, Vec<u8>>;

/// Keys of these lengths with values of these lengths.
fn content(records: u32, key_bytes: usize, value_bytes: fn(u32) -> usize) -> Content {
    let key = |number: u32| [&number.to_be_bytes()[..], &vec![b'k'; key_bytes - 4]].concat();
    (0..records).map(|number| (key(number), vec![number.to_le_bytes()[0]; value_bytes(number)])).collect()
}

fn records(content: &Content) -> impl Iterator<Item = BoltRecord> {
    content.iter().map(|(key, value)| (key.clone(), value.clone()))
}

fn write(path: &Path, buckets: &[(&'static str, &Content)]) {
    let mut writer = BoltWriter::new();
    for &(name, content) in buckets {
        writer.add_bucket(name, move || records(content));
    }
    let mut file = File::create(path).unwrap();
    writer.write(&mut file).unwrap();
    assert_eq!(file.metadata().unwrap().len(), writer.bytes());
}

fn read(path: &Path, bucket: &str, order: Order) -> Result<Vec<BoltRecord>, BoltError> {
    let file = BoltFile::open(path)?;
    let mut records = file.records(bucket.as_bytes(), order)?;
    let mut read = Vec::new();
    while let Some((key, value)) = records.next()? {
        read.push((key.to_vec(), value.to_vec()));
    }
    Ok(read)
}

#[test]
fn records_are_read_as_they_were_written() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let small = content(3, 4, |_| 0);
    let many = content(30_000, 17, |number| number as usize % 90);
    let large = content(40, 17, |number| if number % 3 == 0 { 20_000 } else { 1000 });
    let long_keys = content(9, 5000, |_| 10);
    write(
        &path,
        &[("small", &small), ("empty", &Content::new()), ("many", &many), ("large", &large), ("keys", &long_keys)],
    );
    for (name, content) in [("small", &small), ("many", &many), ("large", &large), ("keys", &long_keys)] {
        let mut expected: Vec<BoltRecord> = records(content).collect();
        assert!(read(&path, name, Order::Ascending).unwrap() == expected, "{name}");
        expected.reverse();
        assert!(read(&path, name, Order::Descending).unwrap() == expected, "{name}, descending");
    }
    assert_eq!(read(&path, "empty", Order::Ascending).unwrap(), []);
    let file = BoltFile::open(&path).unwrap();
    assert!(file.has_bucket(b"many").unwrap() && !file.has_bucket(b"empty").unwrap());
}

#[test]
fn a_file_without_buckets_is_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    write(&path, &[]);
    assert_eq!(read(&path, "any", Order::Ascending).unwrap(), []);
}

#[test]
fn no_damage_panics_and_structure_is_checked() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let content = content(400, 17, |_| 30);
    write(&path, &[("key", &content)]);
    let whole = fs::read(&path).unwrap();
    let expected: Vec<BoltRecord> = records(&content).collect();
    let file = File::options().write(true).open(&path).unwrap();
    let mut refused = 0;
    for at in (0..whole.len()).filter(|at| at % 4096 < 200) {
        for bits in [0x01, 0x80, 0xff] {
            file.write_all_at(&[whole[at] ^ bits], at as u64).unwrap();
            match read(&path, "key", Order::Ascending) {
                // Values have no checksum, the first page has a copy, and some fields do not matter.
                Ok(found) => assert!(found.len() <= expected.len()),
                Err(error) => {
                    assert_eq!(error.file, path);
                    refused += 1;
                }
            }
        }
        file.write_all_at(&whole[at..=at], at as u64).unwrap();
    }
    assert!(refused > 500, "{refused}");
    assert!(read(&path, "key", Order::Ascending).unwrap() == expected);
}

#[test]
fn each_refusal_names_file_page_and_problem() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    let content = content(400, 17, |_| 30);
    write(&path, &[("key", &content)]);
    let whole = fs::read(&path).unwrap();
    let check = |change: &dyn Fn(&mut Vec<u8>), expected: &str| {
        let mut changed = whole.clone();
        change(&mut changed);
        fs::write(&path, changed).unwrap();
        let refused = read(&path, "key", Order::Ascending).map(|records| records.len()).unwrap_err().to_string();
        assert_eq!(refused, format!("{}: {expected}", path.display()));
    };
    let length = whole.len();
    let foreign = "not a bbolt database, or its first two pages are damaged. Use another file, or copy it again";
    check(&Vec::clear, foreign);
    check(&|bytes| bytes.truncate(50), foreign);
    check(&|bytes| bytes[..8192].fill(7), foreign);
    let short = format!("truncated: it has 9000 bytes, expected {length}. Copy the file again");
    check(&|bytes| bytes.truncate(9000), &short);
    let page = |number: usize, offset: usize| number * 4096 + offset;
    let check = |change: &dyn Fn(&mut Vec<u8>), damage: &str| check(change, &format!("{damage}. Copy the file again"));
    check(&|bytes| bytes[page(3, 0)] = 9, "damaged page 3: it says that it is page 9");
    check(&|bytes| bytes[page(3, 8)] = 16, "damaged page 3: it is of kind 16, expected a branch (1) or a leaf (2)");
    check(&|bytes| bytes[page(3, 11)] = 1, "damaged page 3: it has 4096 bytes, too few for 320 elements");
    check(&|bytes| bytes[page(3, 12)] = 200, "damaged page 3: it has 201 pages, more than are left in the file");
    check(&|bytes| bytes[page(3, 16 + 14)] = 1, "damaged page 3: record 0 ends at byte 66623 of 4096");
    check(
        &|bytes| bytes.copy_within(page(2, 16)..page(3, 0), page(3, 16)),
        "damaged page 3: the key of record 0 is out of order",
    );
}

#[test]
fn pages_that_contain_themselves_come_to_an_end() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    write(&path, &[("key", &content(10_000, 17, |_| 30))]);
    let mut bytes = fs::read(&path).unwrap();
    // The page before the last one is the root of the bucket.
    let root = bytes.len() / 4096 - 2;
    bytes[root * 4096 + 24..][..8].copy_from_slice(&(root as u64).to_le_bytes());
    fs::write(&path, bytes).unwrap();
    let refused = read(&path, "key", Order::Ascending).map(|records| records.len()).unwrap_err();
    assert_eq!((refused.page, refused.problem.as_str()), (Some(root as u64), "the tree has more than 32 levels"));
}

#[test]
fn a_file_in_use_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db");
    write(&path, &[]);
    let server = File::open(&path).unwrap();
    server.lock().unwrap();
    let refused = BoltFile::open(&path).map(drop).unwrap_err();
    assert_eq!(refused.problem, "in use: stop the server that has it open");
}
