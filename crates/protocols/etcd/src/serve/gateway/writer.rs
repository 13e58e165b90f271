//! Turns an encoded message into JSON as it reads, without a decoded copy.
//!
//! The messages are those of our own services: the elements of a list stand together, and defaults are left out. The API has no
//! maps, no floats and no numbers of fixed width.

use std::io::Write as _;

use base64::engine::general_purpose::STANDARD;
use base64::write::EncoderWriter;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::wire::codec::delimited;

/// Appends the text of a message. `None` if the bytes are not such a message.
pub(super) fn object(description: &MessageDescriptor, mut message: &[u8], text: &mut Vec<u8>) -> Option<()> {
    text.push(b'{');
    let mut open: Option<FieldDescriptor> = None;
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        let field = description.get_field(number)?;
        let is_in_list = open.as_ref().is_some_and(FieldDescriptor::is_list);
        if is_in_list && open.as_ref() == Some(&field) {
            text.push(b',');
        } else {
            let separator = if is_in_list { "]," } else { open.map_or("", |_| ",") };
            write!(text, "{separator}\"{}\":{}", field.name(), if field.is_list() { "[" } else { "" }).ok()?;
        }
        match (field.kind(), wire_type) {
            (kind, WireType::Varint) => varint(&kind, &mut message, text)?,
            (kind, WireType::LengthDelimited) => content(&kind, delimited(&mut message)?, text)?,
            _ => return None,
        }
        open = Some(field);
    }
    text.extend_from_slice(if open.is_some_and(|field| field.is_list()) { b"]}" } else { b"}" });
    Some(())
}

fn content(kind: &Kind, mut bytes: &[u8], text: &mut Vec<u8>) -> Option<()> {
    match kind {
        Kind::Message(description) => object(description, bytes, text),
        Kind::String => serde_json::to_writer(text, std::str::from_utf8(bytes).ok()?).ok(),
        Kind::Bytes => {
            text.push(b'"');
            let mut encoder = EncoderWriter::new(text, &STANDARD);
            encoder.write_all(bytes).ok()?;
            encoder.finish().ok()?.push(b'"');
            Some(())
        }
        // A packed list of numbers.
        _ => loop {
            varint(kind, &mut bytes, text)?;
            if bytes.is_empty() {
                return Some(());
            }
            text.push(b',');
        },
    }
}

fn varint(kind: &Kind, bytes: &mut &[u8], text: &mut Vec<u8>) -> Option<()> {
    let number = decode_varint(bytes).ok()?;
    let written = match kind {
        Kind::Bool => write!(text, "{}", number != 0),
        Kind::Int64 => write!(text, "\"{}\"", number.cast_signed()),
        Kind::Uint64 => write!(text, "\"{number}\""),
        Kind::Int32 | Kind::Uint32 => write!(text, "{}", number.cast_signed()),
        Kind::Enum(description) => match description.get_value(i32::try_from(number.cast_signed()).ok()?) {
            Some(value) => write!(text, "\"{}\"", value.name()),
            None => write!(text, "{}", number.cast_signed()),
        },
        _ => return None,
    };
    written.ok()
}
