//! The description of Eureka for the program: its names, port and settings, and its start.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use frontend::security::access::{AccessRules, Setup};
use frontend::{CLIENT_PORT, Description, Ensemble, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult};
use node::{Context, Protocol, ProtocolId};
use registry::{Clients, Holds};
use settings::{KIB, MIB, MemoryKey, Section, Values};
use state::{LeaseId, TableSpec, Transaction};

use crate::auth;
use crate::serve::peers::Peers;
use crate::serve::start;
use crate::settings::{KEYS, Settings};

/// The memory of Eureka's connections counts under this number.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(13);

pub(crate) const HOLDS: Holds = Holds { protocol: "eureka", path: "/eureka/end-hold", clients: &[Clients::Renewals] };

/// The protocol, for the program's list.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: "eureka",
        title: "Eureka",
        settings: || Section::new(KEYS),
        labels: crate::browser::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands: || vec![HOLDS.command("End a hold of Eureka's silent instances")],
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 8761 }],
    protocol: |_| Arc::new(Eureka),
    shared: Some(&registry::SHARED),
    open: |context| Box::pin(open(context)),
    access: AccessRules {
        exposure: |section, _| {
            let settings = section.values::<Settings>();
            vec![
                settings
                    .listener
                    .exposure(settings.password_file.is_some(), "register and cancel instances of all applications"),
            ]
        },
        setup: &[Setup::Value("user", "eureka"), Setup::Password("password_file")],
    },
    example,
    facts: |_| Vec::new(),
    sample_client: || Box::<crate::sample::Client>::default(),
    page_index: &[(HOLDS.path, "POST lets held instances expire, like `conclave eureka end-hold`")],
    load_rules: &frontend::migration::live::load::PlainRules,
    import: ImportRules::NONE,
};

/// Eureka has no table, request or lease of its own: the registry decides all its changes.
struct Eureka;

impl Protocol for Eureka {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &[]
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        self.problems()
    }

    fn check_files(&self, base: &Path) -> Vec<String> {
        auth::open(self, base).err().into_iter().chain(Peers::open(&self.peers, base).err()).collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("eureka.max_request_bytes", self.request_bytes()))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("eureka.list_cache_bytes", MIB).costing(1),
            MemoryKey::new("eureka.lookup_cache_bytes", 512 * KIB).costing(1),
            MemoryKey::new("eureka.pending_bytes", 512 * KIB).costing(1),
        ]
    }

    fn threads(&self) -> Option<usize> {
        Some(self.threads)
    }
}

async fn open(context: OpenContext<'_>) -> OpenResult {
    let settings = context.settings.values::<Settings>().clone();
    let options = settings.listener.open(FRONT_END.name, context.base, &["http/1.1"])?;
    let auth = auth::open(&settings, context.base)?;
    let peers = Peers::open(&settings.peers, context.base)?;
    context.serve_with(options, |incoming, member, shutdown| start(settings, auth, peers, incoming, member, shutdown))
}

fn example(ensemble: &Ensemble<'_>) -> String {
    let first = ensemble.first_address();
    let urls: Vec<_> = ensemble.addresses.split(',').map(|address| format!("http://{address}/eureka")).collect();
    format!("curl {first}/eureka/apps\neureka.client.serviceUrl.defaultZone={}", urls.join(","))
}
