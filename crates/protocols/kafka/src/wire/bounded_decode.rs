//! Reads messages of any bytes in bounded memory.
//!
//! The decoders reserve memory for as many elements as an array claims to have, before they read the first one. So a message is read
//! twice. The first reading refuses arrays that are longer than the rest of the message. For that it changes numbers that may be
//! lengths, which spoils its result and never its course: no other number decides what is read next.
//! It also counts the fields, and stops once the decoded message would be too large for its bytes.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::ByteBuf;
use kafka_protocol::protocol::{Decodable, HeaderVersion};

/// About what the decoded message takes for a length, flag or list of tags, for a number, and for a text or an unknown tagged field.
const LENGTH_WEIGHT: usize = 64;
const NUMBER_WEIGHT: usize = 32;
const TEXT_WEIGHT: usize = 128;

/// A decoded message may take this much, and [`FACTOR`] bytes for each of its own. That admits 10,000 topics with the shortest names.
const BASE_BYTES: usize = 5 << 20;
const FACTOR: usize = 20;

/// The most elements of one array, and the most bytes of one text: the first reading cannot tell the two apart.
const ELEMENTS: usize = 100_000;

/// The error for a message beyond these limits.
#[derive(Debug, thiserror::Error)]
pub(super) enum TooManyElements {
    #[error("too many elements: {length} bytes decode to more than {limit} bytes")]
    InMessage { length: usize, limit: usize },
    #[error("too many elements: the limit is {longest} for an array or a text")]
    InField { longest: usize },
}

/// The longest header: a client ID has at most 32 KiB.
const HEADER_BYTES: usize = 64 << 10;

/// The version of the header of requests in flexible versions.
const FLEXIBLE_HEADER: i16 = 2;

/// The most that a message of this length takes when it is decoded.
pub(crate) fn decoded_bytes(length: usize) -> usize {
    (length * (LENGTH_WEIGHT + TEXT_WEIGHT)).min(BASE_BYTES + length * FACTOR)
}

/// The first reading. No length may be above `longest`.
fn probe<T: Decodable>(bytes: &Bytes, version: i16, longest: usize, is_flexible: bool) -> anyhow::Result<()> {
    let limit = decoded_bytes(bytes.len());
    let mut probe = CheckingBuffer {
        bytes: bytes.clone(),
        number: 0,
        bits: 0,
        remaining: 0,
        weight: 0,
        limit,
        longest,
        fields_left: usize::MAX,
        is_flexible,
    };
    let read = T::decode(&mut probe, version).map(drop);
    let length = bytes.len();
    anyhow::ensure!(probe.weight <= limit, TooManyElements::InMessage { length, limit });
    anyhow::ensure!(probe.fields_left > 0, TooManyElements::InField { longest });
    read
}

/// Checks a message that has no array, and whose fields may be as long as the message.
///
/// # Errors
/// The bytes do not begin with such a message.
pub(super) fn check_without_arrays<T: Decodable>(bytes: &Bytes, version: i16) -> anyhow::Result<()> {
    probe::<T>(bytes, version, usize::MAX, false)
}

/// The message in `bytes`, which hold nothing else.
///
/// # Errors
/// The bytes are no such message.
pub(crate) fn decode<T: Decodable>(bytes: &Bytes, version: i16) -> anyhow::Result<T> {
    read(bytes, version, false)
}

/// Like [`decode`], for a request. In flexible versions, any number of fields may follow a large timeout or ID.
///
/// # Errors
/// The bytes are no such request.
pub(crate) fn decode_request<T: Decodable + HeaderVersion>(bytes: &Bytes, version: i16) -> anyhow::Result<T> {
    read(bytes, version, T::header_version(version) >= FLEXIBLE_HEADER)
}

fn read<T: Decodable>(bytes: &Bytes, version: i16, is_flexible: bool) -> anyhow::Result<T> {
    probe::<T>(bytes, version, ELEMENTS, is_flexible)?;
    let mut rest = bytes.clone();
    let message = T::decode(&mut rest, version)?;
    anyhow::ensure!(rest.is_empty(), "{} bytes are left behind the message", rest.len());
    Ok(message)
}

/// The header at the beginning of `bytes`, which it is taken from.
///
/// # Errors
/// The bytes do not begin with one.
pub(crate) fn decode_front<T: Decodable>(bytes: &mut Bytes, version: i16) -> anyhow::Result<T> {
    probe::<T>(&bytes.slice(..bytes.len().min(HEADER_BYTES)), version, ELEMENTS, false)?;
    T::decode(bytes, version)
}

/// Bytes that refuse lengths beyond their end.
struct CheckingBuffer {
    bytes: Bytes,
    /// The number of variable length that is being read: its bits so far, their count, and what remained behind them.
    number: u64,
    bits: u32,
    remaining: usize,
    /// What the fields so far take, and the most that they may.
    weight: usize,
    limit: usize,
    longest: usize,
    /// Behind a number that was cut to `longest`, fewer fields than that may follow. Otherwise it may have been a length.
    fields_left: usize,
    /// No number of four bytes is a length.
    is_flexible: bool,
}

impl CheckingBuffer {
    fn count(&mut self, weight: usize) -> Result<(), TryGetError> {
        self.weight += weight;
        self.fields_left = self.fields_left.saturating_sub(1);
        if self.weight <= self.limit && self.fields_left > 0 {
            Ok(())
        } else {
            Err(TryGetError { requested: self.weight, available: self.limit })
        }
    }
}

impl Buf for CheckingBuffer {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    /// Lengths of flexible versions come byte by byte. A single byte claims 127 elements at most, which need no check; so flags and
    /// other numbers of one byte pass.
    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        if self.bytes.remaining() != self.remaining {
            self.number = 0;
            self.bits = 0;
        }

