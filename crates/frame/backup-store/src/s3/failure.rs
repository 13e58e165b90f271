//! Errors of `object_store` as short sentences.
//!
//! The body of a refusal can repeat the session token, so only its code and its message are kept. Durations and the IDs of requests
//! are left out too: the same fault gives the same text, and is logged once.

use std::error::Error;
use std::io::{self, ErrorKind};

use object_store::RetryError;

const MESSAGE_CHARACTERS_MAX: usize = 300;

pub(super) fn from_store(error: &object_store::Error) -> io::Error {
    let kind = match error {
        object_store::Error::NotFound { .. } => ErrorKind::NotFound,
        object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. } => {
            ErrorKind::PermissionDenied
        }
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, format!("S3: {}", reason(error)))
}

/// The status of the server's answer, if it has answered.
pub(super) fn status(error: &object_store::Error) -> Option<u16> {
    let mut causes = std::iter::successors(Some(error as &(dyn Error + 'static)), |&error| error.source());
    causes.find_map(|cause| cause.downcast_ref::<RetryError>()?.status()).map(|status| status.as_u16())
}

/// The server's answer, or else the first cause.
pub(super) fn reason(error: &(dyn Error + 'static)) -> String {
    let causes = || std::iter::successors(Some(error), |&error| error.source());
    let request = causes().find_map(|cause| cause.downcast_ref::<RetryError>());
    if let Some((status, body)) = request.and_then(|request| Some((request.status()?, request.body()))) {
        let told = ["Code", "Message"].into_iter().filter_map(|tag| element(body?, tag));
        return told.fold(format!("HTTP {status}"), |text, told| format!("{text}: {told}"));
    }
    let cause = causes().last().unwrap_or(error).to_string();
    if cause.contains("UnknownIssuer") || cause.contains("BadSignature") {
        return format!("{cause}. Put the authority of the server into backup.s3_authorities");
    }
    if cause.contains("CaUsedAsEndEntity") {
        return format!("{cause}. Put the server's own certificate into backup.s3_authorities");
    }
    if cause.contains("redirect") {
        return "the bucket is in another region. Set backup.s3_region".to_owned();
    }
    cause
}

/// The text of the first XML element with this tag.
fn element(xml: &str, tag: &str) -> Option<String> {
    let text = xml.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0;
    Some(text.chars().filter(|character| !character.is_control()).take(MESSAGE_CHARACTERS_MAX).collect())
}
