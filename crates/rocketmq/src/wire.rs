//! Frames: a length, a header in one of two encodings, and a body. Knows no request by its code.

use std::collections::BTreeMap;
use std::str::FromStr;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::answer::Answer;

/// The bits of a header's flag.
const IS_ANSWER: i32 = 1;
const IS_ONE_WAY: i32 = 2;

/// The version that answers name: that of RocketMQ 5.5.0.
const VERSION: i32 = 513;
/// The language that answers name. Old clients know no newer ones.
const LANGUAGE: &str = "JAVA";

/// The encoding of a header, in the upper byte of its length.
const JSON: u8 = 0;
const BINARY: u8 = 1;

/// A request, or an answer to one of ours.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub(crate) code: i32,
    /// The number by which the client finds the answer.
    pub(crate) opaque: i32,
    flag: i32,
    /// The release of the sender, as RocketMQ counts them: 401 is 4.9.4.
    pub(crate) version: i32,
    pub(crate) fields: BTreeMap<String, String>,
    pub(crate) body: Bytes,
}

/// Bytes that are no frame. The connection closes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("frame of {bytes} bytes: the limit is rocketmq.frame_bytes = {limit}")]
    TooLong { bytes: u32, limit: usize },
    #[error("invalid frame: {0}")]
    Invalid(&'static str),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    code: i32,
    #[serde(default)]
    opaque: i32,
    #[serde(default)]
    flag: i32,
    version: Option<i32>,
    #[serde(borrow)]
    ext_fields: Option<BTreeMap<String, Option<&'a RawValue>>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Written<'a> {
    code: i32,
    flag: i32,
    language: &'static str,
    opaque: i32,
    #[serde(rename = "serializeTypeCurrentRPC")]
    encoding: &'static str,
    version: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    remark: Option<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    ext_fields: &'a BTreeMap<String, String>,
}

impl Frame {
    /// A request without an answer.
    pub(crate) fn one_way(code: i32, fields: BTreeMap<String, String>, body: Bytes) -> Frame {
        Frame { code, opaque: 0, flag: IS_ONE_WAY, version: VERSION, fields, body }
    }

    /// A request with an answer.
    pub(crate) fn request(code: i32) -> Frame {
        Frame { code, opaque: 1, flag: 0, version: VERSION, fields: BTreeMap::new(), body: Bytes::new() }
    }

    /// Whether the sender expects an answer.
    pub(crate) fn wants_answer(&self) -> bool {
        self.flag & (IS_ANSWER | IS_ONE_WAY) == 0
    }

    pub(crate) fn is_answer(&self) -> bool {
        self.flag & IS_ANSWER != 0
    }

    /// A field that may be missing or empty.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// A number that must be there. `T` is its type in Java: `i32` for an `int`, `i64` for a `long`. The error is a remark.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<T, String> {
        self.optional_number(name)?.ok_or_else(|| format!("the field {name} is missing"))
    }

    /// A number that may be missing, but not unreadable.
    pub(crate) fn optional_number<T: FromStr>(&self, name: &str) -> Result<Option<T>, String> {
        let unreadable = |text: &str| {
            let start: String = text.chars().take(40).collect();
            format!("the field {name} is {start:?}, which is no integer of {} bits", 8 * size_of::<T>())
        };
        self.field(name).map(|text| text.parse().map_err(|_| unreadable(text))).transpose()
    }

    /// A boolean as Java reads it: `true` in any letter case.
    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.field(name).is_some_and(|text| text.eq_ignore_ascii_case("true"))
    }

    /// Takes the next frame from the buffer; none if it is not there as a whole yet.
    pub(crate) fn take(buffer: &mut BytesMut, limit: usize) -> Result<Option<Frame>, FrameError> {
        let Some(length) = buffer.first_chunk().map(|length| u32::from_be_bytes(*length)) else { return Ok(None) };
        let bytes = length as usize;
        if bytes > limit {
            return Err(FrameError::TooLong { bytes: length, limit });
        }
        if buffer.len() < 4 + bytes {
            return Ok(None);
        }
        let mut frame = buffer.split_to(4 + bytes).freeze();
        frame.advance(4);
        Frame::decode(frame).map(Some)
    }

    fn decode(mut frame: Bytes) -> Result<Frame, FrameError> {
        let head = frame.try_get_u32().map_err(|_| FrameError::Invalid("it is shorter than its header"))?;
        let [encoding, ..] = head.to_be_bytes();
        let length = (head & 0x00ff_ffff) as usize;
        if length > frame.len() {
            return Err(FrameError::Invalid("its header is longer than the frame"));
        }
        let header = frame.split_to(length);
        match encoding {
            JSON => decode_json(&header, frame).ok_or(FrameError::Invalid("its header is not the JSON of a request")),
            BINARY => decode_binary(header, frame).ok_or(FrameError::Invalid("its binary header is cut off")),
            _ => Err(FrameError::Invalid("the encoding of its header is unknown")),
        }
    }

    /// Appends this request.
    pub(crate) fn encode(&self, output: &mut BytesMut) {
        put_frame(output, self.code, self.flag, self.opaque, None, &self.fields, &self.body);
    }
}

