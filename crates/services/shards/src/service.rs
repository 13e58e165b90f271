//! The description of the service for the program: its names, settings, commands and start. Knows no group.

use std::sync::Arc;

use etcd::EtcdOptions;
use etcd::local::Rights;
use frontend::view::Labels;
use frontend::{
    Explanation, FrontEnd, ProtocolCommand, Service, ServiceContext, Serving, SubjectForm, UnknownSubject,
    wait_for_shutdown,
};
use settings::{KIB, MemoryKey, Section};
use state::State;

use crate::browser::PlacementBrowser;
use crate::driver::{Driver, unix_milliseconds};
use crate::settings::KEYS;
use crate::view::PlacementView;
use crate::{cli, explain, labels};

/// The service, for the program's list of services.
pub static SERVICE: Placement = Placement;

/// See [`SERVICE`].
pub struct Placement;

impl Service for Placement {
    fn name(&self) -> &'static str {
        "placement"
    }

    fn title(&self) -> &'static str {
        "Placement"
    }

    fn base(&self) -> &'static dyn FrontEnd {
        &etcd::FRONT_END
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("placement.groups", 32).costing(16 * KIB),
            MemoryKey::new("placement.replicas", 3000).costing(KIB),
            MemoryKey::new("placement.workers", 256).costing(2 * KIB),
        ]
    }

    fn start(&self, context: ServiceContext<'_>) -> Serving {
        let ServiceContext { settings, base_settings, base_browser, member, shutdown } = context;
        let operations = base_settings.values::<EtcdOptions>().max_txn_operations;
        let driver = Driver::new(member.clone(), *settings.values(), operations);
        let rights = Rights::new(member.clone(), base_browser, base_settings);
        let view =
            PlacementView { driver: Arc::clone(&driver), browser: Arc::new(PlacementBrowser::new(member, rights)) };
        let work = async move {
            let scope = frontend::Scope::current().expect("a service runs on the threads of its scope");
            tokio::select! {
                () = driver.run(scope) => {}
                () = wait_for_shutdown(shutdown) => {}
            }
        };
        Serving::new(work, Arc::new(view))
    }

    fn labels(&self) -> Labels {
        labels::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        explain::explain(state, subject, unix_milliseconds())
    }

    fn commands(&self) -> Vec<ProtocolCommand> {
        vec![cli::command()]
    }
}
