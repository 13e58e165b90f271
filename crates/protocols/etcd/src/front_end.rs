//! The front end of etcd: its names, ports, settings and commands.

use std::sync::Arc;

use frontend::security::access::{AccessRules, Exposure, Protection, Setup};
use frontend::{
    CLIENT_PORT, CommandError, Description, FrontEnd, ImportRules, Listen, ListenError, NamedPort, OpenContext,
    OpenResult, OpenedFrontEnd, Port, ProtocolCommand, Serving, bind, listen_on,
};
use node::Handle;
use settings::{MIB, MemoryKey, Section, Values};
use tokio::sync::watch::Receiver;

use crate::prepare::Etcd;
use crate::serve::EtcdService;
use crate::settings::EtcdOptions;
use crate::settings::{KEYS, contradictions};
use crate::{cli, explain, migration, translate};

/// The etcd protocol, for the program's list of protocols.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: "etcd",
        title: "etcd",
        settings: || Section::new(KEYS),
        labels: crate::browser::labels::LABELS,
        subjects: explain::SUBJECTS,
        explain: explain::explain,
        commands,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 2379 }],
    protocol: |settings| Arc::new(Etcd::new(settings.values())),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure,
        setup: &[Setup::Certificates(&["root", "app"]), Setup::Value("member_changes", "false")],
    },
    example: |ensemble| format!("etcdctl --endpoints {} put greeting hello", ensemble.addresses),
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client::default()),
    page_index: &[],
    load_rules: &crate::migration::load_rules::EtcdLoadRules,
    import: ImportRules {
        is_original_data: migration::is_database,
        has_copied_all: migration::has_copied_all,
        check_source: |finished| {
            Box::pin(async move { migration::check_source(finished).await.map_err(CommandError::Remote) })
        },
    },
};

impl Values for EtcdOptions {
    fn check(&self) -> Vec<String> {
        contradictions(self)
    }

    fn files_in_values(&self) -> Vec<(&'static str, String)> {
        let tokens = crate::TokenKind::parse(&self.tokens);
        let Ok(crate::TokenKind::Signed { public_key, private_key, .. }) = tokens else { return Vec::new() };
        public_key.into_iter().chain(private_key).map(|file| ("etcd.tokens", file)).collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("etcd.max_request_bytes", self.listener.max_request_bytes))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("etcd.max_large_ranges", 4),
            MemoryKey::new("etcd.max_txn_answer_bytes", 4 * MIB).unless(&["etcd.max_request_bytes"]),
            MemoryKey::new("etcd.max_gateway_answer_bytes", 4 * MIB).unless(&["etcd.max_request_bytes"]),
        ]
    }

    fn awaits_import(&self) -> bool {
        self.awaits_import
    }
}

fn exposure(section: &Section, state: Option<&state::State>) -> Vec<Exposure> {
    let options: &EtcdOptions = section.values();
    let rights = "read and change all keys, make itself root, and then remove members";
    let main = match state.map(crate::auth::accounts::enabled) {
        None if !options.listener.demands_certificates() => {
            Exposure::new(Protection::Partial, "read and change all keys, until `etcdctl auth enable`")
        }
        Some(false) if options.listener.demands_certificates() => Exposure::new(
            Protection::Guarded,
            "do nothing without a certificate; with any, do everything until `etcdctl auth enable`",
        )
        .until("Create the users of etcd, and run `etcdctl auth enable`."),
        is_enabled => options.listener.exposure(is_enabled == Some(true), rights),
    };
    let metrics = |address: &String| {
        Exposure::new(Protection::Partial, "read metrics").at("etcd.metrics_listen", address.clone())
    };
    [main].into_iter().chain(options.metrics_listen.iter().map(metrics)).collect()
}

fn commands() -> Vec<ProtocolCommand> {
    vec![
        ProtocolCommand::new(cli::run),
        ProtocolCommand::translation::<translate::Arguments>(|arguments, schema| {
            translate::translate(arguments, schema).map_err(CommandError::Configuration)
        }),
        ProtocolCommand::import(migration::import),
        ProtocolCommand::check(migration::check),
        ProtocolCommand::follow(migration::follow),
        ProtocolCommand::export(migration::export),
    ]
}

/// The service with its ports, before the member runs.
struct OpenedEtcd {
    service: EtcdService,
    ports: Vec<Port>,
    /// Those for probes and metrics alone.
    pages: Vec<Port>,
}

async fn open(opening: OpenContext<'_>) -> OpenResult {
    let stated: &EtcdOptions = opening.settings.values();
    let mut pages = Vec::new();
    for address in &stated.metrics_listen {
        pages.push(bind(&Listen { address, key: "etcd.metrics_listen".to_owned() }).await?.named("metrics"));
    }
    let options =
        EtcdOptions { encrypted_peers: opening.encrypted_peers, surroundings: opening.surroundings, ..stated.clone() };
    let service = EtcdService::new(options, opening.base)?;
    Ok(Box::new(OpenedEtcd { service, ports: opening.ports, pages }))
}

impl OpenedFrontEnd for OpenedEtcd {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let service = self.service.with_pages_on(listen_on(self.pages)?);
        Ok(service.serve(listen_on(self.ports)?, member, shutdown))
    }
}
