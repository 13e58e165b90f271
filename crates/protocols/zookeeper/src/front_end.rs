//! ZooKeeper as the program sees it: its names, settings, ports and pages. Reads the files that the settings name; knows no request.

use std::path::Path;
use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, CommandError, CommandResult, Ensemble, Explanation, FrontEnd, FrontEndError, Listen,
    ListenError, NamedPort, OpenContext, OpenedFrontEnd, Port, ProtocolCommand, Serving, SubjectForm, TlsPolicy,
    UnknownSubject, bind_each, listen_on,
};
use node::{Handle, Protocol};
use settings::{MIB, MemoryKey, Section};
use state::State;
use tokio::sync::watch::Receiver;
use tracing::warn;

use crate::auth::{DIGEST, users};
use crate::prepare::ZooKeeper;
use crate::serve::{SECURE_PORT, ZooKeeperService};
use crate::settings::{KEYS, ZooKeeperOptions, ZooKeeperSettings};
use crate::translate::translate;
use crate::{explain, migration, pages};

/// The description of ZooKeeper for the program's list of protocols.
pub static FRONT_END: ZooKeeperFrontEnd = ZooKeeperFrontEnd;

/// See [`FRONT_END`].
#[derive(Clone, Copy, Debug)]
pub struct ZooKeeperFrontEnd;

impl FrontEnd for ZooKeeperFrontEnd {
    fn name(&self) -> &'static str {
        "zookeeper"
    }

    fn title(&self) -> &'static str {
        "ZooKeeper"
    }

    /// The [`SECURE_PORT`] is not among them: `zookeeper.tls_listen` gives its address, which has no offset from this one.
    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 2181 }]
    }

    fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        pages::INDEX
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::labels::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        explain::explain(state, subject)
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, settings: &Section) -> Vec<MemoryKey> {
        let has_total = settings.values::<ZooKeeperSettings>().options.total_watch_bytes.is_some();
        let addresses = if has_total { 0 } else { crate::serve::watch_memory::WATCHING_ADDRESSES as u64 };
        vec![
            MemoryKey::new("zookeeper.watch_bytes", 4 * MIB).costing(addresses),
            MemoryKey::new("zookeeper.total_watch_bytes", 6 * MIB).costing(1).unless(&["zookeeper.watch_bytes"]),
            MemoryKey::new("zookeeper.keeper_answer_bytes", 4 * MIB),
        ]
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        let ZooKeeperSettings { sasl_users, digest_users, .. } = settings.values();
        let sasl = sasl_users.as_ref().and_then(|file| users::passwords(&base.join(file)).err());
        let digest = digest_users.as_ref().and_then(|file| users::digests(&base.join(file)).err());
        sasl.into_iter().chain(digest).map(|error| error.to_string()).collect()
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &ZooKeeperSettings = settings.values();
        let listener = &settings.options.listener;
        let mut found = listener.check(self.name());
        match (&listener.tls.certificate, &settings.tls_listen) {
            (None, Some(_)) => found.push("zookeeper.tls_certificate is missing: zookeeper.tls_listen requires it".to_owned()),
            (Some(_), None) if listener.tls_policy() == TlsPolicy::Off => found.push(
                "zookeeper.tls_certificate has no effect: set zookeeper.tls_listen, or zookeeper.tls_mode to optional or required"
                    .to_owned(),
            ),
            _ => {}
        }
        if settings.digest_users.is_some() && !settings.options.required_schemes.contains(DIGEST) {
            found.push("zookeeper.digest_users has no effect: add digest to zookeeper.required_schemes".to_owned());
        }
        found.extend(settings.options.check().err());
        found
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("zookeeper.max_request_bytes", settings.values::<ZooKeeperSettings>().options.listener.max_request_bytes))
    }

    fn awaits_import(&self, settings: &Section) -> bool {
        settings.values::<ZooKeeperSettings>().awaits_import
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(ZooKeeper::new(settings.values::<ZooKeeperSettings>().rules.clone()))
    }

    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings: &ZooKeeperSettings = opening.settings.values();
            let mut ports = opening.ports;
            if let Some(address) = &settings.tls_listen {
                let secure = bind_each(&Listen { address, key: "zookeeper.tls_listen".to_owned() }).await?;
                ports.extend(secure.into_iter().map(|port| port.named(SECURE_PORT)));
            }
            let mut options = settings.options.clone();
            options.data_folder = opening.data.display().to_string();
            options.encrypted_peers = opening.encrypted_peers;
            options.tls = options.listener.acceptor(self.name(), opening.base, &[])?;
            if let Some(file) = &settings.sasl_users {
                options.sasl_users = users::passwords(&opening.base.join(file))?;
            }
            if let Some(file) = &settings.digest_users {
                options.digest_users = Some(users::digests(&opening.base.join(file))?);
            } else if options.required_schemes.contains(DIGEST) {
                warn!("zookeeper.required_schemes accepts any password for digest: set zookeeper.digest_users");
            }
            Ok(Box::new(OpenPorts { options, ports }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        format!("zkCli.sh -server {}", ensemble.addresses)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![
            ProtocolCommand::translation(|arguments, schema| {
                translate(arguments, schema).map_err(CommandError::Configuration)
            }),
            ProtocolCommand::import(|arguments, import| {
                migration::import(arguments, import).map_err(CommandError::Data)
            }),
            ProtocolCommand::follow(migration::follow),
            ProtocolCommand::export(|arguments, state, folder| {
                migration::export(arguments, state, folder).map_err(CommandError::Data)
            }),
        ]
    }

    fn check_source<'a>(&'a self, finished: &'a frontend::live::ImportStatus) -> BoxFuture<'a, CommandResult> {
        Box::pin(async move { migration::check_source(finished).await.map_err(CommandError::Remote) })
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::prepare::loading::Loading
    }

    fn is_original_data(&self, head: &[u8]) -> bool {
        // A snapshot, or a transaction log.
        head.starts_with(b"ZKSN") || head.starts_with(b"ZKLG")
    }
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
        let (view, pages) = (service.view(), pages::pages(&service.reports()));
        Ok(Serving { work: Box::pin(service.serve(listeners, shutdown)), view, pages })
    }
}
