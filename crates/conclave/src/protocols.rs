//! The protocols that this program speaks, and its services. Nothing else of the program knows any of them.
//!
//! The tests in `tests/integration/kit` include this file, so it uses no other module of the program.

use std::sync::Arc;

use frontend::migration::live::LiveImport;
use frontend::migration::live::load::Guarded;
use frontend::{CommandError, Component, Dataset, FrontEnd, Service, shared_protocols};

/// All protocols, in the order in which people read of them.
pub(crate) static FRONT_ENDS: &[&FrontEnd] = &[
    &etcd::FRONT_END,
    &zookeeper::FRONT_END,
    &kafka::FRONT_END,
    &rocketmq::FRONT_END,
    &nacos::FRONT_END,
    &eureka::FRONT_END,
    &sentinel::FRONT_END,
    &redis::FRONT_END,
];

/// All services. Each keeps its data in one of the protocols.
pub(crate) static SERVICES: &[&Service] = &[&shards::SERVICE];

/// All protocols, and then all services.
pub(crate) fn components() -> Vec<Component> {
    FRONT_ENDS.iter().copied().map(Component::from).chain(SERVICES.iter().copied().map(Component::from)).collect()
}

/// All protocols, as far as their tables go: for commands that read what those hold.
pub(crate) fn all() -> Vec<Arc<dyn node::Protocol>> {
    with_imports(FRONT_ENDS.iter().map(|front_end| front_end.default_protocol()).collect())
}

/// These protocols of front ends, the protocols that they share, and what decides about live imports and loads of their data.
pub(crate) fn with_imports(mut protocols: Vec<Arc<dyn node::Protocol>>) -> Vec<Arc<dyn node::Protocol>> {
    protocols.extend(shared_protocols(FRONT_ENDS).iter().map(|shared| (shared.protocol)()));
    let imports: Arc<dyn node::Protocol> = Arc::new(imports(&protocols));
    let guarded = protocols.into_iter().map(|protocol| Arc::new(Guarded(protocol)) as Arc<dyn node::Protocol>);
    guarded.chain([imports]).collect()
}

/// What decides about live imports and loads of these protocols' data.
pub(crate) fn imports(protocols: &[Arc<dyn node::Protocol>]) -> LiveImport {
    datasets()
        .iter()
        .fold(LiveImport::new(protocols), |imports, data| imports.with_rules(data.protocol.id(), data.load_rules))
}

/// The data of all front ends and of the protocols that they share.
pub(crate) fn datasets() -> Vec<Dataset> {
    frontend::datasets(FRONT_ENDS)
}

/// The dataset with this name.
pub(crate) fn dataset(name: &str) -> anyhow::Result<Dataset> {
    datasets().into_iter().find(|data| data.name == name).ok_or_else(|| {
        let names: Vec<_> = datasets().iter().map(|data| data.name).collect();
        anyhow::anyhow!("unknown protocol {name}: use one of {}", names.join(", "))
    })
}

/// The protocol with this name.
pub(crate) fn named(name: &str) -> anyhow::Result<&'static FrontEnd> {
    FRONT_ENDS.iter().copied().find(|front_end| front_end.name == name).ok_or_else(|| {
        let names: Vec<_> = FRONT_ENDS.iter().map(|front_end| front_end.name).collect();
        anyhow::anyhow!("unknown protocol {name}: use one of {}", names.join(", "))
    })
}

/// The number by which members know a protocol.
pub(crate) fn protocol_id(front_end: &FrontEnd) -> node::ProtocolId {
    front_end.default_protocol().id()
}

/// Adds the remedy to the error of a live import whose source requires a login. etcd's own text names none.
pub(crate) fn with_login_hint(error: CommandError) -> CommandError {
    match error {
        CommandError::Remote(text) if text.contains("etcdserver: user name is empty") => {
            CommandError::Remote(format!("{text}. etcd has authentication enabled: add --user root:PASSWORD"))
        }
        CommandError::Remote(text) if text.contains("etcdserver: permission denied") => {
            CommandError::Remote(format!("{text}. The user needs the role root: pass --user root:PASSWORD"))
        }
        other => other,
    }
}
