//! The certificate authorities that a system trusts: originals fall back to them, so their translations name the file.

use std::path::Path;

/// Where systems keep the authorities that they trust, in the order in which Go looks for them.
const FILES: [&str; 6] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The remark where the original names no authorities for the certificates of clients.
pub const SYSTEM_AUTHORITIES: &str = "a certificate authority (CA) of this system must sign client certificates, as before. Set your own CA file instead";

/// The file with the authorities that this system trusts.
#[must_use]
pub fn system_authorities() -> String {
    let here = FILES.into_iter().find(|file| Path::new(file).exists());
    here.unwrap_or(FILES[0]).to_owned()
}
