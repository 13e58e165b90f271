//! RocketMQ as the program sees it: its names, settings and port. Knows no request.

use std::sync::Arc;

use frontend::{
    AcceptOptions, BoxFuture, CLIENT_PORT, CommandError, Ensemble, Explanation, FrontEnd, FrontEndError, ListenError,
    NamedPort, OpenContext, OpenedFrontEnd, Port, ProtocolCommand, Serving, SubjectForm, UnknownSubject, listen_on,
};
use node::{Handle, Protocol};
use settings::translation::Address;
use settings::{MIB, MemoryKey, Section};
use state::State;
use tokio::sync::watch::Receiver;

use crate::prepare::RocketMq;
use crate::serve::{PROTOCOL_NAME, serve};
use crate::settings::{KEYS, RocketMqSettings};

/// The description of RocketMQ for the program's list of protocols.
pub static FRONT_END: RocketMqFrontEnd = RocketMqFrontEnd;

/// See [`FRONT_END`].
#[derive(Clone, Copy, Debug)]
pub struct RocketMqFrontEnd;

impl FrontEnd for RocketMqFrontEnd {
    fn name(&self) -> &'static str {
        PROTOCOL_NAME
    }

    fn title(&self) -> &'static str {
        "RocketMQ"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 9876 }]
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("rocketmq.max_request_bytes", 4 * MIB),
            MemoryKey::new("rocketmq.route_cache_bytes", MIB).costing(1),
            // Registrations pass the quota, so these keep the routes near the protocol's reserve.
            MemoryKey::new("rocketmq.brokers", 256),
            MemoryKey::new("rocketmq.topics", 8192),
            MemoryKey::new("rocketmq.route_bytes", MIB / 2).unless(&["rocketmq.topics"]),
        ]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &RocketMqSettings = settings.values();
        let mut found = settings.listener.check(self.name());
        if !settings.fast_failover && !settings.probe_after.is_zero() {
            found.push(
                "rocketmq.probe_after has no effect with rocketmq.fast_failover = false: remove one of them".to_owned(),
            );
        }
        for address in settings.previous_controllers().filter(|address| Address::read(address).is_none()) {
            found.push(format!("rocketmq.previous_controllers has the invalid address {address:?}: write host:port"));
        }
        found
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![ProtocolCommand::translation::<crate::translate::Arguments>(|arguments, schema| {
            crate::translate::translate(arguments, schema).map_err(CommandError::Configuration)
        })]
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
            let options = settings.listener.open(self.name(), opening.base, &[])?;
            Ok(Box::new(OpenPorts { ports: opening.ports, settings, options }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::labels::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        crate::explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        crate::explain::explain(state, subject)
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
    options: AcceptOptions,
}

impl OpenedFrontEnd for OpenPorts {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let OpenPorts { ports, settings, options } = *self;
        Ok(serve(listen_on(ports)?, settings, options, &member, shutdown))
    }
}
