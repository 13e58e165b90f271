//! RocketMQ as the program sees it: its names, settings and port.

use std::sync::Arc;

use frontend::security::access::{AccessRules, Setup};
use frontend::{
    AcceptOptions, CLIENT_PORT, CommandError, Description, Ensemble, FrontEnd, ImportRules, ListenError, NamedPort,
    OpenContext, OpenResult, OpenedFrontEnd, Port, ProtocolCommand, Serving, listen_on,
};
use node::Handle;
use settings::translation::Address;
use settings::{MIB, MemoryKey, Section, Values};
use tokio::sync::watch::Receiver;

use crate::prepare::RocketMq;
use crate::serve::{PROTOCOL_NAME, serve};
use crate::settings::{KEYS, RocketMqSettings};

/// The description of RocketMQ for the program's list of protocols.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: PROTOCOL_NAME,
        title: "RocketMQ",
        settings: || Section::new(KEYS),
        labels: crate::labels::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 9876 }],
    protocol: |settings| Arc::new(RocketMq { limits: settings.values::<RocketMqSettings>().limits }),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure: |section, _| {
            vec![
                section.values::<RocketMqSettings>().listener.exposure(false, "read and change all routes and masters"),
            ]
        },
        setup: &[Setup::Certificates(&["broker"])],
    },
    example,
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client::default()),
    page_index: &[],
    load_rules: &crate::prepare::load_rules::RocketMqLoadRules,
    import: ImportRules::NONE,
};

impl Values for RocketMqSettings {
    fn check(&self) -> Vec<String> {
        let mut found = self.listener.check(FRONT_END.name);
        if !self.fast_failover && !self.probe_after.is_zero() {
            found.push(
                "rocketmq.probe_after has no effect with rocketmq.fast_failover = false: remove one of them".to_owned(),
            );
        }
        for address in self.previous_controllers().filter(|address| Address::read(address).is_none()) {
            found.push(format!("rocketmq.previous_controllers has the invalid address {address:?}: write host:port"));
        }
        found
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("rocketmq.max_request_bytes", 4 * MIB),
            MemoryKey::new("rocketmq.route_cache_bytes", MIB).costing(1),
            // Registrations pass the quota, so these keep the routes near the protocol's reserve.
            MemoryKey::new("rocketmq.brokers", 256),
            MemoryKey::new("rocketmq.topics", 16_384),
            MemoryKey::new("rocketmq.route_bytes", 2 * MIB).unless(&["rocketmq.topics"]),
        ]
    }
}

fn commands() -> Vec<ProtocolCommand> {
    vec![ProtocolCommand::translation::<crate::translate::Arguments>(|arguments, schema| {
        crate::translate::translate(arguments, schema).map_err(CommandError::Configuration)
    })]
}

async fn open(opening: OpenContext<'_>) -> OpenResult {
    let settings = opening.settings.values::<RocketMqSettings>().clone();
    let options = settings.listener.open(FRONT_END.name, opening.base, &[])?;
    Ok(Box::new(OpenPorts { ports: opening.ports, settings, options }))
}

fn example(ensemble: &Ensemble<'_>) -> String {
    // Lines for the configuration file of a broker. RocketMQ separates addresses by semicolons.
    let addresses = ensemble.addresses.replace(',', ";");
    format!("namesrvAddr={addresses}\nenableControllerMode=true\ncontrollerAddr={addresses}\nallAckInSyncStateSet=true")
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
