//! The description of Nacos for the program: its names, ports and settings, and its start. Knows no request.

use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext, OpenedFrontEnd,
    ProtocolCommand, SharedProtocol, SubjectForm, UnknownSubject,
};
use node::Protocol;
use registry::{Clients, Holds};
use settings::{MIB, MemoryKey, Section};
use state::State;

use crate::auth::Auth;
use crate::prepare::Nacos;
use crate::serve::{GRPC_PORT, OpenPorts};
use crate::settings::{KEYS, Settings};

pub(crate) const HOLDS: Holds =
    Holds { protocol: "nacos", path: "/nacos/end-hold", clients: &[Clients::Beats, Clients::Sessions] };

/// The protocol, for the program's list.
pub static FRONT_END: NacosFrontEnd = NacosFrontEnd;

/// Describes Nacos.
pub struct NacosFrontEnd;

impl FrontEnd for NacosFrontEnd {
    fn name(&self) -> &'static str {
        "nacos"
    }

    fn title(&self) -> &'static str {
        "Nacos"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 8848 }, NamedPort { name: GRPC_PORT, number: 9848 }]
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("nacos.max_request_bytes", 4 * MIB)
                .unless(&["nacos.max_content_bytes", "nacos.max_zip_bytes"]),
            MemoryKey::new("nacos.list_cache_bytes", 4 * MIB).costing(1),
        ]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        let settings = settings.values::<Settings>();
        settings.listener.check(self.name()).into_iter().chain(settings.http.check()).collect()
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("nacos.max_content_bytes", settings.values::<Settings>().config.max_content_bytes))
    }

    fn protocol(&self, _: &Section) -> Arc<dyn Protocol> {
        Arc::new(Nacos)
    }

    fn load_rules(&self) -> &'static dyn frontend::live::load::LoadRules {
        &crate::prepare::loading::Loading
    }

    fn shared(&self) -> Option<&'static SharedProtocol> {
        Some(&registry::SHARED)
    }

    fn open<'a>(&'a self, context: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = context.settings.values::<Settings>().clone();
            let options = settings.listener.open(self.name(), context.base, &["h2", "http/1.1"])?;
            let auth = Auth::open(&settings.auth, context.base)?;
            Ok(Box::new(OpenPorts { ports: context.ports, settings, options, auth }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let all = ensemble.addresses;
        let first = all.split(',').next().unwrap_or_default();
        format!(
            "curl {first}/nacos/v1/cs/configs -d 'dataId=hello&group=DEFAULT_GROUP&content=world'\n\
             spring.cloud.nacos.server-addr={all}"
        )
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::<crate::sample::Client>::default()
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::browser::LABELS
    }

    fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        &[(HOLDS.path, "POST lets held instances expire, like `conclave nacos end-hold`")]
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        crate::explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        crate::explain::explain(state, subject)
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![
            crate::translate::command(),
            crate::migration::command(),
            HOLDS.command("End a hold of Nacos's silent instances"),
        ]
    }
}
