//! Messages to JSON and back, in protobuf's mapping as etcd's gateway uses it: names as in the descriptions, 64-bit
//! numbers as text, bytes in base64, defaults left out; unknown names are ignored.

use axum::body::Bytes;
use prost_reflect::MessageDescriptor;
use tonic::Status;

use super::{reader, writer};

/// Reads one message from text and encodes it; nothing at all is a message of defaults.
pub(super) fn read(description: &MessageDescriptor, text: &[u8]) -> Result<Bytes, Status> {
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(Bytes::new());
    }
    reader::encode(description, text).map(Bytes::from).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Writes one encoded message as text, between two other texts.
pub(super) fn write(
    description: &MessageDescriptor,
    message: &[u8],
    [before, behind]: [&str; 2],
) -> Result<Vec<u8>, Status> {
    let mut text = Vec::with_capacity(message.len() / 2 * 3);
    text.extend_from_slice(before.as_bytes());
    writer::object(description, message, &mut text)
        .ok_or_else(|| Status::internal(format!("the response is no {}", description.full_name())))?;
    text.extend_from_slice(behind.as_bytes());
    Ok(text)
}

/// Finds whole JSON objects in text that arrives in pieces. Each byte is looked at once, however small the pieces are, and an
/// object is read when its last bracket is there.
#[derive(Debug)]
pub(super) struct Splitter {
    unread: Vec<u8>,
    max_bytes: usize,
    /// How much of `unread` was looked at.
    looked_at: usize,
    /// Brackets that are open there.
    depth: usize,
    within: Within,
}

/// Where in an object a byte stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Within {
    Structure,
    Text,
    /// Behind a backslash in a text.
    Escape,
}

impl Splitter {
    /// A value may have `max_bytes`.
    pub(super) fn new(max_bytes: usize) -> Splitter {
        Splitter { unread: Vec::new(), max_bytes, looked_at: 0, depth: 0, within: Within::Structure }
    }

    /// The texts of the values that `piece` completes.
    ///
    /// # Errors
    /// If what arrived is no JSON object, or a value is too long.
    pub(super) fn push(&mut self, piece: &[u8]) -> Result<Vec<Vec<u8>>, Status> {
        self.unread.extend_from_slice(piece);
        let mut values = Vec::new();
        let mut read = 0;
        while self.looked_at < self.unread.len() {
            let byte = self.unread[self.looked_at];
            self.looked_at += 1;
            if self.ends_at(byte)? {
                values.push(self.unread[read..self.looked_at].to_vec());
                read = self.looked_at;
            }
        }
        self.unread.drain(..read);
        self.looked_at -= read;
        if self.is_overfull() {
            let bytes = self.unread.len();
            let limit = self.max_bytes;
            return Err(Status::invalid_argument(format!(
                "request too large: at least {bytes} bytes, the limit is {limit}"
            )));
        }
        Ok(values)
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.unread.len()
    }

    /// Whether a value has begun and not ended.
    pub(super) fn is_within_value(&self) -> bool {
        self.depth > 0
    }

    /// Whether the value that has begun is too long.
    pub(super) fn is_overfull(&self) -> bool {
        self.unread.len() > self.max_bytes
    }

