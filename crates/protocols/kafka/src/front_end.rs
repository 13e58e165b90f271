//! The description of this protocol for the program: its names, its settings, and its start. Knows no request.

use std::path::Path;
use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, CommandError, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext,
    OpenedFrontEnd, ProtocolCommand, SubjectForm, UnknownSubject,
};
use node::Protocol;
use settings::{MIB, MemoryKey, Section};
use state::State;

use crate::auth::AuthConfig;
use crate::auth::principal::PrincipalRules;
use crate::auth::sasl::MECHANISM_NAMES;
use crate::balance::{self, Balancing, BrokerClient};
use crate::explain::{SUBJECTS, explain};
use crate::ids;
use crate::migration;
use crate::prepare::{GroupLimits, Kafka};
use crate::serve::{PROTOCOL_NAME, Service};
use crate::settings::{KEYS, Settings};
use crate::tables::Tables;
use crate::translate::translate;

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

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 9093 }]
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            // The metadata log and the registrations must leave room for topics in the reserve of the quota.
            MemoryKey::new("kafka.log_bytes", MIB / 2),
            MemoryKey::new("kafka.registration_bytes", MIB / 8),
            MemoryKey::new("kafka.alter_partition_bytes", 2 * MIB),
        ]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &Settings = settings.values();
        let mut found = settings.listener.check(self.name());
        found.extend(settings.cluster_id.as_deref().and_then(|id| ids::check(id).err()));
        found.extend(PrincipalRules::parse(settings.tls_principal_rules.as_deref()).err());
        found.extend(GroupLimits::parse(settings.rules.group_limits.as_deref()).err());
        found.extend(settings.broker_client.check());
        if settings.sasl_mechanisms.contains("PLAIN") && settings.sasl_users.is_none() {
            found.push("PLAIN in kafka.sasl_mechanisms requires kafka.sasl_users".to_owned());
        }
        found
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        let settings: &Settings = settings.values();
        let broker_client = BrokerClient::read(&settings.broker_client, base).err();
        AuthConfig::read(settings, base).err().into_iter().chain(broker_client).collect()
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("kafka.max_request_bytes", settings.values::<Settings>().listener.max_request_bytes))
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(Kafka::new(settings.values::<Settings>().rules.clone()))
    }

    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = opening.settings.values::<Settings>().clone();
            let options = settings.listener.open(self.name(), opening.base, &[])?;
            let auth = AuthConfig::read(&settings, opening.base)?;
            let asks_brokers = BrokerClient::read(&settings.broker_client, opening.base)?.is_some();
            let balance = Balancing::new(opening.base.to_owned(), asks_brokers);
            Ok(Box::new(Service::new(opening.ports, options, settings, auth, balance)) as Box<dyn OpenedFrontEnd>)
        })
    }

    /// The lines of a broker's properties that make the ensemble its controllers, and how its folder is formatted.
    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let settings: &Settings = ensemble.settings.values();
        let (listener, addresses) = (&settings.listener_name, ensemble.addresses);
        let (security, authentication) = match (settings.listener.tls.certificate.is_some(), settings.has_sasl()) {
            (false, false) => ("PLAINTEXT", String::new()),
            (true, false) => ("SSL", String::new()),
            (false, true) => ("SASL_PLAINTEXT", authentication(settings)),
            (true, true) => ("SASL_SSL", authentication(settings)),
        };
        let id = ids::cluster_id(settings, ensemble.name);
        format!(
            "process.roles=broker\n\
             controller.quorum.bootstrap.servers={addresses}\n\
             controller.listener.names={listener}\n\
             listener.security.protocol.map={listener}:{security},PLAINTEXT:PLAINTEXT\n{authentication}\
             # min.insync.replicas does not count here: set kafka.min_in_sync_replicas on the members.\n\
             kafka-storage.sh format -t {id} -c broker.properties"
        )
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        let mut commands = migration::commands();
        commands.push(balance::command());
        commands.push(ProtocolCommand::translation(|arguments, schema| {
            translate(arguments, schema).map_err(CommandError::Configuration)
        }));
        commands
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::labels::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        explain(Tables(state), subject)
    }

    fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        crate::pages::INDEX
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::prepare::load_rules::KafkaLoadRules
    }

    fn facts(&self, ensemble: &Ensemble<'_>) -> Vec<(&'static str, String)> {
        vec![("cluster_id", ids::cluster_id(ensemble.settings.values(), ensemble.name))]
    }
}

/// The lines by which a broker authenticates to its controllers.
fn authentication(settings: &Settings) -> String {
    let strongest = MECHANISM_NAMES.into_iter().rfind(|name| settings.has_mechanism(name)).unwrap_or_default();
    let module = if strongest == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    let prefix = format!("listener.name.{}.{strongest}", settings.listener_name).to_lowercase();
    format!(
        "sasl.mechanism.controller.protocol={strongest}\n\
         {prefix}.sasl.jaas.config=org.apache.kafka.common.security.{module} required username=\"USER\" password=\"PASSWORD\";\n"
    )
}
