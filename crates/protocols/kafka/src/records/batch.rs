//! Batches of records with magic number 2 (KIP-98), uncompressed: the form in which brokers read the metadata log.

use bytes::Bytes;

use super::fields::{Field as _, Malformed, read_signed, take, write_signed};

/// Bytes before the part that the length counts.
const PREFIX_BYTES: usize = 12;

/// Bytes up to the first record.
const HEADER_BYTES: usize = 61;

/// Where the checksum stands. It covers everything behind it.
const CHECKSUM_AT: usize = 17;

const MAGIC: u8 = 2;

/// The attribute of a batch that holds control records.
const IS_CONTROL: i16 = 1 << 5;

/// Attributes that name a compression.
const COMPRESSION: i16 = 7;

/// One record of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BatchRecord {
    /// Metadata records have none, control records name their type by it.
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Bytes,
}

/// Records with consecutive offsets that are applied as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) base_offset: i64,
    pub(crate) epoch: i32,
    /// Unix time in milliseconds.
    pub(crate) timestamp: i64,
    pub(crate) is_control: bool,
    pub(crate) records: Vec<BatchRecord>,
}

/// The bytes of a batch.
///
/// # Panics
/// If it holds no record: offsets would have a gap.
pub(crate) fn encode_batch(batch: &Batch) -> Vec<u8> {
    assert!(!batch.records.is_empty(), "a batch holds at least one record");
    let count = i32::try_from(batch.records.len()).expect("a request makes fewer than 2^31 records");

    let mut out = vec![0; HEADER_BYTES];
    for (index, record) in batch.records.iter().enumerate() {
        write_record(&mut out, index, record);
    }

    let mut header = Vec::with_capacity(HEADER_BYTES);
    batch.base_offset.write(&mut header, 0);
    i32::try_from(out.len() - PREFIX_BYTES)
        .expect("a row holds a batch, so it is far below 2 GiB")
        .write(&mut header, 0);
    batch.epoch.write(&mut header, 0);
    header.push(MAGIC);
    0i32.write(&mut header, 0);
    (if batch.is_control { IS_CONTROL } else { 0 }).write(&mut header, 0);
    (count - 1).write(&mut header, 0);
    batch.timestamp.write(&mut header, 0);
    batch.timestamp.write(&mut header, 0);
    // No producer: its ID, epoch and sequence.
    (-1i64).write(&mut header, 0);
    (-1i16).write(&mut header, 0);
    (-1i32).write(&mut header, 0);
    count.write(&mut header, 0);
    out[..HEADER_BYTES].copy_from_slice(&header);

    let checksum = crc32c::crc32c(&out[CHECKSUM_AT + 4..]);
    out[CHECKSUM_AT..CHECKSUM_AT + 4].copy_from_slice(&checksum.to_be_bytes());
    out
}

fn write_record(out: &mut Vec<u8>, index: usize, record: &BatchRecord) {
    // Attributes, the time since the batch's, and the offset since its first.
    let mut body = vec![0, 0];
    write_signed(&mut body, index as i64);
    for part in [record.key.as_ref(), Some(&record.value)] {
        write_signed(&mut body, part.map_or(-1, |part| part.len() as i64));
        body.extend_from_slice(part.map_or(&[][..], |part| &part[..]));
    }
    // No headers.
    body.push(0);
    write_signed(out, body.len() as i64);
    out.extend_from_slice(&body);
}

/// Reads the next batch of `input`. Refuses what brokers and controllers never write to the metadata log: compression, other magic
/// numbers, gaps in the offsets.
pub(crate) fn decode_batch(input: &mut &[u8]) -> Result<Batch, Malformed> {
    let whole = *input;
    let base_offset = i64::read(input, 0)?;
    let length = usize::try_from(i32::read(input, 0)?).map_err(|_| Malformed)?;
    let body = &mut take(input, length)?;
    let epoch = i32::read(body, 0)?;
    let magic = u8::read(body, 0)?;
    let checksum = i32::read(body, 0)?.cast_unsigned();
    if magic != MAGIC || checksum != crc32c::crc32c(&whole[CHECKSUM_AT + 4..PREFIX_BYTES + length]) {
        return Err(Malformed);
    }

    let attributes = i16::read(body, 0)?;
    let last = i32::read(body, 0)?;
    let timestamp = i64::read(body, 0)?;
    let _producer = take(body, 8 + 8 + 2 + 4)?;
    let count = i32::read(body, 0)?;
    if attributes & COMPRESSION != 0 || count < 1 || last != count - 1 {
        return Err(Malformed);
    }

    let mut records = Vec::new();
    for index in 0..count {
        records.push(read_record(body, i64::from(index))?);
    }
    if !body.is_empty() {
        return Err(Malformed);
    }
    Ok(Batch { base_offset, epoch, timestamp, is_control: attributes & IS_CONTROL != 0, records })
}

fn read_record(input: &mut &[u8], index: i64) -> Result<BatchRecord, Malformed> {
    let length = usize::try_from(read_signed(input)?).map_err(|_| Malformed)?;
    let body = &mut take(input, length)?;
    let _attributes = take(body, 1)?;
    let _time = read_signed(body)?;
    if read_signed(body)? != index {
        return Err(Malformed);
    }
    let mut part = || -> Result<Option<Bytes>, Malformed> {
        let length = read_signed(body)?;
        if length == -1 {
            return Ok(None);
        }
        let length = usize::try_from(length).map_err(|_| Malformed)?;
        Ok(Some(Bytes::copy_from_slice(take(body, length)?)))
    };
    let key = part()?;
    Ok(BatchRecord { key, value: part()?.ok_or(Malformed)? })
}
