//! The front end of etcd: its names, ports, settings and commands. Knows no request.

use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, CommandError, CommandResult, Ensemble, Explanation, FrontEnd, FrontEndError, Listen,
    ListenError, NamedPort, OpenContext, OpenedFrontEnd, Port, ProtocolCommand, Serving, SubjectForm, UnknownSubject,
    bind, listen_on,
};
use node::{Handle, Protocol};
use settings::{MIB, MemoryKey, Section};
use state::State;
use tokio::sync::watch::Receiver;

use crate::prepare::Etcd;
use crate::serve::EtcdService;
use crate::settings::EtcdOptions;
use crate::settings::{KEYS, contradictions};
use crate::{cli, explain, migration, translate};

/// The etcd protocol, for the program's list of protocols.
pub static FRONT_END: EtcdFrontEnd = EtcdFrontEnd;

/// See [`FRONT_END`].
pub struct EtcdFrontEnd;

impl FrontEnd for EtcdFrontEnd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn title(&self) -> &'static str {
        "etcd"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 2379 }]
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("etcd.max_large_ranges", 4),
            MemoryKey::new("etcd.max_txn_answer_bytes", 4 * MIB).unless(&["etcd.max_request_bytes"]),
            MemoryKey::new("etcd.max_gateway_answer_bytes", 4 * MIB).unless(&["etcd.max_request_bytes"]),
        ]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        contradictions(settings.values())
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("etcd.max_request_bytes", settings.values::<EtcdOptions>().listener.max_request_bytes))
    }

    fn awaits_import(&self, settings: &Section) -> bool {
        settings.values::<EtcdOptions>().awaits_import
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(Etcd::new(settings.values()))
    }

    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(open(opening))
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        format!("etcdctl --endpoints {} put greeting hello", ensemble.addresses)
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::browser::labels::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        explain::explain(state, subject)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![
            ProtocolCommand::new(cli::run),
            ProtocolCommand::translation::<translate::Arguments>(|arguments, schema| {
                translate::translate(arguments, schema).map_err(CommandError::Configuration)
            }),
            ProtocolCommand::import(migration::import),
            ProtocolCommand::follow(migration::follow),
            ProtocolCommand::export(migration::export),
        ]
    }

    fn has_copied_all(&self, position: &[u8]) -> bool {
        migration::has_copied_all(position)
    }

    fn check_source<'a>(&'a self, finished: &'a frontend::live::ImportStatus) -> BoxFuture<'a, CommandResult> {
        Box::pin(async move { migration::check_source(finished).await.map_err(CommandError::Remote) })
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::migration::load_rules::EtcdLoadRules
    }

    fn is_original_data(&self, head: &[u8]) -> bool {
        migration::is_database(head)
    }

    fn files_in_values(&self, settings: &Section) -> Vec<(&'static str, String)> {
        let tokens = crate::TokenKind::parse(&settings.values::<EtcdOptions>().tokens);
        let Ok(crate::TokenKind::Signed { public_key, private_key, .. }) = tokens else { return Vec::new() };
        public_key.into_iter().chain(private_key).map(|file| ("etcd.tokens", file)).collect()
    }
}

/// The service with its ports, before the member runs.
struct OpenedEtcd {
    service: EtcdService,
    ports: Vec<Port>,
    /// Those for probes and metrics alone.
    pages: Vec<Port>,
}

async fn open(opening: OpenContext<'_>) -> Result<Box<dyn OpenedFrontEnd>, FrontEndError> {
    let stated: &EtcdOptions = opening.settings.values();
    let mut pages = Vec::new();
    for address in &stated.metrics_listen {
        pages.push(bind(&Listen { address, key: "etcd.metrics_listen".to_owned() }).await?.named("metrics"));
    }
    let options = EtcdOptions { encrypted_peers: opening.encrypted_peers, ..stated.clone() };
    let service = EtcdService::new(options, opening.base)?;
    Ok(Box::new(OpenedEtcd { service, ports: opening.ports, pages }))
}

impl OpenedFrontEnd for OpenedEtcd {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let service = self.service.with_pages_on(listen_on(self.pages)?);
        Ok(service.serve(listen_on(self.ports)?, member, shutdown))
    }
}
