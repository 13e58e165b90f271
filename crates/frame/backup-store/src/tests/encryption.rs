//! Encrypted objects in a folder, and all ways to spoil them.
#![expect(deprecated, reason = "age-keygen makes X25519 keys by default")]

use std::fs;
use std::io::{ErrorKind, Read as _};

use age::secrecy::ExposeSecret as _;
use backup::{FolderStore, ObjectStore};
use bytes::Bytes;
use tempfile::TempDir;
use test_kit::Random;

use super::{assert_says, get, put};
use crate::{Identities, Recipients};

/// The plain bytes of one chunk of age.
const CHUNK_BYTES: usize = 64 << 10;

/// A public and a secret key.
fn classic() -> (String, String) {
    let key = age::x25519::Identity::generate();
    (key.to_public().to_string(), key.to_string().expose_secret().to_owned())
}

fn post_quantum() -> (String, String) {
    let key = age::pq::Identity::generate();
    (key.to_public().to_string(), key.to_string().expose_secret().to_owned())
}

fn identities(text: &str) -> std::io::Result<Identities> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    Identities::read(file.path())
}

fn stores(public: &[String], secret: &str) -> (TempDir, Box<dyn ObjectStore>, Box<dyn ObjectStore>) {
    let folder = tempfile::tempdir().unwrap();
    let writer = Recipients::parse(public).unwrap().wrap(Box::new(FolderStore::open(folder.path()).unwrap()));
    let reader = identities(secret).unwrap().wrap(Box::new(FolderStore::open_existing(folder.path()).unwrap()));
    (folder, writer, reader)
}

#[test]
fn objects_of_any_length_come_back_with_any_of_their_keys() {
    let first = classic();
    let second = classic();
    let quantum = post_quantum();
    let several = format!("# created: today\r\n{}\r\n\r\n  {}  \r\n", classic().1, second.1);
    for (public, secret) in [(vec![first.0, second.0], several), (vec![quantum.0], quantum.1)] {
        let (folder, mut writer, mut reader) = stores(&public, &secret);
        for length in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
            let plain = Random::new(1).bytes(length);
            let written = writer.put("name", &mut plain.chunks(40_000).map(Bytes::copy_from_slice).map(Ok)).unwrap();
            assert_eq!(written, folder.path().join("name").metadata().unwrap().len());
            assert!(get(&mut *reader, "name").unwrap() == plain, "{length} bytes");
        }
        assert_eq!(get(&mut *writer, "name").unwrap_err().kind(), ErrorKind::Unsupported);
    }
}

#[test]
fn a_changed_or_truncated_object_is_an_error() {
    let (public, secret) = classic();
    let (folder, mut writer, mut reader) = stores(&[public], &secret);
    let file = folder.path().join("name");
    let mut random = Random::new(56);
    put(&mut *writer, "name", &vec![7; CHUNK_BYTES + 1]).unwrap();
    let whole = fs::read(&file).unwrap();
    // The last chunk has one byte and a tag of 16.
    let last_chunk = whole.len() - 17;
    let payload = whole.len() - 17 - CHUNK_BYTES - 16;
    let in_header: Vec<usize> = (0..30).map(|_| random.index(payload)).collect();
    for place in in_header.into_iter().chain([0, payload, last_chunk, whole.len() - 1]) {
        let mut changed = whole.clone();
        changed[place] ^= 1 << random.below(8);
        for bytes in [&changed[..], &whole[..place]] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(
                get(&mut *reader, "name").err().map(|error| error.kind()),
                Some(ErrorKind::InvalidData),
                "at {place}"
            );
        }
    }
    let endless = b"age-encryption.org/v1\n-> ".chain(std::io::repeat(b'a'));
    assert_says(&identities(&secret).unwrap().decrypt(endless).err().unwrap(), "damaged");
}

#[test]
fn a_plain_a_swapped_and_a_foreign_object_are_refused() {
    let (public, secret) = classic();
    let (folder, mut writer, mut reader) = stores(std::slice::from_ref(&public), &secret);
    let file = |name: &str| folder.path().join(name);
    put(&mut *writer, "first", b"content").unwrap();
    fs::copy(file("first"), file("second")).unwrap();
    assert_says(&get(&mut *reader, "second").unwrap_err(), "written as first");
    fs::write(file("plain"), "content").unwrap();
    assert_says(&get(&mut *reader, "plain").unwrap_err(), "not encrypted");
    let open = |secret: &str| identities(secret).unwrap().decrypt(fs::File::open(file("second")).unwrap());
    assert_says(&open(&classic().1).err().unwrap(), "no key in the identity file fits");
    assert_eq!(std::io::read_to_string(open(&secret).unwrap()).unwrap(), "content");

    let by_hand = age::encrypt(&public.parse::<age::x25519::Recipient>().unwrap(), b"content").unwrap();
    fs::write(file("by-hand"), by_hand).unwrap();
    assert_eq!(get(&mut *reader, "by-hand").unwrap(), b"content");
}

#[test]
fn a_key_in_the_wrong_place_is_named_and_not_shown() {
    let (public, secret) = classic();
    for (keys, words) in [
        (vec![public.clone(), secret.clone()], "item 2 is a secret key"),
        (vec!["hidden".to_owned()], "item 1 is no public key"),
        (vec![public.clone(), post_quantum().0], "cannot mix"),
        (vec![public.clone(); 33], "use 1 to 32"),
        (vec![], "use 1 to 32"),
    ] {
        assert_says(&Recipients::parse(&keys).err().unwrap(), words);
    }
    for (text, words) in
        [(&public[..], "line 1 is a public key"), (&secret[..60], "line 1 is no secret key"), ("#\n", "no key")]
    {
        assert_says(&identities(text).err().unwrap(), words);
    }
}
