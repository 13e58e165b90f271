//! Basic authentication of HTTP, with one user and the password from a file.

use std::path::Path;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::security::credentials::Password;
use node::Meter;

use crate::settings::Settings;

const SCHEME: &[u8] = b"basic ";

/// Reads the password. The error names the key and the file.
pub(crate) fn open(settings: &Settings, base: &Path) -> Result<Password, String> {
    Password::open("eureka", settings.user.as_deref(), settings.password_file.as_deref(), base)
}

/// Whether authentication is off, or a request of this client has the credentials.
pub(crate) async fn allows(expected: &Password, meter: &Meter, headers: &HeaderMap) -> bool {
    if !expected.is_required() {
        return true;
    }
    let Some(sent) = headers.get(AUTHORIZATION).and_then(|value| credentials(value.as_bytes())) else {
        Audit::of_meter(Kind::Refusal, meter).user("").operation("request").end(Outcome::Denied);
        return false;
    };
    let sent = STANDARD_NO_PAD.decode(sent).unwrap_or_default();
    let mut parts = sent.splitn(2, |byte| *byte == b':');
    expected.log_in(meter, parts.next().unwrap_or_default(), parts.next().unwrap_or_default()).await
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
