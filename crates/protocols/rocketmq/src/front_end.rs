//! RocketMQ as the program sees it: its names, settings, ports and pages. Knows no request.

use std::sync::Arc;

use frontend::{
    BoxFuture, Ensemble, FrontEnd, FrontEndError, ListenError, OpenContext, OpenedFrontEnd, Pages, Port,
    ProtocolCommand, TlsMode, listen_on,
};
use node::{Handle, Protocol};
use settings::Section;
use settings::translation::Address;
use tls::{Acceptor, TlsError};
use tokio::sync::watch::Receiver;

use crate::pages::{Served, pages};
use crate::prepare::RocketMq;
use crate::serve::{PROTOCOL_NAME, serve};
use crate::settings::{KEYS, RocketMqSettings};

/// The description of RocketMQ for the program's list of protocols.
pub static FRONT_END: RocketMqFrontEnd = RocketMqFrontEnd;

/// See [`FRONT_END`].
#[derive(Clone, Copy, Debug)]
pub struct RocketMqFrontEnd;

/// A file of the settings cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("rocketmq.tls_*: {0}")]
struct FileError(TlsError);

impl FrontEnd for RocketMqFrontEnd {
    fn name(&self) -> &'static str {
        PROTOCOL_NAME
    }

    fn title(&self) -> &'static str {
        "RocketMQ"
    }

    fn port(&self) -> u16 {
        9876
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &RocketMqSettings = settings.values();
        let mut found = settings.tls.check(self.name());
        if settings.tls_required && settings.tls.certificate.is_none() {
            found.push("rocketmq.tls_certificate is missing: rocketmq.tls_required requires it".to_owned());
        }
        for address in settings.previous_controllers().filter(|address| Address::read(address).is_none()) {
            found.push(format!("rocketmq.previous_controllers has the invalid address {address:?}: write host:port"));
        }
        found
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![ProtocolCommand::translation(crate::translate::translate)]
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::prepare::load_rules::RocketMqLoadRules
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(RocketMq { limits: settings.values::<RocketMqSettings>().limits })
    }

    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = opening.settings.values::<RocketMqSettings>().clone();
            let acceptor = match settings.tls.settings(opening.base) {
                Some(files) => Some(Arc::new(Acceptor::new(files).map_err(FileError)?)),
                None => None,
            };
            let tls = match acceptor {
                Some(acceptor) if settings.tls_required => TlsMode::Required(acceptor),
                Some(acceptor) => TlsMode::Optional(acceptor),
                None => TlsMode::Off,
            };
            Ok(Box::new(OpenPorts { ports: opening.ports, settings, tls, served: Served::default() })
                as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        // Lines for the configuration file of a broker. RocketMQ separates addresses by semicolons.
        let addresses = ensemble.addresses.replace(',', ";");
        format!(
            "namesrvAddr={addresses}\nenableControllerMode=true\ncontrollerAddr={addresses}\nallAckInSyncStateSet=true"
        )
    }
}

/// The ports, before clients are served.
struct OpenPorts {
    ports: Vec<Port>,
    settings: RocketMqSettings,
    tls: TlsMode,
    served: Served,
}

impl OpenedFrontEnd for OpenPorts {
    fn pages(&self) -> Pages {
        pages(&self.served)
    }

    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<BoxFuture<'static, ()>, ListenError> {
        let OpenPorts { ports, settings, tls, served } = *self;
        let listeners = listen_on(ports)?;
        Ok(Box::pin(async move { serve(listeners, settings, tls, member, shutdown, &served).await }))
    }
}
