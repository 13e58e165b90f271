//! `conclave import nacos`: namespaces, configurations and persistent services of a running server, as rows of a backup.
//! Any failure stops it, so a backup is never partial.

mod answers;
mod client;
mod rows;
mod source;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::PathBuf;

use frontend::{CommandError, Import, ImportResult, ProtocolCommand};
use registry::ServiceName;

use self::client::Client;
use self::rows::Rows;
use self::source::{Api, Source};
use crate::tables::configs::ConfigKey;
use crate::tables::namespaces::{shown_id, stored_id};

/// Copy namespaces, configurations and persistent services of a running Nacos server to a backup
#[derive(clap::Parser)]
#[command(name = "nacos")]
struct Arguments {
    /// The server's main port: HOST:PORT, or a URL with the context path
    source: String,
    /// A user that may read all data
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
    /// Version of the HTTP API [default: v3 if the server has it]
    #[arg(long)]
    api: Option<Api>,
}

pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::import::<Arguments>(import)
}

fn import(arguments: &Arguments, import: Import) -> ImportResult {
    let password = arguments.password_file.as_ref().map(|file| {
        crate::auth::read_password(file).map_err(|cause| CommandError::Data(format!("{}: {cause}", file.display())))
    });
    let password = password.transpose()?;
    let rows = copy(arguments, password.as_deref()).map_err(CommandError::Remote)?;
    Ok(rows.finish(import)?)
}

fn copy(arguments: &Arguments, password: Option<&str>) -> Result<Rows, String> {
    let client = Client::new(&arguments.source, arguments.cacert.as_deref())?;
    let mut source = Source::open(client, arguments.username.as_deref().zip(password), arguments.api)?;
    let mut rows = Rows::new(crate::serve::now_milliseconds());
    let mut namespaces = BTreeSet::from([String::new()]);
    for namespace in source.namespaces()? {
        let id = stored_id(&namespace.id).to_owned();
        if namespaces.insert(id.clone()) {
            rows.add_namespace(namespace).map_err(|cause| format!("cannot import the namespace {id:?}: {cause}"))?;
        }
    }
    namespaces.extend(arguments.namespace.iter().map(|id| stored_id(id).to_owned()));
    for namespace in &namespaces {
        for name in source.configs(namespace)? {
            let key = ConfigKey::new(namespace, &name.group, &name.name);
            let added = rows.add_config(&key, source.config(namespace, &name)?);
            added.map_err(|cause| format!("cannot import {:?}: {cause}", key.subject()))?;
        }
        for name in source.services(namespace)? {
            let (service, instances) = match source.service(namespace, &name) {
                Ok(found) => found,
                // The server deletes a service a minute after its last instance.
                Err(_) if source.services(namespace).is_ok_and(|names| !names.contains(&name)) => continue,
                Err(error) => return Err(error),
            };
            let name = ServiceName::new(shown_id(namespace), &name.group, &name.name);
            let added = rows.add_service(&name, service, instances);
            added.map_err(|cause| format!("cannot import the service {:?}: {cause}", name.to_string()))?;
        }
    }
    Ok(rows)
}
