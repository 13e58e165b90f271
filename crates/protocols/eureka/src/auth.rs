//! Basic authentication of HTTP, with one user and the password from a file. Knows no path.
//!
//! The expected header is encoded once. A request costs one comparison, whose time does not depend on the password.

use std::hint::black_box;
use std::path::Path;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::settings::Settings;

const PASSWORD_BYTES_MAX: usize = 1024;

const SCHEME: &[u8] = b"basic ";

/// The credentials that clients must send.
pub(crate) struct Auth {
    /// `USER:PASSWORD` in Base64. `None`: authentication is off.
    expected: Option<String>,
}

impl Auth {
    /// Reads the password. The error names the key and the file.
    pub(crate) fn open(settings: &Settings, base: &Path) -> Result<Auth, String> {
        let (Some(user), Some(file)) = (&settings.user, &settings.password_file) else {
            return Ok(Auth { expected: None });
        };
        let file = base.join(file);
        let failed = |cause: &str| format!("eureka.password_file = {}: {cause}", file.display());
        let text = ::settings::text::read(&file).map_err(|cause| failed(&cause))?;
        let password = text.trim();
        if password.is_empty() || password.len() > PASSWORD_BYTES_MAX || password.contains(['\n', '\r']) {
            return Err(failed(&format!(
                "the file must have one line with a password of 1 to {PASSWORD_BYTES_MAX} bytes"
            )));
        }
        Ok(Auth { expected: Some(encode(user, password)) })
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.expected.is_some()
    }

    pub(crate) fn allows(&self, headers: &HeaderMap) -> bool {
        !self.is_enabled() || self.accepts(headers.get(AUTHORIZATION).and_then(|value| credentials(value.as_bytes())))
    }

    /// Whether authentication is off, or `sent` is the result of [`encode`] for its user and password.
    pub(crate) fn accepts(&self, sent: Option<&[u8]>) -> bool {
        let Some(expected) = &self.expected else { return true };
        sent.is_some_and(|sent| is_equal(sent, expected.as_bytes()))
    }
}

/// The credentials as a header has them, without padding.
pub(crate) fn encode(user: &str, password: &str) -> String {
    STANDARD_NO_PAD.encode(format!("{user}:{password}"))
}

/// The Base64 of a header, without its padding.
fn credentials(header: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = header.split_at_checked(SCHEME.len())?;
    let padded = rest.trim_ascii();
    let bare = padded.strip_suffix(b"==").or_else(|| padded.strip_suffix(b"=")).unwrap_or(padded);
    scheme.eq_ignore_ascii_case(SCHEME).then_some(bare)
}

/// Takes one step for each byte of `sent`, wherever the first difference is.
fn is_equal(sent: &[u8], expected: &[u8]) -> bool {
    let pairs = sent.iter().zip(expected.iter().cycle());
    let lengths = u8::from(sent.len() != expected.len());
    pairs.fold(lengths, |differences, (one, other)| black_box(differences | (one ^ other))) == 0
}
