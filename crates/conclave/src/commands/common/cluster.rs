//! Discovery of the members for commands: the options `--admin`, `--config` and `--data`, and the admin addresses that they lead to.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use admin::Report;
use admin::client::{Credentials, get_json};
use admin::source::{Source, of_report};
use anyhow::{Context as _, bail};
use settings::translation::{Address, LOOPBACK_HOST, host_of};

use super::{config_variable, dev_defaults, take_over};
use crate::config::account::{self, variable};
use crate::config::{self, ADMIN, Configuration};

const ADMIN_VARIABLE: &str = "CONCLAVE_ADMIN";

// The options of every command that asks members. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct Cluster {
    /// Admin address of a member, or several. The other members are found through it [default: CONCLAVE_ADMIN]
    #[arg(long, value_name = "HOST[:PORT]", global = true)]
    admin: Vec<String>,
    /// Configuration file of a member. Its certificate proves the role operator, unless there are --credentials [default:
    /// CONCLAVE_CONFIG, or /etc/conclave/conclave.toml]
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) config: Option<PathBuf>,
    /// File with the line `user:password` of an operator or reader [default: CONCLAVE_CREDENTIALS]
    #[arg(long, value_name = "FILE", global = true)]
    credentials: Option<PathBuf>,
    /// CA file (PEM) of the members' certificates, so that the password is sent by TLS [default: CONCLAVE_ADMIN_CA, or that of --config]
    #[arg(long, value_name = "FILE", global = true)]
    admin_ca: Option<PathBuf>,
    /// Folder of `conclave dev` [default: CONCLAVE_DEV_DATA, or conclave-data]
    #[arg(long, value_name = "DIR", global = true)]
    data: Option<PathBuf>,
}

/// An option that names the cluster turns all defaults off. Otherwise the first of these counts: `CONCLAVE_ADMIN`, `CONCLAVE_CONFIG`,
/// the folder of `conclave dev`, and the package's file.
impl Cluster {
    fn is_named(&self) -> bool {
        !self.admin.is_empty() || self.config.is_some() || self.data.is_some()
    }

    /// The addresses of `--admin` or of its variable. A host without a port has the standard one.
    pub(crate) fn addresses(&self) -> anyhow::Result<Vec<String>> {
        let inherited =
            if self.is_named() { None } else { variable(ADMIN_VARIABLE).map(|text| text.display().to_string()) };
        let listed = self.admin.iter().chain(&inherited).flat_map(|list| list.split(',')).map(str::trim);
        listed.map(admin_address).collect()
    }

    /// The configuration file. An image sets its variable also for `conclave dev`, without the file.
    pub(crate) fn config(&self) -> Option<&Path> {
        if self.is_named() || variable(ADMIN_VARIABLE).is_some() {
            return self.config.as_deref();
        }
        if has_dev_folder() {
            return config_variable::file().filter(|file| file.exists());
        }
        config_variable::file().or_else(config_variable::package_file)
    }

    fn dev_folder(&self) -> Option<PathBuf> {
        let is_default = !self.is_named() && variable(ADMIN_VARIABLE).is_none() && self.config().is_none();
        if is_default && has_dev_folder() { Some(dev_defaults::folder()) } else { self.data.clone() }
    }

    /// All members that the arguments lead to.
    pub(crate) async fn find(&self) -> anyhow::Result<Vec<Source>> {
        find(&self.addresses()?, self.config(), self.dev_folder().as_deref()).await
    }

    /// The same with the member on this machine first, which may take orders only from here. `--admin` counts too: an address that
    /// is asked in place of the listed one is local.
    pub(crate) async fn find_own_first(&self) -> anyhow::Result<Vec<Source>> {
        let mut sources = self.find().await?;
        sources.sort_by_key(|source| source.data.is_none() && source.listed.is_none());
        Ok(sources)
    }

    /// The account of `--credentials`, or else the certificate of the member of `--config`.
    pub(crate) fn credentials(&self) -> anyhow::Result<Option<Credentials>> {
        let configuration = self.config().map(config::load).transpose()?.map(|loaded| loaded.configuration);
        let Some(file) = self.account_file() else {
            let encryption = configuration.map(|own| own.encryption()).transpose().context("peers.tls_*")?;
            return Ok(encryption.flatten().map(Credentials::Member));
        };
        let of_members = configuration.and_then(|own| Some(own.base.join(own.peers_tls.client_authorities?)));
        let authority = self.authority().or(of_members);
        account::read("--credentials", &file, authority).map(Some)
    }

    /// The same for the login of a protocol's user, who may have only the CA.
    pub(crate) fn credentials_or_authority(&self) -> anyhow::Result<Option<Credentials>> {
        match (self.credentials()?, self.authority()) {
            (None, Some(file)) => {
                Ok(Some(Credentials::Anonymous(tls::Connector::new(&file, None).context("--admin-ca")?)))
            }
            (credentials, _) => Ok(credentials),
        }
    }

    fn authority(&self) -> Option<PathBuf> {
        self.admin_ca.clone().or_else(|| variable("CONCLAVE_ADMIN_CA"))
    }

    /// The options as they were given, for a command line that is printed.
    pub(crate) fn words(&self) -> Vec<String> {
        let files = [
            ("--config", &self.config),
            ("--credentials", &self.credentials),
            ("--admin-ca", &self.admin_ca),
            ("--data", &self.data),
        ];
        let files = files.into_iter().filter_map(|(option, file)| Some((option, file.as_ref()?.display().to_string())));
        let options = self.admin.iter().map(|address| ("--admin", address.clone())).chain(files);
        options.flat_map(|(option, value)| [option.to_owned(), value]).collect()
    }

