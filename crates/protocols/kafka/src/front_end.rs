//! The description of this protocol for the program: its names, its settings, and its start.

use std::path::Path;
use std::sync::Arc;

use frontend::security::access::{AccessRules, Exposure, Protection, Setup};
use frontend::{
    CLIENT_PORT, CommandError, Description, Ensemble, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult,
    ProtocolCommand,
};
use settings::{MIB, MemoryKey, Section, Values};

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
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: PROTOCOL_NAME,
        title: "Kafka",
        settings: || Section::new(KEYS),
        labels: crate::labels::LABELS,
        subjects: SUBJECTS,
        explain: |state, subject| explain(Tables(state), subject),
        commands,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 9093 }],
    protocol: |settings| Arc::new(Kafka::new(settings.values::<Settings>().rules.clone())),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure,
        setup: &[
            Setup::Users("sasl_users", &["admin", "broker"]),
            Setup::Value("authorization", "true"),
            Setup::Value("super_users", "User:admin;User:broker"),
        ],
    },
    example,
    facts: |ensemble| vec![("cluster_id", ids::cluster_id(ensemble.settings.values(), ensemble.name))],
    sample_client: || Box::new(crate::sample::Client::default()),
    page_index: crate::pages::INDEX,
    load_rules: &crate::prepare::load_rules::KafkaLoadRules,
    import: ImportRules::NONE,
};

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        let mut found = self.listener.check(FRONT_END.name);
        found.extend(self.cluster_id.as_deref().and_then(|id| ids::check(id).err()));
        found.extend(PrincipalRules::parse(self.tls_principal_rules.as_deref()).err());
        found.extend(GroupLimits::parse(self.rules.group_limits.as_deref()).err());
        found.extend(self.broker_client.check());
        if self.sasl_mechanisms.contains("PLAIN") && self.sasl_users.is_none() {
            found.push("PLAIN in kafka.sasl_mechanisms requires kafka.sasl_users".to_owned());
        }
        found
    }

    fn check_files(&self, base: &Path) -> Vec<String> {
        let broker_client = BrokerClient::read(&self.broker_client, base).err();
        AuthConfig::read(self, base).err().into_iter().chain(broker_client).collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("kafka.max_request_bytes", self.listener.max_request_bytes))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            // The metadata log and the registrations must leave room for topics in the reserve of the quota.
            MemoryKey::new("kafka.log_bytes", MIB / 2),
            MemoryKey::new("kafka.registration_bytes", MIB / 8),
            MemoryKey::new("kafka.alter_partition_bytes", 2 * MIB),
        ]
    }
}

fn exposure(section: &Section, _: Option<&state::State>) -> Vec<Exposure> {
    let settings: &Settings = section.values();
    vec![match settings.listener.exposure(settings.has_sasl(), "act as a broker, and so change all topics and ACLs") {
        open if open.protection == Protection::Open && settings.rules.authorization == Some(true) => {
            Exposure::new(Protection::Partial, "do all that the ACLs allow User:ANONYMOUS")
        }
        other => other,
    }]
}

fn commands() -> Vec<ProtocolCommand> {
    let mut commands = migration::commands();
    commands.push(balance::command());
    commands.push(ProtocolCommand::translation(|arguments, schema| {
        translate(arguments, schema).map_err(CommandError::Configuration)
    }));
    commands
}

async fn open(opening: OpenContext<'_>) -> OpenResult {
    let settings = opening.settings.values::<Settings>().clone();
    let options = settings.listener.open(FRONT_END.name, opening.base, &[])?;
    let auth = AuthConfig::read(&settings, opening.base)?;
    let balance = Balancing::new(BrokerClient::read(&settings.broker_client, opening.base)?);
    Ok(Box::new(Service::new(opening.ports, options, settings, auth, balance)))
}

/// The lines of a broker's properties that make the ensemble its controllers, and how its folder is formatted.
fn example(ensemble: &Ensemble<'_>) -> String {
    let settings: &Settings = ensemble.settings.values();
    let listener = &settings.listener_name;
    let addresses = ensemble.addresses;
    let (security, authentication) =
        match (settings.listener.tls_policy() != frontend::TlsPolicy::Off, settings.has_sasl()) {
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
