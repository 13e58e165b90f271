//! The key `NAME.quota_bytes`, which each protocol has by being in the list of protocols.

use std::sync::LazyLock;

use frontend::Dataset;
use settings::{GIB, KIB, Kind, Mark, Presence, SettingKey, marked_key};

use crate::config::Configuration;
use crate::protocols::{FRONT_ENDS, datasets};

/// The protocols that have a key. One without tables has all its data in a shared protocol, whose key applies.
pub(in crate::config) fn with_tables() -> impl Iterator<Item = Dataset> {
    datasets().into_iter().filter(|data| !data.protocol.tables().is_empty())
}

fn key_name(data: &Dataset) -> String {
    format!("{}.quota_bytes", data.name)
}

const OF_A_PROTOCOL: &[Mark] = &[Mark::EveryProtocol {
    name: "PROTOCOL.quota_bytes",
    help: "Maximum size of the protocol's data. Beyond it, writes that add data are refused in this protocol only. \
           A protocol with all its data in the service registry has only `registry.quota_bytes`.",
}];

/// The keys, in the order of the protocols.
pub(super) static KEYS: LazyLock<Vec<SettingKey<Option<usize>>>> = LazyLock::new(|| {
    let keys = with_tables().map(|data| {
        let help = format!(
            "Maximum size of the {} data. Beyond it, writes that add data are refused in this protocol only.",
            data.title
        );
        let kind = Kind::OptionalBytes(|bytes| bytes, 64 * KIB, 1024 * GIB, "no limit");
        let has_port = FRONT_ENDS.iter().any(|front_end| front_end.name == data.name);
        let marks: &[Mark] = if has_port { OF_A_PROTOCOL } else { &[] };
        marked_key(key_name(&data).leak(), kind, Presence::Default, marks, help.leak())
    });
    keys.collect()
});

impl Configuration {
    /// The name and the quota of each protocol. The list lives as long as the program, so that the limits stay a plain value.
    pub(in crate::config) fn protocol_quotas(&self) -> &'static [node::ProtocolQuota] {
        let quotas = datasets().into_iter().map(|data| node::ProtocolQuota {
            protocol: data.protocol.id(),
            name: data.name,
            bytes: self.quotas.get(key_name(&data).as_str()).copied().flatten().map(|bytes| bytes as u64),
        });
        quotas.collect::<Vec<_>>().leak()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::reference::example;

    #[test]
    fn each_protocol_has_a_quota_of_its_own() {
        for data in with_tables() {
            let text = format!("{}\n[{}]\nquota_bytes = \"1MiB\"\n", example(), data.name);
            let configuration = crate::config::parse("conclave.toml".as_ref(), &text).unwrap().configuration;
            let quotas = configuration.node_options().limits.protocol_quotas;
            let limited: Vec<_> = quotas.iter().filter_map(|quota| Some((quota.name, quota.bytes?))).collect();
            assert_eq!((quotas.len(), limited), (datasets().len(), vec![(data.name, 1 << 20)]));
        }
    }
}