    /// Whether the next byte closes the last open bracket. Which kind of bracket closes which is for the reader to say.
    fn ends_at(&mut self, byte: u8) -> Result<bool, Status> {
        match (self.within, byte) {
            (Within::Escape, _) => self.within = Within::Text,
            (Within::Text, b'\\') => self.within = Within::Escape,
            (Within::Text, b'"') => self.within = Within::Structure,
            (Within::Text, _) => {}
            (Within::Structure, b'{' | b'[') => self.depth += 1,
            (Within::Structure, b'}' | b']') if self.depth > 0 => {
                self.depth -= 1;
                return Ok(self.depth == 0);
            }
            (Within::Structure, byte) if self.depth == 0 => {
                if !byte.is_ascii_whitespace() {
                    return Err(Status::invalid_argument("invalid request: a JSON object is required"));
                }
            }
            (Within::Structure, b'"') => self.within = Within::Text,
            (Within::Structure, _) => {}
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;
    use prost_reflect::DescriptorPool;

    use super::*;
    use crate::wire::DESCRIPTIONS;
    use crate::wire::etcdserverpb::{RangeRequest, StatusResponse};

    fn description(name: &str) -> MessageDescriptor {
        DescriptorPool::decode(DESCRIPTIONS).unwrap().get_message_by_name(name).unwrap()
    }

    #[test]
    fn both_spellings_of_names_and_numbers_are_read() {
        let range = description("etcdserverpb.RangeRequest");
        for text in [
            r#"{"key":"YQ==","range_end":"Yg==","limit":"7","sort_order":"DESCEND","bogus":1}"#,
            r#"{"key":"YQ==","rangeEnd":"Yg==","limit":7,"sortOrder":2}"#,
        ] {
            let message = RangeRequest::decode(read(&range, text.as_bytes()).unwrap()).unwrap();
            assert_eq!(
                (&*message.key, &*message.range_end, message.limit, message.sort_order),
                (&b"a"[..], &b"b"[..], 7, 2)
            );
        }
        assert_eq!(read(&range, b" \n").unwrap(), Bytes::new());
        assert!(read(&range, br#"{"key":"#).is_err());
        assert!(read(&range, br#"{"sort_order":"BOGUS"}"#).is_err());
        let transaction = description("etcdserverpb.TxnRequest");
        assert!(read(&transaction, br#"{"compare":[{"new":1,"result":"LESS"}],"new":{}}"#).is_ok());
        assert!(read(&transaction, br#"{"compare":[{"result":"BOGUS"}]}"#).is_err());
    }

    #[test]
    fn names_are_written_as_described_and_defaults_left_out() {
        let message = StatusResponse { raft_index: 7, db_size: i64::MAX, is_learner: true, ..Default::default() };
        let text = write(&description("etcdserverpb.StatusResponse"), &message.encode_to_vec(), [""; 2]).unwrap();
        assert_eq!(text, br#"{"dbSize":"9223372036854775807","raftIndex":"7","isLearner":true}"#);
    }

    #[test]
    fn values_are_found_across_pieces() {
        let mut splitter = Splitter::new(20);
        assert_eq!(splitter.push(br#"{"a":1} {"b"#).unwrap(), [br#"{"a":1}"#]);
        assert_eq!(splitter.push(br#"":2}{"c":3}"#).unwrap(), [&br#" {"b":2}"#[..], br#"{"c":3}"#]);
        assert!(read(&description("etcdserverpb.TxnRequest"), &splitter.push(b"{]").unwrap()[0]).is_err());
        let mut splitter = Splitter::new(20);
        assert!(splitter.push(br#"{"key":"a very long text without an end"#).is_err());
        for no_object in [&b"7 "[..], b"}", b"\"a\"", b"{}]"] {
            assert!(Splitter::new(20).push(no_object).is_err());
        }
    }

    /// Byte by byte: brackets in texts are none, and nothing is read before it is whole.
    #[test]
    fn a_value_in_the_smallest_pieces_is_read_once() {
        let text = br#" {"a":"}]\"{\\","b":[{"c":[1,2]}]} {}"#;
        let mut splitter = Splitter::new(50);
        let found: Vec<(usize, Vec<u8>)> = text
            .iter()
            .enumerate()
            .flat_map(|(at, byte)| splitter.push(&[*byte]).unwrap().into_iter().map(move |value| (at, value)))
            .collect();
        let (first, second) = text.split_at(text.len() - 3);
        assert_eq!(found, [(text.len() - 4, first.to_vec()), (text.len() - 1, second.to_vec())]);
    }

    #[test]
    fn reading_takes_no_more_memory_than_twice_the_text() {
        let transaction = description("etcdserverpb.TxnRequest");
        let list = |name: &str, element: &str| format!(r#"{{"{name}":[{}]}}"#, [element; 20_000].join(","));
        let deep = format!(r#"{{"unknown":{}{}}}"#, "[".repeat(50_000), "]".repeat(50_000));
        for text in [list("unknown", r#"{"":0}"#), list("success", "{}"), list("compare", r#"{"":0}"#), deep] {
            let used = allocation_counter::measure(|| drop(read(&transaction, text.as_bytes()).unwrap()));
            assert!(used.bytes_max <= 2 * text.len() as u64, "{} bytes for {}", used.bytes_max, &text[..20]);
        }
        let nested = r#"{"success":[{"request_txn":"#.repeat(1000);
        assert!(read(&transaction, nested.as_bytes()).unwrap_err().message().contains("recursion limit"));
        let filters = read(&description("etcdserverpb.WatchCreateRequest"), list("filters", "0").as_bytes());
        assert!(filters.unwrap_err().message().contains("the limit is 4096 values"));
    }

    #[test]
    fn null_is_a_default_and_a_wrong_type_is_refused() {
        let transaction = description("etcdserverpb.TxnRequest");
        assert_eq!(read(&transaction, br#"{"success":null}"#).unwrap(), Bytes::new());
        for wrong in [
            r#"{"success":{}}"#,
            r#"{"success":[[]]}"#,
            r#"{"success":[null]}"#,
            r#"{"success":[7]}"#,
            r#"{"compare":[{"key":{}}]}"#,
            r#"{"success":[{"request_put":{},"request_range":{}}]}"#,
            r#"{} {}"#,
        ] {
            assert!(read(&transaction, wrong.as_bytes()).is_err(), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn garbage_is_refused_without_a_panic(text in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = read(&description("etcdserverpb.TxnRequest"), &text);
            let _ = Splitter::new(40).push(&text);
        }
    }
}
