//! Certificates for the tests of encrypted connections, made by openssl.

use std::path::Path;
use std::process::Command;

use crate::process::output_of;

fn openssl(folder: &Path, arguments: &str) -> anyhow::Result<()> {
    output_of(Command::new("openssl").current_dir(folder).args(arguments.split(' ')), "").map(drop)
}

/// An authority in `ca.crt`, and certificates by it in `NAME.crt` and `NAME.key`: for `server`, and for clients of these
/// names.
///
/// # Errors
/// Fails if openssl does.
pub fn certificates(folder: &Path, clients: &[&str]) -> anyhow::Result<()> {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
    openssl(folder, &format!("req -x509 {key} -keyout ca.key -out ca.crt -days 2 -subj /CN=authority"))?;
    std::fs::write(folder.join("names"), "subjectAltName=IP:127.0.0.1,DNS:localhost\n")?;
    for name in clients.iter().chain(&["server"]) {
        openssl(folder, &format!("req {key} -keyout {name}.key -out {name}.csr -subj /CN={name}"))?;
        let sign = format!("x509 -req -in {name}.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2");
        openssl(folder, &format!("{sign} -out {name}.crt -extfile names"))?;
    }
    Ok(())
}
