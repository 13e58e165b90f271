//! The protocols that this program speaks. Nothing else of the program knows any of them.
//!
//! The tests in `tests/kit` include this file, so it uses no other module of the program.

use std::sync::Arc;

use server::FrontEnd;
use server::live::LiveImport;

/// All protocols, in the order in which people read of them.
pub(crate) static FRONT_ENDS: &[&dyn FrontEnd] =
    &[&etcd::FRONT_END, &zookeeper::FRONT_END, &kafka::FRONT_END, &rocketmq::FRONT_END];

/// All protocols, as far as their tables go: for commands that read what those hold.
pub(crate) fn all() -> Vec<Arc<dyn node::Protocol>> {
    with_imports(FRONT_ENDS.iter().map(|front_end| front_end.protocol(&front_end.settings())).collect())
}

/// These protocols, and what decides about live imports of their data.
pub(crate) fn with_imports(mut protocols: Vec<Arc<dyn node::Protocol>>) -> Vec<Arc<dyn node::Protocol>> {
    let imports = LiveImport::new(&protocols);
    protocols.push(Arc::new(imports));
    protocols
}
