//! Records of every version.

use super::{counted, creation, transaction};
use crate::digest::Digest;
use crate::transaction::{Change, Transaction};

fn read(kind: i32, body: &[u8]) -> Transaction {
    Transaction::read(&transaction(7, 9, kind, body)).unwrap()
}

fn refusal(kind: i32, body: &[u8]) -> String {
    Transaction::read(&transaction(7, 9, kind, body)).unwrap_err().to_string()
}

/// What servers from 3.6 on write behind a transaction.
const DIGEST: [u8; 12] = [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 5];

#[test]
fn the_oldest_creations_do_not_count_for_the_parent() {
    let body = creation("/a", false, 3);
    for (body, expected) in [(&body[..], Some(3)), (&body[..body.len() - 4], None)] {
        let Change::Create { path, parent_children_created, .. } = read(1, body).change else {
            panic!("it is a creation")
        };
        assert_eq!((path.as_str(), parent_children_created), ("/a", expected));
    }
}

#[test]
fn a_session_ends_with_and_without_the_paths_of_its_nodes_and_a_digest() {
    let one = [&1_i32.to_be_bytes()[..], &counted(b"/abc")].concat();
    assert_eq!(one.len(), DIGEST.len(), "only the first number tells a path from a digest");
    let digest = Some(Digest { version: 2, sum: 5 });
    let check = |body: &[u8], expected: &[&str], digest: Option<Digest>| {
        let read = read(-11, body);
        let paths = expected.iter().map(|path| (*path).to_owned()).collect();
        assert_eq!((read.change, read.digest), (Change::CloseSession { paths }, digest));
    };
    check(&[], &[], None);
    check(&DIGEST, &[], digest);
    check(&one, &["/abc"], None);
    check(&[&one[..], &DIGEST].concat(), &["/abc"], digest);
    check(&[&[0; 4][..], &DIGEST].concat(), &[], digest);
}

#[test]
fn a_transaction_with_an_error_changes_nothing() {
    let part = |kind: i32, body: &[u8]| [&kind.to_be_bytes()[..], &counted(body)].concat();
    let several = |parts: &[Vec<u8>]| [&2_i32.to_be_bytes()[..], &parts.concat()].concat();
    let delete = part(2, &counted(b"/a"));
    let deletion = || Change::Delete { path: "/a".to_owned() };
    assert_eq!(
        read(14, &several(&[delete.clone(), delete.clone()])).change,
        Change::Several(vec![deletion(), deletion()])
    );
    assert_eq!(read(14, &several(&[delete.clone(), part(-1, &[0; 4])])).change, Change::Nothing);
    let nested = part(14, &several(&[delete.clone(), delete]));
    assert!(refusal(14, &several(&[nested.clone(), nested])).contains("has type 14"));
}

#[test]
fn records_of_newer_servers_are_refused() {
    assert!(refusal(99, &[]).contains("has type 99"));
    assert!(refusal(2, &[&counted(b"/a")[..], b"more"].concat()).contains("4 unknown bytes follow"));
}
