//! The description of Sentinel for the program: its names, port and settings, and its start.

use std::path::Path;
use std::sync::Arc;

use frontend::security::access::{AccessRules, Setup};
use frontend::{
    CLIENT_PORT, CommandError, Description, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult, ProtocolCommand,
};
use settings::{KIB, MemoryKey, Section, Values};

use crate::driver::Dialer;
use crate::prepare::load_rules::SentinelLoadRules;
use crate::prepare::{Sentinel, check_name};
use crate::serve::start;
use crate::settings::{KEYS, PROTOCOL_NAME, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: PROTOCOL_NAME,
        title: "Sentinel",
        settings: || Section::new(KEYS),
        labels: crate::browser::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 26379 }],
    protocol: |settings| Arc::new(Sentinel { limits: settings.values::<Settings>().limits }),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure: |section, _| {
            let settings = section.values::<Settings>();
            vec![
                settings
                    .listener
                    .exposure(settings.port.password_file.is_some(), "start failovers, and change all replica sets"),
            ]
        },
        setup: &[Setup::Password("password_file")],
    },
    example: |ensemble| format!("redis-cli -u redis://{} SENTINEL MASTERS", ensemble.first_address()),
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client),
    page_index: &[],
    load_rules: &SentinelLoadRules,
    import: ImportRules::NONE,
};

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        let mut problems = self.listener.check(PROTOCOL_NAME);
        problems.extend(self.port.check(PROTOCOL_NAME));
        problems.extend(self.driver.check());
        problems.extend(check_name(self.lock_set.as_bytes()).err().map(|rule| format!("sentinel.lock_set: {rule}")));
        problems
    }

    fn check_files(&self, base: &Path) -> Vec<String> {
        let Settings { port, driver, .. } = self;
        port.password(PROTOCOL_NAME, base).err().into_iter().chain(Dialer::open(driver, base).err()).collect()
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![MemoryKey::new("sentinel.server_reply_bytes", 32 * KIB)]
    }
}

fn commands() -> Vec<ProtocolCommand> {
    vec![ProtocolCommand::translation::<crate::translate::Arguments>(|arguments, schema| {
        crate::translate::translate(arguments, schema).map_err(CommandError::Configuration)
    })]
}

async fn open(context: OpenContext<'_>) -> OpenResult {
    let settings = context.settings.values::<Settings>().clone();
    let options = settings.listener.open(PROTOCOL_NAME, context.base, &[])?;
    let password = settings.port.password(PROTOCOL_NAME, context.base)?;
    let dialer = Dialer::open(&settings.driver, context.base)?;
    context.serve_with(options, |incoming, member, shutdown| {
        start(settings, password, dialer, incoming, &member, shutdown)
    })
}
