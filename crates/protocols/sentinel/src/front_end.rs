//! The description of Sentinel for the program: its names, port and settings, and its start. Knows no command.

use std::path::Path;
use std::sync::Arc;

use frontend::live::load::LoadRules;
use frontend::{
    BoxFuture, CLIENT_PORT, CommandError, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext,
    OpenedFrontEnd, ProtocolCommand, SubjectForm, UnknownSubject,
};
use node::Protocol;
use resp::Password;
use settings::{KIB, MemoryKey, Section};
use state::State;

use crate::driver::Dialer;
use crate::prepare::Sentinel;
use crate::prepare::load_rules::SentinelLoadRules;
use crate::serve::OpenPorts;
use crate::settings::{KEYS, PROTOCOL_NAME, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: SentinelFrontEnd = SentinelFrontEnd;

/// Describes Redis Sentinel.
pub struct SentinelFrontEnd;

impl FrontEnd for SentinelFrontEnd {
    fn name(&self) -> &'static str {
        PROTOCOL_NAME
    }

    fn title(&self) -> &'static str {
        "Sentinel"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 26379 }]
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![MemoryKey::new("sentinel.server_reply_bytes", 32 * KIB)]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        settings.values::<Settings>().check()
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        let Settings { port, driver, .. } = settings.values();
        Password::open(PROTOCOL_NAME, port, base).err().into_iter().chain(Dialer::open(driver, base).err()).collect()
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(Sentinel { limits: settings.values::<Settings>().limits })
    }

    fn open<'a>(&'a self, context: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = context.settings.values::<Settings>().clone();
            let options = settings.listener.open(PROTOCOL_NAME, context.base, &[])?;
            let password = Password::open(PROTOCOL_NAME, &settings.port, context.base)?;
            let dialer = Dialer::open(&settings.driver, context.base)?;
            Ok(Box::new(OpenPorts { ports: context.ports, settings, options, password, dialer })
                as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let first = ensemble.addresses.split(',').next().unwrap_or_default();
        format!("redis-cli -u redis://{first} SENTINEL MASTERS")
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client)
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::browser::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        crate::explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        crate::explain::explain(state, subject)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![ProtocolCommand::translation::<crate::translate::Arguments>(|arguments, schema| {
            crate::translate::translate(arguments, schema).map_err(CommandError::Configuration)
        })]
    }

    fn load_rules(&self) -> &'static dyn LoadRules {
        &SentinelLoadRules
    }
}
