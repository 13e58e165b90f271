//! Translation of the `tls-` directives. No connection that was encrypted or authenticated becomes open.

use std::path::Path;

use settings::translation::{Document, SourceSettings, yes_or_no};

use super::file::Line;
use super::is_yes;
use super::members::{listened_port, ports};

const CERTIFICATE: &str = "tls-cert-file";
const KEY: &str = "tls-key-file";
const AUTHORITIES: &str = "tls-ca-cert-file";

/// The files that the directives name.
struct Files<'a> {
    settings: &'a SourceSettings,
    /// The last `dir`, where Redis looks for relative paths.
    directory: String,
}

impl Files<'_> {
    fn get(&self, name: &str) -> Option<String> {
        Some(Path::new(&self.directory).join(self.settings.value(name)?).display().to_string())
    }

    /// `user` is the directive that needs the file.
    fn needed(&self, name: &str, user: &str) -> Result<String, String> {
        let has_folder = name == AUTHORITIES && self.settings.get("tls-ca-cert-dir").is_some();
        let advice =
            if has_folder { "Join the certificates of tls-ca-cert-dir in one file" } else { "Add it to the file" };
        self.get(name).ok_or_else(|| format!("{user} needs {name}. {advice}"))
    }
}

/// The connections of clients, those to the servers, and those between the members, which are listed already.
pub(super) fn translate(lines: &[Line], settings: &SourceSettings, document: &mut Document<'_>) -> Result<(), String> {
    let (plain, encrypted) = ports(settings)?;
    let to_servers = is_yes(settings, "tls-replication")?;
    if encrypted.is_none() && !to_servers {
        let unused = settings.iter().filter(|(name, _)| name.starts_with("tls-"));
        document.remarks.extend(unused.map(|(_, setting)| format!("{}: no effect: TLS is off", setting.named())));
        return Ok(());
    }

    if let Some(line) = lines.iter().find(|line| line.name.ends_with("key-file-pass")) {
        return Err(format!(
            "{}: members read no encrypted key. Decrypt it with `openssl pkey`, and remove the line",
            line.named()
        ));
    }

    let directory = lines.iter().rfind(|line| line.name == "dir").map(Line::single).transpose()?;
    let files = Files { settings, directory: directory.map(|setting| setting.value).unwrap_or_default() };
    if let Some(folder) = settings.get("tls-ca-cert-dir") {
        document.remark(folder, &format!("not supported: members trust only {AUTHORITIES}"));
    }

    if encrypted.is_some() {
        clients(&files, plain.is_some(), document)?;
    }
    if to_servers {
        servers(&files, document)?;
    }
    if document.members.len() > 1 {
        peers(&files, to_servers && plain.is_none(), document)?;
    }
    Ok(())
}

fn clients(files: &Files<'_>, has_plain_port: bool, document: &mut Document<'_>) -> Result<(), String> {
    document.put("sentinel.tls_certificate", &files.needed(CERTIFICATE, "tls-port")?);
    document.put("sentinel.tls_key", &files.needed(KEY, "tls-port")?);
    document.put("sentinel.tls_mode", if has_plain_port { "optional" } else { "required" });
    if has_plain_port {
        let port = listened_port(files.settings)?;
        document.remarks.push(format!(
            "port and tls-port: a member has one port, in the place of {port}. It takes clients with and without TLS"
        ));
    }
    let demand = files.settings.value("tls-auth-clients").unwrap_or("yes");
    let is_optional = demand.eq_ignore_ascii_case("optional");
    let is_demanded = || yes_or_no(demand).ok_or("tls-auth-clients must be yes, no or optional");
    if is_optional || is_demanded()? {
        document.put("sentinel.tls_client_authorities", &files.needed(AUTHORITIES, "tls-auth-clients")?);
    }
    if is_optional {
        document.put("sentinel.tls_client_optional", "true");
    }
    Ok(())
}

fn servers(files: &Files<'_>, document: &mut Document<'_>) -> Result<(), String> {
    const USER: &str = "tls-replication";
    let (certificate, key) = match files.get("tls-client-cert-file") {
        Some(certificate) => (certificate, files.needed("tls-client-key-file", "tls-client-cert-file")?),
        None => (files.needed(CERTIFICATE, USER)?, files.needed(KEY, USER)?),
    };
    document.put("sentinel.server_tls_authorities", &files.needed(AUTHORITIES, USER)?);
    document.put("sentinel.server_tls_certificate", &certificate);
    document.put("sentinel.server_tls_key", &key);
    document.put("sentinel.server_tls_verify_names", "false");
    document.remarks.push(
        "sentinel.server_tls_verify_names is false, as in Sentinel. Remove it if each server's certificate names its address"
            .to_owned(),
    );
    Ok(())
}

/// The log between members carries `auth-pass`. If Sentinels reached each other only by TLS, the members do too.
fn peers(files: &Files<'_>, was_encrypted: bool, document: &mut Document<'_>) -> Result<(), String> {
    if !was_encrypted {
        let remark =
            "TLS does not cover members.peer: set peers.tls_certificate, peers.tls_key and peers.tls_authorities";
        document.remarks.push(remark.to_owned());
        return Ok(());
    }
    for (key, name) in
        [("peers.tls_certificate", CERTIFICATE), ("peers.tls_key", KEY), ("peers.tls_authorities", AUTHORITIES)]
    {
        document.put(key, &files.needed(name, "tls-port")?);
    }
    let remark =
        "peers.tls_*: members use the same certificates for each other. docs/security.md says what these must contain";
    document.remarks.push(remark.to_owned());
    Ok(())
}
