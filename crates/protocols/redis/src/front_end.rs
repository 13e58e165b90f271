//! The description of the lock port for the program: its names, port and settings, and its start.

use std::path::Path;
use std::sync::Arc;

use frontend::security::access::{AccessRules, Setup};
use frontend::{CLIENT_PORT, Description, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult};
use settings::{MIB, MemoryKey, Section, Values};

use crate::prepare::Redis;
use crate::serve::{NAME, start};
use crate::settings::{KEYS, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: NAME,
        title: "Redis",
        settings: || Section::new(KEYS),
        labels: crate::browser::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands: Vec::new,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 6379 }],
    protocol: |settings| Arc::new(Redis { limits: settings.values::<Settings>().limits }),
    shared: None,
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure: |section, _| {
            let settings = section.values::<Settings>();
            vec![
                settings
                    .listener
                    .exposure(settings.port.password_file.is_some(), "read and change all keys, and run scripts"),
            ]
        },
        setup: &[Setup::Password("password_file")],
    },
    example: |ensemble| format!("redis-cli -u redis://{} set my-lock owner-1 nx px 30000", ensemble.first_address()),
    facts: |_| Vec::new(),
    sample_client: || Box::new(crate::sample::Client::default()),
    page_index: &[],
    load_rules: &crate::prepare::load_rules::RedisLoadRules,
    import: ImportRules::NONE,
};

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        [self.listener.check(NAME), self.port.check(NAME)].concat()
    }

    fn check_files(&self, base: &Path) -> Vec<String> {
        self.port.password(NAME, base).err().into_iter().collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("redis.max_request_bytes", self.request_bytes()))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        // One script runs at a time. With less memory, a lock would have room for fewer waiters.
        vec![MemoryKey::new("redis.max_script_memory_bytes", 8 * MIB).costing(1)]
    }
}

async fn open(context: OpenContext<'_>) -> OpenResult {
    let settings = context.settings.values::<Settings>().clone();
    let options = settings.listener.open(NAME, context.base, &[])?;
    let password = settings.port.password(NAME, context.base)?;
    context.serve_with(options, |incoming, member, shutdown| start(settings, password, incoming, &member, shutdown))
}
