//! The parameters and the file of a `multipart/form-data` body.

use bytes::Bytes;

use super::parameters::{Parameters, not_utf8};
use super::response::Refusal;

/// Adds the text fields to `parameters`, and returns the field `file`. That is empty if the form has none.
pub(super) fn parse(content_type: &str, body: &Bytes, parameters: &mut Parameters) -> Result<Bytes, Refusal> {
    let mut file = Bytes::new();
    for field in frontend::ports::multipart::fields(content_type, body) {
        match field.map_err(|problem| Refusal::invalid(format!("invalid multipart body: {problem}")))? {
            ("file", content) => file = body.slice_ref(content),
            (name, content) => {
                let value = std::str::from_utf8(content).map_err(|_| not_utf8(name))?;
                parameters.push(name.to_owned(), value.to_owned())?;
            }
        }
    }
    Ok(file)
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
