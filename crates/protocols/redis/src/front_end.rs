//! The description of the lock port for the program: its names, port and settings, and its start. Knows no command.

use std::path::Path;
use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext, OpenedFrontEnd,
    SubjectForm, UnknownSubject,
};
use node::Protocol;
use resp::Password;
use settings::{MIB, MemoryKey, Section};
use state::State;

use crate::prepare::Redis;
use crate::serve::{NAME, OpenPorts};
use crate::settings::{KEYS, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: RedisFrontEnd = RedisFrontEnd;

/// Describes the lock port.
pub struct RedisFrontEnd;

impl FrontEnd for RedisFrontEnd {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Redis"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 6379 }]
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        // One script runs at a time. With less memory, a lock would have room for fewer waiters.
        vec![MemoryKey::new("redis.max_script_memory_bytes", 8 * MIB).costing(1)]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings: &Settings = settings.values();
        [settings.listener.check(NAME), settings.port.check(NAME)].concat()
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        Password::open(NAME, &settings.values::<Settings>().port, base).err().into_iter().collect()
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("redis.max_request_bytes", settings.values::<Settings>().listener.max_request_bytes))
    }

    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol> {
        Arc::new(Redis { limits: settings.values::<Settings>().limits })
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::prepare::load_rules::RedisLoadRules
    }

    fn open<'a>(&'a self, context: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = context.settings.values::<Settings>().clone();
            let options = settings.listener.open(NAME, context.base, &[])?;
            let password = Password::open(NAME, &settings.port, context.base)?;
            Ok(Box::new(OpenPorts { ports: context.ports, settings, options, password }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client::default())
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

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let first = ensemble.addresses.split(',').next().unwrap_or_default();
        format!("redis-cli -u redis://{first} set my-lock owner-1 nx px 30000")
    }
}
