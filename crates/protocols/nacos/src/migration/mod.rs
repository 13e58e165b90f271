//! `conclave import nacos`: the data of a running server, as rows of a backup. A failure stops it, so a backup is never partial
//! without `--skip-refused`. The bridge uses the same calls and conversions.

pub(crate) mod answers;
pub(crate) mod client;
pub(crate) mod convert;
pub(crate) mod follow;
mod present;
mod rows;
pub(crate) mod source;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use frontend::{CommandError, Import, ImportResult, ProtocolCommand};

use self::client::{Client, Failure, RefusalKind};
use self::convert::{Findings, WriteLimits, keep_illegal, keep_refusal};
use self::rows::Rows;
use self::source::{Api, Source};
use crate::serve::config::check_key;
use crate::settings::Settings;
use crate::tables::accounts::has_administrator;
use crate::tables::bridge::OldServers;
use crate::tables::configs::{ConfigKey, Variant};
use crate::tables::namespaces::stored_id;

/// The time for an answer that may be large.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(30);

const TOKENS: &str = "running applications keep their tokens only with nacos.previous_token_key_file";

/// Copy configurations, users and persistent services of a running Nacos server to a backup
#[derive(clap::Parser)]
#[command(name = "nacos")]
struct Arguments {
    /// The server's main port: HOST:PORT, or a URL with the context path
    source: String,
    #[command(flatten)]
    options: Options,
    /// Version of the HTTP API [default: v3 if the server has it]
    #[arg(long)]
    api: Option<Api>,
    /// `limits.request_bytes` of the members, if you have raised it for large contents
    #[arg(long, value_name = "BYTES")]
    request_bytes: Option<usize>,
}

// The options of both imports. A description here would replace that of the command.
#[derive(clap::Args)]
struct Options {
    /// An administrator of the old servers
    #[arg(long, requires = "password_file")]
    username: Option<String>,
    /// File with the password of that user
    #[arg(long, value_name = "FILE", requires = "username")]
    password_file: Option<PathBuf>,
    /// PEM file with the authority of the server's certificate [default: those of this system]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Further namespaces: clients can use an ID that nobody created, and the server does not list those
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    namespace: Vec<String>,
    /// Change nothing, and name all that would be refused or left out
    #[arg(long)]
    dry_run: bool,
    /// Go on without the items that members refuse
    #[arg(long)]
    skip_refused: bool,
}

impl Options {
    fn old_servers(&self, addresses: &str) -> Result<OldServers, CommandError> {
        let unreadable = |file: &PathBuf, cause: String| CommandError::Data(format!("{}: {cause}", file.display()));
        let password = |file: &PathBuf| crate::auth::read_password(file).map_err(|cause| unreadable(file, cause));
        let absolute = |file: &PathBuf| std::path::absolute(file).map_err(|error| unreadable(file, error.to_string()));
        Ok(OldServers {
            addresses: addresses.to_owned(),
            username: self.username.clone(),
            password: self.password_file.as_ref().map(password).transpose()?,
            authorities: self.cacert.as_ref().map(absolute).transpose()?.map(|file| file.display().to_string()),
            namespaces: self.namespace.iter().map(|id| stored_id(id).to_owned()).collect(),
            ..OldServers::default()
        })
    }

    /// The report, as an error if an item is refused.
    fn accept(&self, rows: &Rows) -> Result<String, CommandError> {
        match rows.findings.refused.len() {
            count if count > 0 && !self.skip_refused => Err(CommandError::Data(format!(
                "members refuse {count} items: change them on the old servers, or add --skip-refused\n{}",
                rows.report().trim_end()
            ))),
            _ => Ok(rows.report()),
        }
    }
}

pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::import::<Arguments>(import)
}

fn import(arguments: &Arguments, import: Import) -> ImportResult {
    let old = arguments.options.old_servers(&arguments.source)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| CommandError::Data(format!("cannot start a runtime: {error}")))?;

    let mut rows = Rows::new(crate::serve::now_milliseconds(), Settings::default());
    rows.keeps_large = !arguments.options.dry_run && !arguments.options.skip_refused;
    if let Some(request_bytes) = arguments.request_bytes {
        rows.limits = WriteLimits { request_bytes, change_bytes: request_bytes.saturating_mul(2) };
    }

    let copied = runtime.block_on(copy(&old, arguments.api, rows, true));
    let mut rows = copied.map_err(|failure| CommandError::Remote(failure.to_string()))?;

    if rows.findings.has(RefusalKind::TooLargeToWrite) {
        rows.note("if the members have a higher limits.request_bytes, name it with --request-bytes".to_owned());
    }
    if rows.demands_login && !has_administrator(&rows.state) {
        rows.note(
            "the server demands logins, but the user nacos is not copied: set nacos.admin_password_file".to_owned(),
        );
    }
    rows.note(
        "the server still runs, and its later changes are missing. Ephemeral instances register again".to_owned(),
    );

    let report = arguments.options.accept(&rows)?;
    Ok((rows.finish(import)?, report))
}

