//! What the program knows of this protocol: its names, its settings, and how it is started. Knows no request.

use std::sync::Arc;

use node::Protocol;
use server::{Ensemble, FrontEnd, FrontEndError, OpenedFrontEnd, Opening, ProtocolCommand, TlsMode, Work};
use settings::Section;
use tls::Acceptor;

use crate::cluster;
use crate::moving;
use crate::prepare::Kafka;
use crate::sasl::Users;
use crate::serve::{PROTOCOL_NAME, Service};
use crate::settings::{KEYS, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: KafkaFrontEnd = KafkaFrontEnd;

/// See [`FRONT_END`].
#[derive(Clone, Copy, Debug)]
pub struct KafkaFrontEnd;

impl FrontEnd for KafkaFrontEnd {
    fn name(&self) -> &'static str {
        PROTOCOL_NAME
    }

    fn title(&self) -> &'static str {
        "Kafka"
    }

    fn port(&self) -> u16 {
        9093
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &Settings = settings.values();
        let mut found = settings.tls.check(self.name());
        found.extend(settings.cluster_id.as_deref().and_then(|id| cluster::check(id).err()));
        found
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("kafka.request_bytes", settings.values::<Settings>().request_bytes))
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(Kafka::new(settings.values::<Settings>().rules.clone()))
    }

    fn open<'a>(&'a self, opening: Opening<'a>) -> Work<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = opening.settings.values::<Settings>().clone();
            let tls = match settings.tls.settings(opening.base) {
                Some(files) => {
                    let acceptor = Acceptor::new(files).map_err(|error| format!("kafka.tls_*: {error}"))?;
                    TlsMode::Required(Arc::new(acceptor))
                }
                None => TlsMode::Off,
            };
            let users = settings.sasl_users.as_ref().map(|file| Users::read(&opening.base.join(file))).transpose()?;
            Ok(Box::new(Service::new(opening.ports, tls, settings, users)) as Box<dyn OpenedFrontEnd>)
        })
    }

    /// The lines of a broker's properties that make the ensemble its controllers, and how its folder is formatted.
    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let settings: &Settings = ensemble.settings.values();
        let (listener, addresses) = (&settings.listener_name, ensemble.addresses);
        let (security, authentication) = match (settings.tls.certificate.is_some(), settings.sasl_users.is_some()) {
            (false, false) => ("PLAINTEXT", String::new()),
            (true, false) => ("SSL", String::new()),
            (false, true) => ("SASL_PLAINTEXT", authentication(listener)),
            (true, true) => ("SASL_SSL", authentication(listener)),
        };
        let id = cluster::cluster_id(settings, ensemble.name);
        format!(
            "process.roles=broker\n\
             controller.quorum.bootstrap.servers={addresses}\n\
             controller.listener.names={listener}\n\
             listener.security.protocol.map={listener}:{security},PLAINTEXT:PLAINTEXT\n{authentication}\
             kafka-storage.sh format -t {id} -c broker.properties"
        )
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        moving::commands()
    }

    fn facts(&self, ensemble: &Ensemble<'_>) -> Vec<(&'static str, String)> {
        vec![("cluster_id", cluster::cluster_id(ensemble.settings.values(), ensemble.name))]
    }
}

/// The lines by which a broker authenticates to its controllers.
fn authentication(listener: &str) -> String {
    let listener = listener.to_lowercase();
    format!(
        "sasl.mechanism.controller.protocol=SCRAM-SHA-512\n\
         listener.name.{listener}.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule \
         required username=\"USER\" password=\"PASSWORD\";\n"
    )
}
