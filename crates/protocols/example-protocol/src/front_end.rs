//! The description of this protocol for the program: its names, ports and settings, and its start.

use std::sync::Arc;

use frontend::security::access::{AccessRules, Exposure, Setup};
use frontend::security::credentials::Password;
use frontend::{CLIENT_PORT, Description, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult};
use settings::{Section, Values};

use crate::prepare::Counter;
use crate::serve::start;
use crate::settings::{KEYS, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: "counter",
        title: "Counter",
        settings: || Section::new(KEYS),
        labels: crate::browser::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands: Vec::new,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 7290 }, NamedPort { name: "watch", number: 8290 }],
    protocol: |_| Arc::new(Counter),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules { exposure, setup: &[Setup::Password("password_file")] },
    example: |ensemble| format!("echo add visits 1 | nc -N {}", ensemble.first_address().replace(':', " ")),
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client),
    page_index: &[],
    load_rules: &frontend::migration::live::load::PlainRules,
    import: ImportRules::NONE,
};

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        self.listener.check(FRONT_END.name)
    }
}

fn exposure(section: &Section, _: Option<&state::State>) -> Vec<Exposure> {
    let Settings { listener, password_file, .. } = section.values();
    vec![listener.exposure(password_file.is_some(), "change all counters")]
}

async fn open(context: OpenContext<'_>) -> OpenResult {
    let settings = context.settings.values::<Settings>().clone();
    let options = settings.listener.open(FRONT_END.name, context.base, &[])?;
    let password = Password::open(FRONT_END.name, None, settings.password_file.as_deref(), context.base)?;
    context.serve_with(options, |incoming, member, shutdown| start(settings, password, incoming, member, shutdown))
}
