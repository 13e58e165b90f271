//! Names, values and cursors in JSON. They can be any bytes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Any bytes. In JSON, text is a string, and other bytes are `{"base64": "…"}`. So they take at most twice their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binary(pub Vec<u8>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Json<T> {
    Text(T),
    Encoded { base64: String },
}

impl Binary {
    /// The bytes as text, unless they are no UTF-8 or have a control character other than a tab or a line end.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        let is_plain = |byte: &u8| *byte >= b' ' || matches!(byte, b'\t' | b'\n' | b'\r');
        if self.0.iter().all(is_plain) { str::from_utf8(&self.0).ok() } else { None }
    }
}

impl<T: Into<Vec<u8>>> From<T> for Binary {
    fn from(bytes: T) -> Binary {
        Binary(bytes.into())
    }
}

impl std::ops::Deref for Binary {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Serialize for Binary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.text().map_or_else(|| Json::Encoded { base64: STANDARD.encode(&self.0) }, Json::Text).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Binary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Binary, D::Error> {
        match Json::<String>::deserialize(deserializer)? {
            Json::Text(text) => Ok(text.into()),
            Json::Encoded { base64 } => STANDARD.decode(base64).map(Binary).map_err(D::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_and_all_bytes_survive_json() {
        let cases: [(&[u8], &str); 4] = [
            (b"", r#""""#),
            ("ä\n".as_bytes(), r#""ä\n""#),
            (b"\0", r#"{"base64":"AA=="}"#),
            (b"\xff", r#"{"base64":"/w=="}"#),
        ];
        for (bytes, json) in cases {
            assert_eq!(serde_json::to_string(&Binary::from(bytes)).unwrap(), json);
            assert_eq!(serde_json::from_str::<Binary>(json).unwrap().0, bytes);
        }
    }
}
