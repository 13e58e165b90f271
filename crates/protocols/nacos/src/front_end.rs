//! The description of Nacos for the program: its names, ports and settings, and its start.

use std::sync::Arc;

use frontend::security::access::{AccessRules, Exposure, Protection, Setup};
use frontend::{
    CLIENT_PORT, Description, Ensemble, FrontEnd, ImportRules, NamedPort, OpenContext, OpenResult, ProtocolCommand,
};
use registry::{Clients, Holds};
use settings::{MIB, MemoryKey, Section, Values};

use crate::auth::Auth;
use crate::prepare::Nacos;
use crate::serve::{GRPC_PORT, PortAdvice, start};
use crate::settings::{KEYS, Settings};

pub(crate) const HOLDS: Holds =
    Holds { protocol: "nacos", path: "/nacos/end-hold", clients: &[Clients::Beats, Clients::Sessions] };

/// The protocol, for the program's list.
pub static FRONT_END: FrontEnd = FrontEnd {
    description: Description {
        name: "nacos",
        title: "Nacos",
        settings: || Section::new(KEYS),
        labels: crate::browser::LABELS,
        subjects: crate::explain::SUBJECTS,
        explain: crate::explain::explain,
        commands,
    },
    ports: &[NamedPort { name: CLIENT_PORT, number: 8848 }, NamedPort { name: GRPC_PORT, number: 9848 }],
    protocol: |_| Arc::new(Nacos),
    shared: Some(&registry::SHARED),
    open: |context| Box::pin(open(context)),
    access: AccessRules { exposure, setup: &[Setup::Password("admin_password_file")] },
    example,
    facts: |_| Vec::new(),
    sample_client: || Box::<crate::sample::Client>::default(),
    page_index: &[
        (HOLDS.path, "POST lets held instances expire, like `conclave nacos end-hold`"),
        (crate::bridge::pages::STATUS, "the bridge to old Nacos servers, for `conclave import follow nacos`"),
    ],
    load_rules: &crate::prepare::loading::Loading,
    import: ImportRules::NONE,
};

impl Values for Settings {
    fn check(&self) -> Vec<String> {
        self.listener.check(FRONT_END.name).into_iter().chain(self.http.check()).chain(self.auth.check()).collect()
    }

    fn check_files(&self, base: &std::path::Path) -> Vec<String> {
        crate::auth::Auth::open(&self.auth, base).err().iter().map(ToString::to_string).collect()
    }

    fn largest_request(&self) -> Option<(&'static str, usize)> {
        Some(("nacos.max_content_bytes", self.config.max_content_bytes))
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("nacos.max_request_bytes", 4 * MIB)
                .unless(&["nacos.max_content_bytes", "nacos.max_zip_bytes"]),
            MemoryKey::new("nacos.max_zip_bytes", 3 * MIB / 2),
            MemoryKey::new("nacos.list_cache_bytes", 4 * MIB).costing(1),
        ]
    }
}

fn commands() -> Vec<ProtocolCommand> {
    vec![
        crate::translate::command(),
        crate::migration::command(),
        crate::migration::follow::command(),
        HOLDS.command("End a hold of Nacos's silent instances"),
    ]
}

async fn open(context: OpenContext<'_>) -> OpenResult {
    let settings = context.settings.values::<Settings>().clone();
    let options = settings.listener.open(FRONT_END.name, context.base, &["h2", "http/1.1"])?;
    let auth = Auth::open(&settings.auth, context.base)?;
    let advice = PortAdvice::new(&context.ports, context.console);
    context.serve_with(options, |incoming, member, shutdown| start(settings, auth, advice, incoming, member, shutdown))
}

fn example(ensemble: &Ensemble<'_>) -> String {
    let all = ensemble.addresses;
    let first = ensemble.first_address();
    format!(
        "curl {first}/nacos/v1/cs/configs -d 'dataId=hello&group=DEFAULT_GROUP&content=world'\n\
             spring.cloud.nacos.server-addr={all}"
    )
}

fn exposure(section: &Section, state: Option<&state::State>) -> Vec<Exposure> {
    let Settings { listener, auth, .. } = section.values();
    let has_file = auth.admin_password_file.is_some();
    let has_administrator = state.map(crate::tables::accounts::has_administrator);
    let rights = "read and change all configurations, services and users";
    vec![match (auth.authentication, has_administrator) {
        _ if listener.demands_certificates() => Exposure::CERTIFICATE,
        (Some(false), _) => Exposure::open(rights),
        _ if has_file || has_administrator == Some(true) => Exposure::PASSWORD,
        (Some(true), None) => Exposure {
            has_login: true,
            ..Exposure::new(Protection::Partial, "try passwords, or set that of the administrator if it has none")
        },
        (Some(true), Some(_)) => Exposure::open("set the password of the administrator"),
        (None, None) => {
            Exposure::new(Protection::Partial, "read and change everything, unless the data have an administrator")
        }
        (None, Some(_)) => Exposure::open(rights),
    }]
}