    /// [`Cluster::credentials`] for a command that also works for a user who cannot read the member's key.
    pub(crate) fn optional_credentials(&self) -> anyhow::Result<Option<Credentials>> {
        self.credentials().or_else(|error| if self.account_file().is_some() { Err(error) } else { Ok(None) })
    }

    fn account_file(&self) -> Option<PathBuf> {
        let of_dev =
            || self.dev_folder().map(|folder| folder.join(dev_defaults::CREDENTIALS)).filter(|file| file.exists());
        self.credentials.clone().or_else(|| variable("CONCLAVE_CREDENTIALS")).or_else(of_dev)
    }
}

fn has_dev_folder() -> bool {
    dev_defaults::folder().join("m1.toml").exists()
}

fn admin_address(typed: &str) -> anyhow::Result<String> {
    let standard = config::ports().find(|port| port.name == ADMIN).expect("it is one of the ports").standard();
    let address = host_of(typed).map_or_else(|| typed.to_owned(), |host| Address::on(&host, standard).to_string());
    settings::check_address(&address).map_err(|problem| anyhow::anyhow!("--admin {typed} {problem}"))?;
    Ok(address)
}

/// All members that the arguments lead to.
async fn find(admin: &[String], config: Option<&Path>, data: Option<&Path>) -> anyhow::Result<Vec<Source>> {
    if admin.is_empty() && config.is_none() && data.is_none() {
        bail!(
            "missing cluster: set --admin HOST:PORT, --config FILE, or --data DIR for `conclave dev` (there is no {}/ here, and no {})",
            dev_defaults::folder().display(),
            config_variable::PACKAGE_FILE
        );
    }

    let mut sources = Vec::new();
    // Addresses in the list of members, each with another one of the same member.
    let mut further: Vec<(String, String)> = Vec::new();
    if let Some(path) = config {
        let configuration = config::load(path)?.configuration;
        let listed = configuration.sources();
        sources.extend(take_over::without_replaced(&configuration.data_folder(), listed).await);
        further.extend(listened(&configuration).map(|own| (configuration.own().addresses[ADMIN].clone(), own)));
    }
    if let Some(folder) = data {
        sources.extend(of_dev_folder(folder)?);
    }
    for address in admin {
        let others = match get_json::<Report>(address, "/status").await {
            Ok(report) => of_report(&report),
            Err(_) => Vec::new(),
        };
        let named = others.iter().find(|source| source.is_named);
        further.extend(named.map(|named| (named.admin.clone(), address.clone())));
        if named.is_none() {
            sources.push(Source { name: address.clone(), admin: address.clone(), is_named: true, ..Source::default() });
        }
        sources.extend(others);
    }
    let mut sources = merged(sources);
    for (listed, address) in further.into_iter().filter(|(listed, address)| listed != address) {
        let Some(source) = sources.iter_mut().find(|source| source.admin == listed) else { continue };
        let elsewhere = Source { admin: address, listed: Some(listed), ..source.clone() };
        // The listed address comes first: a load balancer behind the other one may choose another member each time.
        if source.status().await.is_err() && elsewhere.status().await.is_ok() {
            *source = elsewhere;
        }
    }
    Ok(sources)
}

/// Where a program on its machine reaches the member, if `listen.admin` is set.
fn listened(configuration: &Configuration) -> Option<String> {
    let address = Address::read(configuration.listen.get(ADMIN)?)?;
    Some(if address.is_any() { Address::on(LOOPBACK_HOST, address.port) } else { address }.to_string())
}

/// One source for each address, with all that is known of it.
fn merged(sources: Vec<Source>) -> Vec<Source> {
    let mut by_address: BTreeMap<String, Source> = BTreeMap::new();
    for source in sources {
        let known = by_address.entry(source.admin.clone()).or_insert_with(|| source.clone());
        known.is_named |= source.is_named;
        known.data = known.data.take().or(source.data);
        known.ensemble = known.ensemble.take().or(source.ensemble);
        if known.name == known.admin {
            known.name = source.name;
        }
    }
    let mut merged: Vec<Source> = by_address.into_values().collect();
    merged.sort_by(|one, other| one.name.cmp(&other.name));
    merged
}

fn of_dev_folder(folder: &Path) -> anyhow::Result<Vec<Source>> {
    let shown = folder.display();
    let mut sources = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| format!("cannot read folder {shown}"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            sources.extend(config::load(&path)?.configuration.sources());
        }
    }
    if sources.is_empty() {
        bail!("{shown} is not a folder of `conclave dev`: it has no configuration files");
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_takes_hosts_without_ports_and_lists() {
        let addresses = |admin: &[&str]| {
            let admin = admin.iter().map(|text| (*text).to_owned()).collect();
            Cluster { admin, config: None, credentials: None, admin_ca: None, data: None }.addresses()
        };
        assert_eq!(addresses(&["m1, m2:1", "::1", "[::2]:3"]).unwrap(), ["m1:7281", "m2:1", "[::1]:7281", "[::2]:3"]);
        assert!(addresses(&["m1:port"]).unwrap_err().to_string().starts_with("--admin m1:port "));
    }

    #[test]
    fn sources_with_one_address_are_merged() {
        let source = |name: &str, admin: &str, data: Option<&str>| Source {
            name: name.to_owned(),
            admin: admin.to_owned(),
            data: data.map(PathBuf::from),
            ..Source::default()
        };
        let found = merged(vec![
            source("h:2", "h:2", None),
            source("m1", "h:1", Some("d1")),
            source("m2", "h:2", None),
            source("m1", "h:1", None),
            source("m2", "h:2", Some("d2")),
        ]);
        assert_eq!(found, [source("m1", "h:1", Some("d1")), source("m2", "h:2", Some("d2"))]);
    }
}
