//! Parses a `multipart/form-data` body that is in memory. Knows no field.

use bytes::Bytes;
use memchr::memmem;

use super::parameters::{Parameters, not_utf8};
use super::response::Refusal;

/// Adds the text fields to `parameters`, and returns the field `file`. That is empty if the form has none.
pub(super) fn parse(content_type: &str, body: &Bytes, parameters: &mut Parameters) -> Result<Bytes, Refusal> {
    let malformed = |problem: &str| Refusal::invalid(format!("invalid multipart body: {problem}"));
    let boundary = attribute(content_type, "boundary").ok_or_else(|| malformed("Content-Type has no boundary"))?;
    let delimiter = format!("\r\n--{boundary}");
    // The first delimiter needs no line break before it.
    let opening = delimiter.trim_start().as_bytes();
    let start = memmem::find(body, opening).ok_or_else(|| malformed("the boundary does not occur"))?;
    let (mut rest, mut file) = (&body[start + opening.len()..], Bytes::new());
    while !rest.starts_with(b"--") {
        let end = memmem::find(rest, delimiter.as_bytes()).ok_or_else(|| malformed("the last boundary is missing"))?;
        let part = &rest[..end];
        rest = &rest[end + delimiter.len()..];
        let head_end = memmem::find(part, b"\r\n\r\n").ok_or_else(|| malformed("a part has no headers"))?;
        let (head, content) = (String::from_utf8_lossy(&part[..head_end]), &part[head_end + 4..]);
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        let disposition = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-disposition"));
        match disposition.and_then(|(_, value)| attribute(value, "name")) {
            Some("file") => file = body.slice_ref(content),
            Some(name) => {
                let value = std::str::from_utf8(content).map_err(|_| not_utf8(name))?;
                parameters.push(name.to_owned(), value.to_owned())?;
            }
            None => return Err(malformed("a part has no name")),
        }
    }
    Ok(file)
}

/// The value of `; name=value` in a header.
fn attribute<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = header.split(';').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(known, _)| known.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().trim_matches('"')).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPE: &str = "multipart/form-data; charset=UTF-8; boundary=\"xyz\"";
    const BODY: &[u8] = b"--xyz\r\nContent-Disposition: form-data; name=\"policy\"\r\n\r\nSKIP\r\n\
        --xyz\r\ncontent-disposition: form-data; filename=\"a.zip\"; name=\"file\"\r\nContent-Type: application/zip\r\n\r\n\
        \xff\r\n\r\n--xy\r\n--xyz--";

    #[test]
    fn a_multipart_form_gives_its_file_and_its_fields() {
        let mut parameters = Parameters::default();
        let file = parse(TYPE, &Bytes::from_static(BODY), &mut parameters).unwrap();
        assert_eq!((&file[..], parameters.text("policy")), (&b"\xff\r\n\r\n--xy"[..], "SKIP"));
    }

    #[test]
    fn a_truncated_multipart_form_is_refused() {
        for length in 0..BODY.len() {
            let parsed = parse(TYPE, &Bytes::from_static(&BODY[..length]), &mut Parameters::default());
            assert!(parsed.is_err(), "{length} bytes");
        }
    }
}
