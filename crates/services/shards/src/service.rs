//! The description of the service for the program: its names, settings, commands and start.

use std::sync::Arc;

use etcd::EtcdOptions;
use etcd::local::Rights;
use frontend::{Description, Service, ServiceContext, Serving, wait_for_shutdown};
use settings::{KIB, MemoryKey, Section, Values};

use crate::browser::PlacementBrowser;
use crate::driver::{Driver, unix_milliseconds};
use crate::settings::{KEYS, Settings};
use crate::view::PlacementView;
use crate::{cli, explain, labels};

/// The service, for the program's list of services.
pub static SERVICE: Service = Service {
    description: Description {
        name: "placement",
        title: "Placement",
        settings: || Section::new(KEYS),
        labels: labels::LABELS,
        subjects: explain::SUBJECTS,
        explain: |state, subject| explain::explain(state, subject, unix_milliseconds()),
        commands: || vec![cli::command()],
    },
    base: &etcd::FRONT_END,
    start,
};

impl Values for Settings {
    fn memory_keys(&self) -> Vec<MemoryKey> {
        vec![
            MemoryKey::new("placement.groups", 32).costing(16 * KIB),
            MemoryKey::new("placement.replicas", 3000).costing(KIB),
            MemoryKey::new("placement.workers", 256).costing(2 * KIB),
        ]
    }
}

fn start(context: ServiceContext<'_>) -> Serving {
    let ServiceContext { settings, base_settings, base_browser, member, shutdown } = context;
    let operations = base_settings.values::<EtcdOptions>().max_txn_operations;
    let driver = Driver::new(member.clone(), *settings.values(), operations);
    let rights = Rights::new(member.clone(), base_browser, base_settings);
    let view = PlacementView { driver: Arc::clone(&driver), browser: Arc::new(PlacementBrowser::new(member, rights)) };
    let work = async move {
        let scope = frontend::Scope::current().expect("a service runs on the threads of its scope");
        tokio::select! {
            () = driver.run(scope) => {}
            () = wait_for_shutdown(shutdown) => {}
        }
    };
    Serving::new(work, Arc::new(view))
}
