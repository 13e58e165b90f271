//! ZooKeeper as the program sees it: its names, settings, ports and pages. Reads the files that the settings name; knows no request.

use std::path::Path;
use std::sync::Arc;

use frontend::{
    BoxFuture, Ensemble, FrontEnd, FrontEndError, Listen, ListenError, OpenContext, OpenedFrontEnd, Pages, Port,
    ProtocolCommand, bind_each, listen_on,
};
use node::{Handle, Protocol};
use settings::Section;
use tls::Acceptor;
use tokio::sync::watch::Receiver;
use tracing::warn;

use crate::auth::{DIGEST, users};
use crate::migration;
use crate::pages::{Served, pages};
use crate::prepare::ZooKeeper;
use crate::serve::ZooKeeperService;
use crate::settings::{KEYS, ZooKeeperOptions, ZooKeeperSettings};
use crate::translate::translate;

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

    fn port(&self) -> u16 {
        2181
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        let ZooKeeperSettings { sasl_users, digest_users, .. } = settings.values();
        let sasl = sasl_users.as_ref().and_then(|file| users::passwords(&base.join(file)).err());
        let digest = digest_users.as_ref().and_then(|file| users::digests(&base.join(file)).err());
        sasl.into_iter().chain(digest).collect()
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &ZooKeeperSettings = settings.values();
        let mut found = settings.tls.check(self.name());
        let is_encrypted = settings.tls.certificate.is_some();
        let ZooKeeperOptions { tls_on_plain_port, tls_required, .. } = settings.options;
        let is_served = settings.tls_listen.is_some() || tls_on_plain_port || tls_required;
        if is_served && !is_encrypted {
            found.push(
                "zookeeper.tls_certificate is missing: zookeeper.tls_required, tls_listen and tls_on_plain_port require it"
                    .to_owned(),
            );
        }
        if is_encrypted && !is_served {
            found.push(
                "zookeeper.tls_certificate has no effect: set zookeeper.tls_listen, or zookeeper.tls_on_plain_port = true, or \
                 zookeeper.tls_required = true"
                    .to_owned(),
            );
        }
        if tls_required && tls_on_plain_port {
            found.push("zookeeper.tls_required closes the plain port: remove zookeeper.tls_on_plain_port".to_owned());
        }
        if settings.digest_users.is_some() && !settings.options.required_schemes.contains(DIGEST) {
            found.push("zookeeper.digest_users has no effect: add digest to zookeeper.required_schemes".to_owned());
        }
        found.extend(settings.options.check().err());
        found
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("zookeeper.packet_limit", settings.values::<ZooKeeperSettings>().options.packet_limit))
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
            let mut secure = Vec::new();
            if let Some(address) = &settings.tls_listen {
                secure = bind_each(&Listen { address, key: "zookeeper.tls_listen".to_owned() }).await?;
            }
            let mut options = settings.options.clone();
            options.data_folder = opening.data.display().to_string();
            options.encrypted_peers = opening.encrypted_peers;
            if let Some(files) = settings.tls.settings(opening.base) {
                options.tls =
                    Some(Arc::new(Acceptor::new(files).map_err(|error| format!("zookeeper.tls_*: {error}"))?));
            }
            if let Some(file) = &settings.sasl_users {
                options.sasl_users = users::passwords(&opening.base.join(file))?;
            }
            if let Some(file) = &settings.digest_users {
                options.digest_users = Some(users::digests(&opening.base.join(file))?);
            } else if options.required_schemes.contains(DIGEST) {
                warn!("zookeeper.required_schemes accepts any password for digest: set zookeeper.digest_users");
            }
            let ports = OpenPorts { options, plain: opening.ports, secure, served: Served::default() };
            Ok(Box::new(ports) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        format!("zkCli.sh -server {}", ensemble.addresses)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![
            ProtocolCommand::translation(translate),
            ProtocolCommand::import(migration::import),
            ProtocolCommand::follow(migration::follow),
            ProtocolCommand::export(migration::export),
        ]
    }

    fn check_source<'a>(&'a self, finished: &'a frontend::live::ImportStatus) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(migration::check_source(finished))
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
    plain: Vec<Port>,
    secure: Vec<Port>,
    served: Served,
}

impl OpenedFrontEnd for OpenPorts {
    fn pages(&self) -> Pages {
        pages(&self.served)
    }

    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<BoxFuture<'static, ()>, ListenError> {
        let OpenPorts { options, plain, secure, served } = *self;
        let (plain, secure) = (listen_on(plain)?, listen_on(secure)?);
        Ok(Box::pin(async move {
            let address = plain.first().and_then(|listener| listener.local_addr().ok());
            let address = address.expect("the program opens a port at least, and an open port has an address");
            let service = ZooKeeperService::new(member, options, address);
            assert!(served.set(service.reports()).is_ok(), "a front end is started once");
            service.serve(plain, secure, shutdown).await;
        }))
    }
}