fn decode_json(header: &[u8], body: Bytes) -> Option<Frame> {
    let Header { code, opaque, flag, version, ext_fields } = serde_json::from_slice(header).ok()?;
    let mut fields = BTreeMap::new();
    for (name, value) in ext_fields.unwrap_or_default() {
        let Some(value) = value.map(RawValue::get) else { continue };
        // Some clients write numbers and booleans without quotes. The real server reads every value as its text.
        fields.insert(name, if value.starts_with('"') { serde_json::from_str(value).ok()? } else { value.to_owned() });
    }
    Some(Frame { code, opaque, flag, version: version.unwrap_or(0), fields, body })
}

fn decode_binary(mut header: Bytes, body: Bytes) -> Option<Frame> {
    let code = header.try_get_i16().ok()?.into();
    // The language of the client.
    header.try_get_u8().ok()?;
    let version = header.try_get_i16().ok()?.into();
    let opaque = header.try_get_i32().ok()?;
    let flag = header.try_get_i32().ok()?;
    let remark = header.try_get_u32().ok()? as usize;
    text(&mut header, remark)?;
    let length = header.try_get_u32().ok()? as usize;
    let mut pairs = (length <= header.len()).then(|| header.split_to(length))?;
    let mut fields = BTreeMap::new();
    while pairs.has_remaining() {
        let length = pairs.try_get_u16().ok()?.into();
        let name = text(&mut pairs, length)?;
        let length = pairs.try_get_u32().ok()? as usize;
        fields.insert(name, text(&mut pairs, length)?);
    }
    Some(Frame { code, opaque, flag, version, fields, body })
}

fn text(bytes: &mut Bytes, length: usize) -> Option<String> {
    let text = (length <= bytes.len()).then(|| bytes.split_to(length))?;
    String::from_utf8(text.into()).ok()
}

/// Appends the answer to the request with this number.
pub(crate) fn put_answer(output: &mut BytesMut, opaque: i32, answer: &Answer) {
    put_frame(output, answer.code, IS_ANSWER, opaque, answer.remark.as_deref(), &answer.fields, &answer.body);
}

fn put_frame(
    output: &mut BytesMut,
    code: i32,
    flag: i32,
    opaque: i32,
    remark: Option<&str>,
    ext_fields: &BTreeMap<String, String>,
    body: &[u8],
) {
    let start = output.len();
    output.put_u64(0);
    let header =
        Written { code, flag, language: LANGUAGE, opaque, encoding: "JSON", version: VERSION, remark, ext_fields };
    serde_json::to_writer((&mut *output).writer(), &header).expect("a header has texts and numbers alone");
    let length = |bytes: usize| u32::try_from(bytes).expect("answers are bounded").to_be_bytes();
    let header = length(output.len() - start - 8);
    output.extend_from_slice(body);
    let all = length(output.len() - start - 4);
    output[start..start + 4].copy_from_slice(&all);
    output[start + 4..start + 8].copy_from_slice(&header);
}
