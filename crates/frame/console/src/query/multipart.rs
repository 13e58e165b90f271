//! Forms with files: `multipart/form-data` as browsers send it. The caller has bounded the body.

use super::{PAIRS_MAX, Query, named};

impl Query {
    /// Reads a form of this content type. A damaged part ends it.
    pub(crate) fn of_form(content_type: &str, body: &[u8]) -> Query {
        if !content_type.starts_with("multipart/form-data") {
            return Query::parse(body);
        }
        let fields = frontend::ports::multipart::fields(content_type, body).map_while(Result::ok).take(PAIRS_MAX);
        Query(fields.map_while(|(name, content)| named(name.to_owned(), content.to_vec())).collect())
    }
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
