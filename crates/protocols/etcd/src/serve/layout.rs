//! Layout of a large response to a read: the encoded text around its ranges, and its length. Keys are encoded only when they are sent.

use std::fmt::{self, Write};
use std::ops::ControlFlow;

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use bytes::BytesMut;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint, message as field};
use state::State;
use tonic::Status;

use crate::error::Refusal;
use crate::range::Answer;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::response_op::Response;
use crate::wire::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader, TxnRequest, TxnResponse};
use crate::wire::mvccpb::KeyValue;

/// The fields `RangeResponse.kvs` and `TxnResponse.responses`.
const KVS: u32 = 2;
const RESPONSES: u32 = 3;

/// The numbers and names of fields of `ResponseOp`.
const RANGE: (u32, &str) = (1, "response_range");
const TRANSACTION: (u32, &str) = (4, "response_txn");

/// The encoding of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Grpc,
    /// The same text as the gateway makes of a whole message.
    Json,
}

enum Part<'s> {
    Encoded(Vec<u8>),
    Keys(Box<Answer<'s>>),
    /// A range of a transaction. It is evaluated again, so that only one sorted range at a time lies in memory.
    Range(&'s RangeRequest),
}

/// A measured response.
pub(super) struct Layout<'s> {
    state: &'s State,
    format: Format,
    parts: Vec<Part<'s>>,
    bytes: usize,
}

impl<'s> Layout<'s> {
    /// Measures the response to a range.
    pub(super) fn of_range(
        state: &'s State,
        format: Format,
        request: &RangeRequest,
        header: ResponseHeader,
    ) -> Result<Self, Status> {
        let mut layout = Layout { state, format, parts: Vec::new(), bytes: 0 };
        layout.range(Answer::new(state, request)?, header, None)?;
        layout.framed()
    }

