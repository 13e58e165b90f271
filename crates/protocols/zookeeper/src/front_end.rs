//! ZooKeeper as the program sees it: its names, settings, ports and pages. Reads the files that the settings name.

use std::path::Path;
use std::sync::Arc;

use frontend::security::access::{AccessRules, Exposure, Protection, Setup};
use frontend::security::credentials::Reloaded;
use frontend::{
    CLIENT_PORT, CommandError, Description, FrontEnd, ImportRules, Listen, ListenError, NamedPort, OpenContext,
    OpenResult, OpenedFrontEnd, Port, ProtocolCommand, Serving, TlsPolicy, bind_each, listen_on,
};
use node::Handle;
use settings::{MIB, MemoryKey, Section, Values};
use tokio::sync::watch::Receiver;
use tracing::warn;

use crate::auth::{DIGEST, SASL, gssapi, users};
use crate::prepare::ZooKeeper;
use crate::serve::{SECURE_PORT, ZooKeeperService};
use crate::settings::{KEYS, ZooKeeperOptions, ZooKeeperSettings};
use crate::translate::translate;
use crate::{explain, migration, pages};

/// The description of ZooKeeper for the program's list of protocols.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: "zookeeper",
        title: "ZooKeeper",
        settings: || Section::new(KEYS),
        labels: crate::labels::LABELS,
        subjects: explain::SUBJECTS,
        explain: explain::explain,
        commands,
    },
    // The secure port is not among them: `zookeeper.tls_listen` gives its address, which has no offset from this one.
    ports: &[NamedPort { name: CLIENT_PORT, number: 2181 }],
    protocol: |settings| Arc::new(ZooKeeper::new(settings.values::<ZooKeeperSettings>().rules.clone())),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure,
        setup: &[Setup::Certificates(&["root", "app"]), Setup::Value("super_x509", "CN=root")],
    },
    example: |ensemble| format!("zkCli.sh -server {}", ensemble.addresses),
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client::default()),
    page_index: pages::INDEX,
    load_rules: &crate::prepare::loading::Loading,
    import: ImportRules {
        // A snapshot, or a transaction log.
        is_original_data: |head| head.starts_with(b"ZKSN") || head.starts_with(b"ZKLG"),
        check_source: |finished| {
            Box::pin(async move { migration::check_source(finished).await.map_err(CommandError::Remote) })
        },
        ..ImportRules::NONE
    },
};

impl ZooKeeperSettings {
    /// The reason, if the member demands SASL and can verify no login.
    pub(crate) fn lockout(&self) -> Option<&'static str> {
        let schemes = &self.options.required_schemes;
        let has_users = self.sasl_users.is_some() || self.kerberos_keytab_file.is_some();
        (schemes.len() == 1 && schemes.contains(SASL) && !has_users).then_some(
            "zookeeper.required_schemes demands sasl, but no client can log in: set zookeeper.sasl_users or zookeeper.kerberos_keytab_file",
        )
    }

    fn keytab(&self, base: &Path) -> Result<Option<Reloaded<kerberos::Keytab>>, String> {
        let open = |file| gssapi::keytab(&base.join(file), self.kerberos_principal.as_deref());
        self.kerberos_keytab_file.as_ref().map(open).transpose()
    }
}

impl Values for ZooKeeperSettings {
    fn check(&self) -> Vec<String> {
        let listener = &self.options.listener;
        let mut found = listener.check(FRONT_END.name);
        match (&listener.tls.certificate, &self.tls_listen) {
            (None, Some(_)) => found.push("zookeeper.tls_certificate is missing: zookeeper.tls_listen requires it".to_owned()),
            (Some(_), None) if listener.tls_policy() == TlsPolicy::Off => found.push(
                "zookeeper.tls_certificate has no effect: set zookeeper.tls_listen, or zookeeper.tls_mode to optional or required"
                    .to_owned(),
            ),
            _ => {}
        }
        if self.digest_users.is_some() && !self.options.required_schemes.contains(DIGEST) {
            found.push("zookeeper.digest_users has no effect: add digest to zookeeper.required_schemes".to_owned());
        }
        if self.kerberos_principal.is_some() && self.kerberos_keytab_file.is_none() {
            found
                .push("zookeeper.kerberos_keytab_file is missing: zookeeper.kerberos_principal requires it".to_owned());
        }
        found.extend(self.options.check().err());
        found
    }

    fn check_files(&self, base: &Path) -> Vec<String> {
        let ZooKeeperSettings { sasl_users, digest_users, .. } = self;
        let sasl = sasl_users.as_ref().and_then(|file| users::passwords(&base.join(file)).err());
        let digest = digest_users.as_ref().and_then(|file| users::digests(&base.join(file)).err());
        sasl.into_iter().chain(digest).chain(self.keytab(base).err()).collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("zookeeper.max_request_bytes", self.options.listener.max_request_bytes))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        let has_total = self.options.total_watch_bytes.is_some();
        let addresses = if has_total { 0 } else { crate::serve::watch_memory::WATCHING_ADDRESSES as u64 };
        vec![
            MemoryKey::new("zookeeper.watch_bytes", 5 * MIB).costing(addresses),
            MemoryKey::new("zookeeper.total_watch_bytes", 6 * MIB).costing(1).unless(&["zookeeper.watch_bytes"]),
            MemoryKey::new("zookeeper.keeper_answer_bytes", 4 * MIB),
        ]
    }

    /// A test cluster is often made anew while its clients run.
    fn test_cluster_keys(&self) -> &'static [(&'static str, &'static str)] {
        &[("zookeeper.expire_newer_sessions", "true")]
    }

    fn awaits_import(&self) -> bool {
        self.awaits_import
    }
}

