//! Probes for changes that wake no long poll: new beta variants and descriptions. Copies nothing.
//!
//! A probe only names configurations to read. If it fails, the pass over all configurations finds the change later.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use registry::{Publisher, SessionId};
use state::State;

use super::{Run, configs};
use crate::tables::configs::{ConfigKey, Variant};

/// An export holds all contents of its namespace, so a namespace with more is not exported.
const EXPORT_BYTES_MAX: usize = 8 << 20;

/// Asks for the view of one moved host after another. Nacos 2.2 announces a beta variant only to the hosts that it names.
#[derive(Default)]
pub(super) struct BetaProbe {
    /// The hosts that wait for their turn, each with the number of a batch.
    turns: Vec<(IpAddr, usize)>,
}

impl BetaProbe {
    /// The configurations of one batch for which the next host would get another content. It sends at most one request.
    pub(super) async fn differing(&mut self, run: &Run, batches: &[&[(ConfigKey, String)]]) -> Vec<ConfigKey> {
        if self.turns.is_empty() {
            for host in moved_hosts(&run.shared.member.view(), SessionId(run.bridge.session)) {
                self.turns.extend((0..batches.len()).map(|number| (host, number)));
            }
        }
        let Some((host, number)) = self.turns.pop() else { return Vec::new() };
        let Some(batch) = batches.get(number) else { return Vec::new() };
        run.quick.differing_for(host, batch).await.unwrap_or_default()
    }
}

fn moved_hosts(state: &State, copies: SessionId) -> BTreeSet<IpAddr> {
    let instances = registry::services(state, None, None).flat_map(|(name, _)| registry::instances(state, &name));
    let moved = instances.filter(|listed| listed.publisher != Publisher::Session(copies));
    moved.filter_map(|listed| listed.instance.address.ip.parse().ok()).collect()
}

/// The configurations among `keys` that have another description or type in an export of their namespace.
pub(super) async fn other_details(run: &Run, namespace: &str, keys: Vec<ConfigKey>) -> Vec<ConfigKey> {
    let mut present = BTreeMap::new();
    let mut bytes = 0;
    for key in keys {
        if let Some(config) = configs::present(run, &key, &Variant::Formal) {
            bytes += prost::Message::encoded_len(&config);
            present.insert(key, config.details);
        }
        if bytes > EXPORT_BYTES_MAX {
            return Vec::new();
        }
        tokio::task::consume_budget().await;
    }
    if present.is_empty() {
        return Vec::new();
    }
    let mut exported = run.quick.exported_details(namespace, EXPORT_BYTES_MAX).await.unwrap_or_default();
    exported.retain(|(key, old)| {
        present
            .get(key)
            .is_some_and(|here| here.description != old.description || (!old.kind.is_empty() && here.kind != old.kind))
    });
    exported.into_iter().map(|(key, _)| key).collect()
}