    /// Measures the response to a transaction that only reads. `outline` is that response with empty ranges.
    /// It gives up between two operations once `is_abandoned` says so.
    pub(super) fn of_transaction(
        state: &'s State,
        format: Format,
        request: &'s TxnRequest,
        outline: &TxnResponse,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<Self, Status> {
        let mut layout = Layout { state, format, parts: Vec::new(), bytes: 0 };
        layout.transaction(request, outline, is_abandoned)?;
        layout.framed()
    }

    /// The length of the body.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends the body to `buffer`, and calls `drain` after each key. Returns whether it reached the end.
    pub(super) fn write(&self, buffer: &mut BytesMut, mut drain: impl FnMut(&mut BytesMut) -> ControlFlow<()>) -> bool {
        self.parts.iter().all(|part| match part {
            Part::Encoded(bytes) => {
                buffer.extend_from_slice(bytes);
                drain(buffer).is_continue()
            }
            Part::Keys(answer) => self.write_keys(answer, buffer, &mut drain),
            Part::Range(request) => {
                Answer::new(self.state, request).is_ok_and(|answer| self.write_keys(&answer, buffer, &mut drain))
            }
        })
    }

    fn write_keys(
        &self,
        answer: &Answer<'_>,
        buffer: &mut BytesMut,
        drain: &mut impl FnMut(&mut BytesMut) -> ControlFlow<()>,
    ) -> bool {
        let mut is_first = true;
        let mut flow = ControlFlow::Continue(());
        let walked = answer.each(|kv| {
            match self.format {
                Format::Grpc => field::encode(KVS, &kv, &mut *buffer),
                Format::Json => json_key(&kv, is_first, &mut *buffer).expect("the buffer grows"),
            }
            is_first = false;
            flow = drain(buffer);
            flow
        });
        walked.is_ok() && flow.is_continue()
    }

    /// With `again`, the layout keeps that request instead of the answer.
    fn range(
        &mut self,
        answer: Answer<'s>,
        header: ResponseHeader,
        again: Option<&'s RangeRequest>,
    ) -> Result<(), Refusal> {
        let mut keys = Length(0);
        let more = answer.each(|kv| {
            match self.format {
                Format::Grpc => keys.0 += field::encoded_len(KVS, &kv),
                Format::Json => json_key(&kv, keys.0 == 0, &mut keys).expect("counting cannot fail"),
            }
            ControlFlow::Continue(())
        })?;
        let count = answer.frame().count;

        self.push(match self.format {
            Format::Grpc => RangeResponse { header: Some(header), ..RangeResponse::default() }.encode_to_vec(),
            Format::Json => json_head(&header).into_bytes(),
        });
        self.bytes += keys.0;
        self.parts.push(again.map_or_else(|| Part::Keys(Box::new(answer)), Part::Range));
        self.push(match self.format {
            Format::Grpc => RangeResponse { more, count, ..RangeResponse::default() }.encode_to_vec(),
            Format::Json => {
                format!("{}{}{}}}", only_if(keys.0 > 0, "]"), only_if(more, ",\"more\":true"), Number("count", count))
                    .into_bytes()
            }
        });
        Ok(())
    }

    fn transaction(
        &mut self,
        request: &'s TxnRequest,
        outline: &TxnResponse,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<(), Status> {
        let TxnResponse { header, succeeded, .. } = *outline;
        self.push(match self.format {
            Format::Grpc => TxnResponse { header, succeeded, responses: Vec::new() }.encode_to_vec(),
            Format::Json => {
                (json_head(&header.unwrap_or_default()) + only_if(succeeded, ",\"succeeded\":true")).into_bytes()
            }
        });

        let branch = if succeeded { &request.success } else { &request.failure };
        let operations = branch.iter().filter_map(|operation| operation.request.as_ref());
        for (index, (operation, response)) in operations.zip(&outline.responses).enumerate() {
            if is_abandoned() {
                return Err(Status::cancelled("context canceled"));
            }

            let place = self.parts.len();
            let bytes_before = self.bytes;
            let (number, name) = match (operation, &response.response) {
                (Request::RequestRange(range), _) => {
                    let answer = Answer::new(self.state, range)?;
                    let header = answer.frame().header.unwrap_or_default();
                    self.range(answer, header, Some(range))?;
                    RANGE
                }
                (Request::RequestTxn(nested), Some(Response::ResponseTxn(outline))) => {
                    self.transaction(nested, outline, is_abandoned)?;
                    TRANSACTION
                }
                _ => return Err(Refusal::Unreadable.into()),
            };

            let head = match self.format {
                Format::Grpc => {
                    let bytes = self.bytes - bytes_before;
                    let inner = field_head(number, bytes);
                    [field_head(RESPONSES, inner.len() + bytes), inner].concat()
                }
                Format::Json => {
                    format!("{}{{\"{name}\":", if index == 0 { ",\"responses\":[" } else { "}," }).into_bytes()
                }
            };
            self.insert(place, head);
            self.message_bytes()?;
        }

        if self.format == Format::Json {
            self.push([only_if(!outline.responses.is_empty(), "}]"), "}"].concat().into_bytes());
        }
        Ok(())
    }

    /// Adds the prefix of a gRPC message: a zero for no compression, and the length.
    fn framed(mut self) -> Result<Self, Status> {
        let [first, second, third, fourth] = self.message_bytes()?.to_be_bytes();
        if self.format == Format::Grpc {
            self.insert(0, vec![0, first, second, third, fourth]);
        }
        Ok(self)
    }

    fn message_bytes(&self) -> Result<u32, Status> {
        u32::try_from(self.bytes).map_err(|_| {
            Status::resource_exhausted(format!(
                "etcdserver: the answer has {} bytes, a message of gRPC holds {} at most: set a limit, or use RangeStream",
                self.bytes,
                u32::MAX
            ))
        })
    }

    fn push(&mut self, encoded: Vec<u8>) {
        self.insert(self.parts.len(), encoded);
    }

    fn insert(&mut self, place: usize, encoded: Vec<u8>) {
        self.bytes += encoded.len();
        self.parts.insert(place, Part::Encoded(encoded));
    }
}

/// The key and the length of a field that holds a message of `bytes`.
fn field_head(number: u32, bytes: usize) -> Vec<u8> {
    let mut head = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut head);
    encode_varint(bytes as u64, &mut head);
    head
}

/// The text of a response up to the end of its header.
fn json_head(header: &ResponseHeader) -> String {
    let fields = format!(
        "{}{}{}{}",
        Number("cluster_id", header.cluster_id),
        Number("member_id", header.member_id),
        Number("revision", header.revision),
        Number("raft_term", header.raft_term)
    );
    ["{\"header\":{", fields.trim_start_matches(','), "}"].concat()
}

/// Writes an element of `kvs`. The first one opens the list.
fn json_key(kv: &KeyValue, is_first: bool, text: &mut impl Write) -> fmt::Result {
    write!(text, ",{}{{\"key\":\"{}\"", only_if(is_first, "\"kvs\":["), Base64Display::new(&kv.key, &STANDARD))?;
    write!(text, "{}{}", Number("create_revision", kv.create_revision), Number("mod_revision", kv.mod_revision))?;
    write!(text, "{}", Number("version", kv.version))?;
    if !kv.value.is_empty() {
        write!(text, ",\"value\":\"{}\"", Base64Display::new(&kv.value, &STANDARD))?;
    }
    write!(text, "{}}}", Number("lease", kv.lease))
}

fn only_if(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

/// A JSON field of 64 bits, with a comma before it. Zero is left out.
struct Number<T>(&'static str, T);

impl<T: fmt::Display + Default + PartialEq> fmt::Display for Number<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.1 == T::default() { Ok(()) } else { write!(formatter, ",\"{}\":\"{}\"", self.0, self.1) }
    }
}

/// Counts the bytes of a text.
struct Length(usize);

impl Write for Length {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 += text.len();
        Ok(())
    }
}
