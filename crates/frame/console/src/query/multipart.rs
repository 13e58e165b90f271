//! Forms with files: `multipart/form-data` as browsers send it. The caller has bounded the body.

use memchr::memmem;

use super::{PAIRS_MAX, Query, named};

/// The longest boundary of RFC 2046.
const BOUNDARY_BYTES_MAX: usize = 70;

impl Query {
    /// Reads a form of this content type. A damaged part ends it.
    pub(crate) fn of_form(content_type: &str, body: &[u8]) -> Query {
        let boundary = content_type.strip_prefix("multipart/form-data").and_then(|rest| rest.split_once("boundary="));
        let Some((_, boundary)) = boundary else { return Query::parse(body) };
        let delimiter = format!("\r\n--{}", boundary.trim_matches('"'));
        let first = body.strip_prefix(&delimiter.as_bytes()[2..]).filter(|_| boundary.len() <= BOUNDARY_BYTES_MAX + 2);
        let mut rest = first.unwrap_or_default();
        let parts = std::iter::from_fn(|| {
            let (part, after) = rest.split_at(memmem::find(rest, delimiter.as_bytes())?);
            rest = &after[delimiter.len()..];
            field(part)
        });
        Query(parts.take(PAIRS_MAX).collect())
    }
}

fn field(part: &[u8]) -> Option<(String, Vec<u8>)> {
    const NAME: &[u8] = b"; name=\"";
    let (head, value) = part.split_at(memmem::find(part, b"\r\n\r\n")?);
    let name = head[memmem::find(head, NAME)? + NAME.len()..].split(|byte| *byte == b'"').next()?;
    named(str::from_utf8(name).ok()?.to_owned(), value[4..].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_bytes_and_a_cut_form_has_no_cut_field() {
        let body = b"--b\r\nContent-Disposition: form-data; name=\"a.hex\"\r\n\r\n00ff\r\n\
            --b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x; name=y\"\r\nContent-Type: a/b\r\n\r\n\
            \r\n\r\n--\xff\r\n--b--\r\n";
        let whole: [(&str, &[u8]); 2] = [("a", b"\0\xff"), ("file", b"\r\n\r\n--\xff")];
        let read = |bytes| Query::of_form("multipart/form-data; boundary=b", &body[..bytes]);
        assert!(read(body.len()).iter().eq(whole));
        assert!((0..body.len()).all(|bytes| read(bytes).iter().all(|pair| whole.contains(&pair))));
    }
}
