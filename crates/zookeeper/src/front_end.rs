//! ZooKeeper as the program sees it: its names, settings, ports and pages. Reads the files that the settings name; knows no request.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use node::{Handle, Protocol};
use server::{
    Ensemble, FrontEnd, FrontEndError, Listen, OpenedFrontEnd, Opening, Pages, ProtocolCommand, Work, bind_each,
};
use settings::Section;
use tls::{Acceptor, TlsError};
use tokio::net::TcpListener;
use tokio::sync::watch::Receiver;

use crate::moving;
use crate::options::ZooKeeperOptions;
use crate::pages::{Served, pages};
use crate::prepare::ZooKeeper;
use crate::serve::ZooKeeperService;
use crate::settings::{KEYS, ZooKeeperSettings};
use crate::translate::translate;

/// The description of ZooKeeper for the program's list of protocols.
pub static FRONT_END: ZooKeeperFrontEnd = ZooKeeperFrontEnd;

/// See [`FRONT_END`].
#[derive(Clone, Copy, Debug)]
pub struct ZooKeeperFrontEnd;

/// A file of the settings cannot be used.
#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("zookeeper.tls_*: {0}")]
    Tls(TlsError),
    #[error("cannot read zookeeper.sasl_users = {}: {reason}", file.display())]
    Users { file: PathBuf, reason: std::io::Error },
    #[error("{}:{line}: invalid line in zookeeper.sasl_users: use `user:password`", file.display())]
    User { file: PathBuf, line: usize },
}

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

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &ZooKeeperSettings = settings.values();
        let mut found = settings.tls.check(self.name());
        let is_encrypted = settings.tls.certificate.is_some();
        let ZooKeeperOptions { tls_on_plain_port, tls_required, .. } = settings.options;
        let is_served = settings.tls_listen.is_some() || tls_on_plain_port || tls_required;
        if is_served && !is_encrypted {
            found.push(
                "zookeeper.tls_certificate is missing: zookeeper.tls_listen and zookeeper.tls_on_plain_port require it"
                    .to_owned(),
            );
        }
        if is_encrypted && !is_served {
            found.push(
                "zookeeper.tls_certificate has no effect: set zookeeper.tls_listen, or zookeeper.tls_on_plain_port = true"
                    .to_owned(),
            );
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

    fn open<'a>(&'a self, opening: Opening<'a>) -> Work<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings: &ZooKeeperSettings = opening.settings.values();
            let mut secure = Vec::new();
            if let Some(address) = &settings.tls_listen {
                secure = bind_each(&Listen { address, key: "zookeeper.tls_listen".to_owned() }).await?;
            }
            let mut options = settings.options.clone();
            options.data_folder = opening.data.display().to_string();
            if let Some(files) = settings.tls.settings(opening.base) {
                options.tls = Some(Arc::new(Acceptor::new(files).map_err(FileError::Tls)?));
            }
            if let Some(file) = &settings.sasl_users {
                options.sasl_users = read_users(&opening.base.join(file))?;
            }
            let ports = OpenPorts { options, plain: opening.listeners, secure, served: Served::default() };
            Ok(Box::new(ports) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        format!("zkCli.sh -server {}", ensemble.addresses)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![
            ProtocolCommand::translation(translate),
            ProtocolCommand::import(moving::import),
            ProtocolCommand::follow(moving::follow),
            ProtocolCommand::export(moving::export),
        ]
    }

    fn check_source<'a>(&'a self, finished: &'a server::live::Standing) -> Work<'a, Result<String, String>> {
        Box::pin(moving::check_source(finished))
    }

    fn is_original_data(&self, head: &[u8]) -> bool {
        // A snapshot, or a transaction log.
        head.starts_with(b"ZKSN") || head.starts_with(b"ZKLG")
    }
}

/// The users in a file of lines `user:password`, with their passwords.
fn read_users(file: &Path) -> Result<BTreeMap<String, String>, FileError> {
    let text = std::fs::read_to_string(file).map_err(|reason| FileError::Users { file: file.to_owned(), reason })?;
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let users = lines.map(|(number, line)| {
        let (user, password) =
            line.split_once(':').ok_or_else(|| FileError::User { file: file.to_owned(), line: number })?;
        Ok((user.to_owned(), password.to_owned()))
    });
    users.collect()
}

/// ZooKeeper's ports, before clients are served.
struct OpenPorts {
    options: ZooKeeperOptions,
    plain: Vec<TcpListener>,
    secure: Vec<TcpListener>,
    served: Served,
}

impl OpenedFrontEnd for OpenPorts {
    fn pages(&self) -> Pages {
        pages(&self.served)
    }

    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Work<'static, ()> {
        Box::pin(async move {
            let address = self.plain.first().and_then(|listener| listener.local_addr().ok());
            let address = address.expect("the program opens a port at least, and an open port has an address");
            let service = ZooKeeperService::new(member, self.options, address);
            assert!(self.served.set(service.reports()).is_ok(), "a front end is started once");
            service.serve(self.plain, self.secure, shutdown).await;
        })
    }
}
