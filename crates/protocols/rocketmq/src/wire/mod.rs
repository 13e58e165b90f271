//! Frames: a length, a header in one of two encodings, and a body.

pub(crate) mod json;
mod response;

use std::collections::BTreeMap;
use std::str::FromStr;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

pub(crate) use self::response::Response;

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

/// The most fields of a header. Requests have about a dozen.
const FIELDS_MAX: usize = 128;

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
    #[error("frame of {bytes} bytes: the limit is rocketmq.max_request_bytes = {limit}")]
    TooLong { bytes: u32, limit: usize },
    #[error("invalid frame: {0}")]
    Invalid(&'static str),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    code: i32,
    #[serde(default)]
    opaque: i32,
    #[serde(default)]
    flag: i32,
    version: Option<i32>,
    ext_fields: Option<Fields>,
}

/// The fields of a header in JSON, counted while they are read.
#[derive(Default)]
struct Fields(BTreeMap<String, String>);

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Fields, D::Error> {
        source.deserialize_map(Fields::default())
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Fields;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Fields, A::Error> {
        for _ in 0..=FIELDS_MAX {
            let Some((name, value)) = map.next_entry::<String, Option<&RawValue>>()? else { return Ok(self) };
            let Some(value) = value.map(RawValue::get) else { continue };
            // Some clients write numbers and booleans without quotes. The real server reads every value as its text.
            let text = if value.starts_with('"') { serde_json::from_str(value) } else { Ok(value.to_owned()) };
            self.0.insert(name, text.map_err(A::Error::custom)?);
        }
        Err(A::Error::custom("too many fields"))
    }
}

/// The sizes that the start of a frame announces, in bytes.
pub(crate) struct Lengths {
    /// All that follows the first four bytes.
    pub(crate) frame: usize,
    pub(crate) header: usize,
}

impl Lengths {
    /// None if the buffer does not have them yet.
    pub(crate) fn of(mut buffer: &[u8], limit: usize) -> Result<Option<Lengths>, FrameError> {
        let Ok(bytes) = buffer.try_get_u32() else { return Ok(None) };
        let frame = bytes as usize;
        if frame > limit {
            return Err(FrameError::TooLong { bytes, limit });
        }
        if frame < 4 {
            return Err(FrameError::Invalid("it is shorter than its header"));
        }
        let header = buffer.try_get_u32().ok().map(|head| frame.min((head & 0x00ff_ffff) as usize));
        Ok(header.map(|header| Lengths { frame, header }))
    }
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
        let Some(Lengths { frame: bytes, .. }) = Lengths::of(buffer, limit)? else { return Ok(None) };
        if buffer.len() < 4 + bytes {
            return Ok(None);
        }
        let mut frame = buffer.split_to(4 + bytes).freeze();
        frame.advance(4);
        Frame::decode(frame).map(Some)
    }

    /// Reads a frame without its first four bytes.
    pub(crate) fn decode(mut frame: Bytes) -> Result<Frame, FrameError> {
        let head = frame.try_get_u32().map_err(|_| FrameError::Invalid("it is shorter than its header"))?;
        let [encoding, ..] = head.to_be_bytes();
        let length = (head & 0x00ff_ffff) as usize;
        if length > frame.len() {
            return Err(FrameError::Invalid("its header is longer than the frame"));
        }
        let header = frame.split_to(length);
        match encoding {
            JSON => decode_json(&header, frame)
                .ok_or(FrameError::Invalid("its header is not the JSON of a request with at most 128 fields")),
            BINARY => decode_binary(header, frame)
                .ok_or(FrameError::Invalid("its binary header is cut off, or has more than 128 fields")),
            _ => Err(FrameError::Invalid("the encoding of its header is unknown")),
        }
    }

    /// Appends this request.
    pub(crate) fn encode(&self, output: &mut BytesMut) {
        put_header(output, self.code, self.flag, self.opaque, None, &self.fields, self.body.len());
        output.extend_from_slice(&self.body);
    }
}

fn decode_json(header: &[u8], body: Bytes) -> Option<Frame> {
    let Header { code, opaque, flag, version, ext_fields } = serde_json::from_slice(header).ok()?;
    let Fields(fields) = ext_fields.unwrap_or_default();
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
    if length > header.len() {
        return None;
    }
    let mut pairs = header.split_to(length);
    let mut fields = BTreeMap::new();
    for _ in 0..FIELDS_MAX {
        if pairs.is_empty() {
            break;
        }
        let length = pairs.try_get_u16().ok()?.into();
        let name = text(&mut pairs, length)?;
        let length = pairs.try_get_u32().ok()? as usize;
        fields.insert(name, text(&mut pairs, length)?);
    }
    pairs.is_empty().then_some(Frame { code, opaque, flag, version, fields, body })
}

fn text(bytes: &mut Bytes, length: usize) -> Option<String> {
    if length > bytes.len() {
        return None;
    }
    let text = bytes.split_to(length);
    String::from_utf8(text.into()).ok()
}

/// Appends the answer to the request with this number, up to its body.
pub(crate) fn put_head(output: &mut BytesMut, opaque: i32, answer: &Response) {
    put_header(output, answer.code, IS_ANSWER, opaque, answer.remark.as_deref(), &answer.fields, answer.body.len());
}

fn put_header(
    output: &mut BytesMut,
    code: i32,
    flag: i32,
    opaque: i32,
    remark: Option<&str>,
    ext_fields: &BTreeMap<String, String>,
    body_bytes: usize,
) {
    let start = output.len();
    output.put_u64(0);
    let header =
        Written { code, flag, language: LANGUAGE, opaque, encoding: "JSON", version: VERSION, remark, ext_fields };
    serde_json::to_writer((&mut *output).writer(), &header).expect("a header has texts and numbers alone");
    let length = |bytes: usize| u32::try_from(bytes).expect("answers are bounded").to_be_bytes();
    let header = length(output.len() - start - 8);
    let all = length(output.len() - start - 4 + body_bytes);
    output[start..start + 4].copy_from_slice(&all);
    output[start + 4..start + 8].copy_from_slice(&header);
}
