//! The description of Eureka for the program: its names, port and settings, and its start. Knows no request.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use frontend::{
    BoxFuture, CLIENT_PORT, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext, OpenedFrontEnd,
    ProtocolCommand, SharedProtocol, SubjectForm, UnknownSubject,
};
use node::{Context, Protocol, ProtocolId};
use registry::{Clients, Holds};
use settings::{KIB, MIB, MemoryKey, Section};
use state::{LeaseId, State, TableSpec, Transaction};

use crate::auth::Auth;
use crate::serve::OpenPorts;
use crate::settings::{KEYS, Settings};

/// The memory of Eureka's connections counts under this number.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(13);

pub(crate) const HOLDS: Holds = Holds { protocol: "eureka", path: "/eureka/end-hold", clients: &[Clients::Renewals] };

/// The protocol, for the program's list.
pub static FRONT_END: EurekaFrontEnd = EurekaFrontEnd;

/// Describes Eureka.
pub struct EurekaFrontEnd;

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

impl FrontEnd for EurekaFrontEnd {
    fn name(&self) -> &'static str {
        "eureka"
    }

    fn title(&self) -> &'static str {
        "Eureka"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 8761 }]
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("eureka.list_cache_bytes", MIB).costing(1),
            MemoryKey::new("eureka.lookup_cache_bytes", 512 * KIB).costing(1),
            MemoryKey::new("eureka.pending_bytes", 512 * KIB).costing(1),
        ]
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        settings.values::<Settings>().check()
    }

    fn check_files(&self, settings: &Section, base: &Path) -> Vec<String> {
        Auth::open(settings.values::<Settings>(), base).err().into_iter().collect()
    }

    fn largest_request(&self, settings: &Section) -> Option<(&'static str, usize)> {
        Some(("eureka.max_request_bytes", settings.values::<Settings>().listener.max_request_bytes))
    }

    fn threads(&self, settings: &Section) -> Option<usize> {
        Some(settings.values::<Settings>().threads)
    }

    fn protocol(&self, _: &Section) -> Arc<dyn Protocol> {
        Arc::new(Eureka)
    }

    fn shared(&self) -> Option<&'static SharedProtocol> {
        Some(&registry::SHARED)
    }

    fn open<'a>(&'a self, context: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = context.settings.values::<Settings>().clone();
            let options = settings.listener.open(self.name(), context.base, &["http/1.1"])?;
            let auth = Auth::open(&settings, context.base)?;
            Ok(Box::new(OpenPorts { ports: context.ports, settings, options, auth }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let first = ensemble.addresses.split(',').next().unwrap_or_default();
        let urls: Vec<_> = ensemble.addresses.split(',').map(|address| format!("http://{address}/eureka")).collect();
        format!("curl {first}/eureka/apps\neureka.client.serviceUrl.defaultZone={}", urls.join(","))
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::<crate::sample::Client>::default()
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::browser::LABELS
    }

    fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        &[(HOLDS.path, "POST lets held instances expire, like `conclave eureka end-hold`")]
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![HOLDS.command("End a hold of Eureka's silent instances")]
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        crate::explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        crate::explain::explain(state, subject)
    }
}