async fn copy(old: &OldServers, api: Option<Api>, mut rows: Rows, with_history: bool) -> Result<Rows, Failure> {
    let client = Client::new(old, READ_TIMEOUT).map_err(Failure::Broken)?;
    let source = match api {
        Some(api) => Source::new(client, api),
        None => Source::detect(client).await?,
    };

    let mut namespaces = BTreeSet::from([String::new()]);
    for namespace in source.namespaces().await? {
        if namespaces.insert(stored_id(&namespace.id).to_owned()) {
            rows.add_namespace(namespace);
        }
    }
    namespaces.extend(old.namespaces.iter().cloned());

    for namespace in &namespaces {
        let configs = source.configs(namespace, true).await;
        for listed in keep_illegal(&mut rows.findings, namespace, configs)?.unwrap_or_default() {
            let key = ConfigKey::new(namespace, &listed.group, &listed.data_id);
            let outcome = copy_config(&source, &key, with_history, &mut rows).await;
            keep_refusal(&mut rows.findings, &key.subject(), outcome)?;
        }

        let services = source.services(namespace).await;
        for name in keep_illegal(&mut rows.findings, namespace, services)?.unwrap_or_default() {
            match source.service(&name).await {
                Ok(found) => rows.add_service(&name, found),
                // The server deletes a service a minute after its last instance.
                Err(_) if source.services(namespace).await.is_ok_and(|names| !names.contains(&name)) => {}
                Err(Failure::Refused(cause)) => {
                    rows.findings.refuse(convert::service_subject(&name), cause);
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    rows.findings.notes.extend(source.strays(&namespaces).await?);

    rows.demands_login = source.demands_login().await?;
    if !rows.demands_login {
        // The administrator would turn authentication on, and lock all applications out.
        rows.note("users are not copied: the server demands no login".to_owned());
    } else if let Some(accounts) = source.accounts().await? {
        rows.add_accounts(accounts);
        rows.note(TOKENS.to_owned());
    } else {
        rows.note("users are not copied: the server does not list them".to_owned());
    }
    Ok(rows)
}

async fn copy_config(source: &Source, key: &ConfigKey, with_history: bool, rows: &mut Rows) -> Result<(), Failure> {
    check_key(key)?;
    let Some(formal) = source.config(key).await? else { return Ok(()) };
    // The server decrypts variants and versions too, and may show no MD5 that would tell it.
    if rows.checked(key, &Variant::Formal, formal.clone()).is_none() {
        return Ok(());
    }

    if formal.is_bare {
        rows.note("descriptions, most types and the history are not copied: the server does not show them".to_owned());
        rows.add_config(key, &Variant::Formal, formal);
        return Ok(());
    }

    if with_history && keep_refusal(&mut Findings::default(), "", copy_history(source, key, rows).await)?.is_none() {
        rows.note(format!("{:?}: some versions are not copied", key.subject()));
    }
    rows.add_config(key, &Variant::Formal, formal);

    for variant in variants(source, key, &mut rows.findings).await? {
        let found = source.variant(key, &variant).await;
        if let Some(found) =
            keep_refusal(&mut rows.findings, &convert::variant_subject(key, &variant), found)?.flatten()
        {
            rows.add_config(key, &variant, found);
        }
    }
    Ok(())
}

async fn copy_history(source: &Source, key: &ConfigKey, rows: &mut Rows) -> Result<(), Failure> {
    for listed in source.versions(key, rows.settings.config.history_versions).await?.into_iter().rev() {
        if let Some(version) = source.version(key, &listed.id).await? {
            rows.add_version(key, version);
        }
    }
    Ok(())
}

/// The variants that may exist. An unreadable history costs only the tagged ones.
pub(crate) async fn variants(
    source: &Source,
    key: &ConfigKey,
    findings: &mut Findings,
) -> Result<Vec<Variant>, Failure> {
    match source.variants(key).await {
        Err(Failure::Refused(cause)) => {
            findings.notes.push(format!("{:?}: cannot look for tagged variants: {cause}", key.subject()));
            Ok(vec![Variant::Beta])
        }
        found => found,
    }
}
