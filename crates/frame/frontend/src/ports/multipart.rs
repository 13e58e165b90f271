//! Parses a `multipart/form-data` body that is in memory.

use memchr::memmem;

/// The name and the content of a field.
pub type Field<'a> = (&'a str, &'a [u8]);

/// The fields of a form, in order. It reads one field at a time, and ends after an error.
pub fn fields<'a>(content_type: &str, body: &'a [u8]) -> impl Iterator<Item = Result<Field<'a>, &'static str>> {
    let boundary = attribute(content_type, "boundary").ok_or("Content-Type has no boundary");
    let delimiter = format!("\r\n--{}", boundary.unwrap_or_default());
    // The first delimiter needs no line break before it.
    let opening = &delimiter.as_bytes()[2..];
    let start = boundary.and_then(|_| memmem::find(body, opening).ok_or("the boundary does not occur"));
    let mut rest = Some(start.map(|start| &body[start + opening.len()..]));
    std::iter::from_fn(move || {
        let unread = rest.take().filter(|rest| !rest.is_ok_and(|rest| rest.starts_with(b"--")))?;
        Some(unread.and_then(|unread| {
            let end = memmem::find(unread, delimiter.as_bytes()).ok_or("the last boundary is missing")?;
            let field = field(&unread[..end])?;
            rest = Some(Ok(&unread[end + delimiter.len()..]));
            Ok(field)
        }))
    })
}

fn field(part: &[u8]) -> Result<Field<'_>, &'static str> {
    let head_end = memmem::find(part, b"\r\n\r\n").ok_or("a part has no headers")?;
    let is_disposition =
        |line: &&[u8]| line.get(..20).is_some_and(|name| name.eq_ignore_ascii_case(b"content-disposition:"));
    let disposition = part[..head_end].split(|byte| *byte == b'\n').find(is_disposition).unwrap_or_default();
    // The name of a file may have any encoding.
    let mut pairs = disposition.split(|byte| *byte == b';').filter_map(|pair| str::from_utf8(pair).ok());
    let name = pairs.find_map(|pair| attribute(pair, "name")).ok_or("a part has no name")?;
    Ok((name, &part[head_end + 4..]))
}

/// The value of `; name=value` in a header.
fn attribute<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = header.split(';').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(known, _)| known.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().trim_matches('"')).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_file_name_in_another_encoding_does_not_hide_its_field() {
        let body = b"--b\r\nContent-Disposition: form-data; filename=\"\xc5\xe4\"; name=\"file\"\r\n\r\n\xff\r\n--b--";
        let fields: Vec<_> = super::fields("multipart/form-data; boundary=b", body).collect();
        assert_eq!(fields, [Ok(("file", &b"\xff"[..]))]);
    }
}