fn exposure(section: &Section, state: Option<&state::State>) -> Vec<Exposure> {
    let ZooKeeperSettings { options, digest_users, sasl_users, kerberos_keytab_file, tls_listen, .. } =
        section.values();
    let schemes = &options.required_schemes;
    let is_root_open = state.is_some_and(|state| crate::tables::Tree(state).access_row("/").is_none());
    let without_certificate = if schemes.is_empty() || (schemes.contains(DIGEST) && digest_users.is_none()) {
        let protection = if is_root_open || options.skip_access_lists { Protection::Open } else { Protection::Partial };
        let warning = (!schemes.is_empty())
            .then_some("zookeeper.required_schemes has digest, which accepts any password: set zookeeper.digest_users");
        Exposure { warning, ..Exposure::new(protection, "read and change each node without an ACL") }
    } else if schemes.iter().all(|scheme| scheme == crate::auth::X509) {
        Exposure::CERTIFICATE
    } else if kerberos_keytab_file.is_some() && sasl_users.is_none() && !schemes.contains(DIGEST) {
        Exposure::new(Protection::Guarded, "do nothing without a Kerberos ticket")
    } else {
        Exposure::PASSWORD
    };

    let with_certificate = match without_certificate.protection {
        Protection::Open => Exposure::new(
            Protection::Guarded,
            "do nothing without a certificate; with any, change each node without an ACL, such as /",
        )
        .until(if options.skip_access_lists {
            "Turn on the ACL checks of ZooKeeper."
        } else {
            "Set an ACL on the ZooKeeper node `/`."
        }),
        _ => Exposure::CERTIFICATE,
    };

    let of = |demands_certificates| {
        if demands_certificates { with_certificate.clone() } else { without_certificate.clone() }
    };
    let tls = &options.listener.tls;
    let secure = |address: &String| {
        of(tls.client_authorities.is_some() && !tls.client_optional).at("zookeeper.tls_listen", address.clone())
    };

    let mut first = of(options.listener.demands_certificates());
    // The first session brings the access list of one built-in node.
    let has_access_lists =
        state.is_some_and(|state| state.len(crate::tables::ACCESS) > 1) && !options.skip_access_lists;
    first.has_login |=
        has_access_lists || sasl_users.is_some() || digest_users.is_some() || kerberos_keytab_file.is_some();
    first.warning = section.values::<ZooKeeperSettings>().lockout().or(first.warning);

    [first].into_iter().chain(tls_listen.as_ref().map(secure)).collect()
}

fn commands() -> Vec<ProtocolCommand> {
    vec![
        ProtocolCommand::translation(|arguments, schema| {
            translate(arguments, schema).map_err(CommandError::Configuration)
        }),
        ProtocolCommand::import(|arguments, import| migration::import(arguments, import).map_err(CommandError::Data)),
        ProtocolCommand::check(migration::check),
        ProtocolCommand::follow(migration::follow),
        ProtocolCommand::export(|arguments, state, folder| {
            migration::export(arguments, state, folder).map_err(CommandError::Data)
        }),
    ]
}

async fn open(opening: OpenContext<'_>) -> OpenResult {
    let settings: &ZooKeeperSettings = opening.settings.values();
    let mut ports = opening.ports;
    if let Some(address) = &settings.tls_listen {
        let secure = bind_each(&Listen { address, key: "zookeeper.tls_listen".to_owned() }).await?;
        ports.extend(secure.into_iter().map(|port| port.named(SECURE_PORT)));
    }
    let mut options = settings.options.clone();
    options.data_folder = opening.data.display().to_string();
    options.tls = options.listener.acceptor(FRONT_END.name, opening.base, &[])?;
    options.kerberos_keytab = settings.keytab(opening.base)?;
    if let Some(file) = &settings.sasl_users {
        options.sasl_users = users::passwords(&opening.base.join(file))?;
    }
    if let Some(file) = &settings.digest_users {
        options.digest_users = Some(users::digests(&opening.base.join(file))?);
    } else if options.required_schemes.contains(DIGEST) {
        warn!("zookeeper.required_schemes accepts any password for digest: set zookeeper.digest_users");
    }
    Ok(Box::new(OpenPorts { options, ports }))
}

/// ZooKeeper's ports, before clients are served.
struct OpenPorts {
    options: ZooKeeperOptions,
    ports: Vec<Port>,
}

impl OpenedFrontEnd for OpenPorts {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let listeners = listen_on(self.ports)?;
        let address = listeners.first().and_then(|listener| listener.local_addr().ok());
        let address = address.expect("the program opens a port at least, and an open port has an address");
        let service = ZooKeeperService::new(member, self.options, address);
        let view = service.view();
        let pages = pages::pages(&service.reports());
        Ok(Serving { work: Box::pin(service.serve(listeners, shutdown)), view, pages })
    }
}