        let byte = self.bytes.try_get_u8()?;
        self.remaining = self.bytes.remaining();
        self.number |= u64::from(byte & 0x7f) << self.bits;
        self.bits += 7;

        if byte & 0x80 == 0 || self.bits == 35 {
            let number = self.number;
            let bits = self.bits;
            self.number = 0;
            self.bits = 0;
            self.count(LENGTH_WEIGHT)?;
            // A length is written plus one.
            if bits > 7 && number > self.remaining.min(self.longest) as u64 + 1 {
                if number <= self.remaining as u64 + 1 {
                    self.fields_left = 0;
                }
                let requested = usize::try_from(number).unwrap_or(usize::MAX);
                return Err(TryGetError { requested, available: self.remaining });
            }
        }
        Ok(byte)
    }

    /// The length of a text in the old versions.
    fn try_get_i16(&mut self) -> Result<i16, TryGetError> {
        self.count(LENGTH_WEIGHT)?;
        self.bytes.try_get_i16()
    }

    /// No element is shorter than a byte, so an array with one more element than there are bytes left fails at the last one.
    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        self.count(NUMBER_WEIGHT)?;
        let number = self.bytes.try_get_i32()?;
        if !self.is_flexible && usize::try_from(number).is_ok_and(|number| number > self.longest) {
            self.fields_left = self.fields_left.min(self.longest);
        }
        Ok(number.min(i32::try_from(self.longest.min(self.bytes.remaining() + 1)).unwrap_or(i32::MAX)))
    }
}

impl ByteBuf for CheckingBuffer {
    fn peek_bytes(&mut self, range: std::ops::Range<usize>) -> Bytes {
        self.bytes.peek_bytes(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.weight += TEXT_WEIGHT;
        self.bytes.get_bytes(size)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
    use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, FetchRequest};
    use kafka_protocol::protocol::Encodable;

    use super::*;

    /// The most bytes that are reserved at a time while these are read.
    fn reserved<T: Decodable>(bytes: &'static [u8], version: i16) -> u64 {
        let bytes = Bytes::from_static(bytes);
        let measured = allocation_counter::measure(|| {
            assert!(decode::<T>(&bytes, version).is_err(), "it is garbage");
        });
        measured.bytes_max
    }

    #[test]
    fn an_array_that_claims_to_be_long_takes_little_memory() {
        // 2³¹ - 1 topics in four bytes, and 2³² - 2 in five.
        assert!(reserved::<CreateTopicsRequest>(&[0x7f, 0xff, 0xff, 0xff], 2) < 10_000);
        assert!(reserved::<CreateTopicsRequest>(&[0xff, 0xff, 0xff, 0xff, 0x0f], 5) < 10_000);
        assert!(reserved::<DeleteTopicsRequest>(&[0xff, 0xff, 0x03, 0, 0, 0], 6) < 10_000);
    }

    #[test]
    fn a_message_of_tiny_elements_is_refused_within_its_bound() {
        let tagged = CreatableTopicConfig::default().with_unknown_tagged_field(9, Bytes::new());
        for config in [CreatableTopicConfig::default(), tagged] {
            let topic = CreatableTopic::default().with_configs(vec![config; 100]);
            let request = CreateTopicsRequest::default().with_topics(vec![topic; 1000]);
            let bytes = crate::testing::encoded(&request);
            let measured = allocation_counter::measure(|| {
                let refused = decode::<CreateTopicsRequest>(&bytes, 7).map(drop).unwrap_err();
                assert!(refused.to_string().starts_with("too many elements"), "{refused}");
            });
            assert!(measured.bytes_max < decoded_bytes(bytes.len()) as u64, "{measured:?}");
        }
    }

    #[test]
    fn an_array_that_claims_each_byte_of_a_large_message_takes_little_memory() {
        for (claim, version) in [(&[0, 0x1f, 0, 0][..], 2), (&[0x80, 0x80, 0x7c], 7)] {
            let bytes = Bytes::from([claim, &vec![0; 2 << 20]].concat());
            let measured = allocation_counter::measure(|| {
                let refused = decode::<CreateTopicsRequest>(&bytes, version).map(drop).unwrap_err();
                assert!(refused.to_string().starts_with("too many elements"), "{refused}");
            });
            assert!(measured.bytes_max < 16 << 20, "{measured:?}");
        }
    }

    #[test]
    fn numbers_that_are_no_lengths_may_be_large() {
        for version in [4, 11, 12, 18] {
            let request = FetchRequest::default().with_max_wait_ms(i32::MAX).with_max_bytes(i32::MAX);
            let mut bytes = Vec::new();
            request.encode(&mut bytes, version).unwrap();
            let read: FetchRequest = decode(&bytes.into(), version).unwrap();
            assert_eq!((read.max_wait_ms, read.max_bytes), (i32::MAX, i32::MAX));
        }
    }

    #[test]
    fn many_partitions_may_follow_a_long_timeout() {
        use kafka_protocol::messages::ListPartitionReassignmentsRequest as Listing;
        use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics as Topic;
        let topics = vec![Topic::default().with_partition_indexes((0..1000).collect()); 200];
        let request = Listing::default().with_timeout_ms(180_000).with_topics(Some(topics));
        assert!(decode_request::<Listing>(&crate::testing::encoded(&request), 0).is_ok());
    }

    #[test]
    fn bytes_behind_a_message_are_refused() {
        let refused = decode::<CreateTopicsRequest>(&Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 7]), 2);
        assert_eq!(refused.unwrap_err().to_string(), "1 bytes are left behind the message");
    }
}
