//! The codec of all gRPC messages. It counts the elements of a request before it decodes them, because two bytes on the wire can
//! become two hundred in memory.

use std::any::TypeId;
use std::marker::PhantomData;

use bytes::Buf as _;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstEncoder};

use crate::error::Refusal;
use crate::serve::call;
use crate::wire::etcdserverpb::{MemberAddRequest, MemberUpdateRequest, TxnRequest};

/// Memory of a decoded comparison or operation.
pub(crate) const ELEMENT_BYTES: usize = 200;

/// Elements that the reservation of a request covers. Further ones are resident memory.
const RESERVED_ELEMENTS: usize = 512;

/// Elements of one request, nested ones included, unless `etcd.max_txn_operations` allows more at one level.
const ELEMENTS_MAX: usize = 65_536;

/// Transactions within each other. The decoder takes fewer.
const DEPTH_MAX: usize = 100;

/// The fields of `TxnRequest` with operations, and the field of `RequestOp` with a transaction.
const BRANCHES: [u32; 2] = [2, 3];
const NESTED: u32 = 4;

/// Each open stream holds two buffers. They grow if need be.
fn buffers() -> BufferSettings {
    BufferSettings::new(1024, 32 * 1024)
}

/// The most memory that a request of `bytes` reserves: its bytes, their copy for the leader, and the elements of a transaction.
pub(crate) fn request_bytes(bytes: usize, is_transaction: bool) -> usize {
    // A valid operation has 7 bytes at least.
    2 * bytes + if is_transaction { (bytes / 7).min(RESERVED_ELEMENTS) * ELEMENT_BYTES } else { 0 }
}

/// Encodes `T` and decodes `U`.
pub(crate) struct CountingCodec<T, U>(PhantomData<fn(T) -> U>);

impl<T, U> Default for CountingCodec<T, U> {
    fn default() -> Self {
        CountingCodec(PhantomData)
    }
}

impl<T: Message + 'static, U: Message + Default + 'static> Codec for CountingCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = Self;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstCodec::<T, U>::raw_encoder(buffers())
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<T, U: Message + Default + 'static> Decoder for CountingCodec<T, U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // The buffer is one piece.
        let bytes = buffer.remaining();
        let elements = elements::<U>(buffer.chunk());
        if elements > ELEMENTS_MAX && elements > 3 * call::client()?.options.max_txn_operations {
            return Err(call::refused(Refusal::TooManyOperations).into());
        }
        let reserved = elements.min(RESERVED_ELEMENTS);
        call::note_decoded(2 * bytes + reserved * ELEMENT_BYTES, (elements - reserved) * ELEMENT_BYTES)?;
        U::decode(buffer).map(Some).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

/// The elements of the lists in an encoded request. It allocates nothing, and stops where the decoder would fail.
pub(crate) fn elements<M: 'static>(message: &[u8]) -> usize {
    let kind = TypeId::of::<M>();
    if kind == TypeId::of::<TxnRequest>() {
        operations(message, 0)
    } else if [TypeId::of::<MemberAddRequest>(), TypeId::of::<MemberUpdateRequest>()].contains(&kind) {
        delimited_fields(message).count()
    } else {
        0
    }
}

fn operations(transaction: &[u8], depth: usize) -> usize {
    let within = |(tag, operation): (u32, &[u8])| {
        if !BRANCHES.contains(&tag) || depth == DEPTH_MAX {
            return 0;
        }
        let nested = delimited_fields(operation).filter(|(tag, _)| *tag == NESTED);
        nested.map(|(_, transaction)| operations(transaction, depth + 1)).sum()
    };
    delimited_fields(transaction).map(|field| 1 + within(field)).sum()
}

/// The fields of a message that have a length, with their numbers.
fn delimited_fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (tag, kind) = decode_key(&mut message).ok()?;
            if kind == WireType::LengthDelimited {
                return Some((tag, delimited(&mut message)?));
            }
            skip_field(kind, tag, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

/// Takes a length, and as many bytes, from the front of `message`.
pub(crate) fn delimited<'m>(message: &mut &'m [u8]) -> Option<&'m [u8]> {
    let length = usize::try_from(decode_varint(message).ok()?).ok()?;
    message.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::etcdserverpb::request_op::Request;
    use crate::wire::etcdserverpb::{Compare, RequestOp};

    #[test]
    fn elements_are_counted_at_every_depth_without_memory() {
        assert!(size_of::<RequestOp>().max(size_of::<Compare>()) <= ELEMENT_BYTES);
        let mut request = TxnRequest { failure: vec![RequestOp::default(); 1000], ..TxnRequest::default() };
        for _ in 0..20 {
            let success = vec![RequestOp { request: Some(Request::RequestTxn(request)) }];
            request = TxnRequest { compare: vec![Compare::default()], success, ..TxnRequest::default() };
        }
        let encoded = request.encode_to_vec();
        let used = allocation_counter::measure(|| assert_eq!(elements::<TxnRequest>(&encoded), 1040));
        assert_eq!(used.bytes_total, 0);
        assert_eq!(elements::<MemberAddRequest>(&[0x0a, 0].repeat(9)), 9);
    }
}
