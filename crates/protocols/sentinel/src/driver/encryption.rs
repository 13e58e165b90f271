//! TLS towards servers: its files and its errors.

use std::path::Path;

use tls::{Connector, TlsError};

use super::DriverSettings;

/// Reads the files, which are relative to `base`. `None`: TLS is off. The error begins with the key of the file.
pub(super) fn connector(settings: &DriverSettings, base: &Path) -> Result<Option<Connector>, String> {
    let path = |file: &Option<String>| file.as_ref().map(|file| base.join(file));
    let Some(authorities) = path(&settings.tls_authorities) else { return Ok(None) };
    let certificate = path(&settings.tls_certificate);
    let key = path(&settings.tls_key);
    let identity = certificate.as_deref().zip(key.as_deref());
    // Masters list their replicas by IP addresses, which few certificates have. So the check of names is optional.
    Connector::with_names(&authorities, identity, settings.tls_verify_names).map(Some).map_err(|error| {
        let ending = match &error {
            TlsError::File { file, .. } if *file == authorities => "authorities",
            TlsError::File { file, .. } if Some(file) == key.as_ref() => "key",
            _ => "certificate",
        };
        format!("sentinel.server_tls_{ending}: {}", describe(&error))
    })
}

/// The text of an error of TLS. Redis accepts certificates of X.509 version 1, and its own script makes them with OpenSSL 3.0.
pub(super) fn describe(error: &impl ToString) -> String {
    let text = error.to_string();
    if text.contains("UnsupportedCertVersion") {
        "the certificate has X.509 version 1. Issue it again with an extension, such as subjectAltName".to_owned()
    } else {
        text
    }
}
