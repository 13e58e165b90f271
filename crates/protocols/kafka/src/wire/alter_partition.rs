//! Cuts a large AlterPartition into smaller ones, and joins their answers, without decoding the partitions.
//!
//! A broker puts all its waiting changes into one request and repeats it until it is answered. Each partition is decided by itself, so
//! the parts mean the same as the whole. A topic can stand in an answer more than once, as it can in a request.

use bytes::Bytes;

use crate::records::Malformed;
use crate::records::fields::{Tags, read_unsigned, take, write_unsigned};

/// The size at which a part is closed. It is also the limit for one partition.
pub(crate) const PART_BYTES: usize = 128 << 10;

/// The broker's ID and epoch.
const REQUEST_HEAD_BYTES: usize = 12;
/// The throttle time and the error code.
const ANSWER_HEAD_BYTES: usize = 6;
const TOPIC_ID_BYTES: usize = 16;
/// From this version on, members of an in-sync set come with the epochs of their brokers.
const HAS_BROKER_EPOCHS: i16 = 3;

/// Encoded elements of an array.
#[derive(Default)]
struct Array {
    length: u64,
    bytes: Vec<u8>,
}

impl Array {
    /// Writes a structure whose last field is this array, and empties the array.
    fn write_behind(&mut self, head: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(head);
        write_unsigned(out, std::mem::take(&mut self.length) + 1);
        out.append(&mut self.bytes);
        Tags::default().write(out);
    }
}

/// The request in `body` as one or more requests of about `part_bytes`.
pub(crate) fn split(body: &Bytes, version: i16, part_bytes: usize) -> Result<Vec<Bytes>, Malformed> {
    if body.len() <= part_bytes {
        return Ok(vec![body.clone()]);
    }

    let input = &mut &body[..];
    let head = take(input, REQUEST_HEAD_BYTES)?;
    let mut parts = Vec::new();
    let mut topics = Array::default();
    let mut partitions = Array::default();
    let mut close = |topics: &mut Array| {
        let mut part = Vec::new();
        topics.write_behind(head, &mut part);
        parts.push(part.into());
    };

    for _ in 0..length(input)? {
        let topic_id = take(input, TOPIC_ID_BYTES)?;
        for left in (0..length(input)?).rev() {
            partitions.bytes.extend_from_slice(partition(input, version)?);
            partitions.length += 1;
            let is_full = topics.bytes.len() + partitions.bytes.len() >= part_bytes;
            if is_full || left == 0 {
                partitions.write_behind(topic_id, &mut topics.bytes);
                topics.length += 1;
            }
            if is_full {
                close(&mut topics);
            }
        }
        skip_tags(input)?;
    }

    skip_tags(input)?;
    close(&mut topics);
    if input.is_empty() { Ok(parts) } else { Err(Malformed) }
}

/// The answers to the parts so far.
#[derive(Default)]
pub(crate) struct JoinedResponse(Array);

impl JoinedResponse {
    /// Adds an answer. `false`: it refuses its part as a whole, and so is the answer to the whole request.
    pub(crate) fn add(&mut self, mut answer: &[u8]) -> bool {
        let input = &mut answer;
        let (Ok([.., 0, 0]), Ok(topics)) = (take(input, ANSWER_HEAD_BYTES), length(input)) else { return false };
        let Some(bytes) = input.strip_suffix(&[0]) else { return false };
        self.0.length += topics;
        self.0.bytes.extend_from_slice(bytes);
        true
    }

    pub(crate) fn finish(mut self) -> Bytes {
        let mut answer = Vec::with_capacity(self.0.bytes.len() + 16);
        self.0.write_behind(&[0; ANSWER_HEAD_BYTES], &mut answer);
        answer.into()
    }
}

/// The bytes of the next partition: its number, the leader's epoch, the in-sync set, the state of recovery, and its epoch.
fn partition<'b>(input: &mut &'b [u8], version: i16) -> Result<&'b [u8], Malformed> {
    let whole = *input;
    take(input, 4 + 4)?;
    for _ in 0..length(input)? {
        take(input, 4)?;
        if version >= HAS_BROKER_EPOCHS {
            take(input, 8)?;
            skip_tags(input)?;
        }
    }
    take(input, 1 + 4)?;
    skip_tags(input)?;
    Some(&whole[..whole.len() - input.len()]).filter(|partition| partition.len() <= PART_BYTES).ok_or(Malformed)
}

fn length(input: &mut &[u8]) -> Result<u64, Malformed> {
    read_unsigned(input)?.checked_sub(1).ok_or(Malformed)
}

fn skip_tags(input: &mut &[u8]) -> Result<(), Malformed> {
    Tags::read(input, |_, _| Ok(()))
}
