//! The key `NAME.quota_bytes`, which each protocol has by being in the list of protocols.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use settings::{GIB, KIB, Kind, Presence, SettingKey, key};

use crate::config::Configuration;
use crate::protocols::FRONT_ENDS;

/// The value of each of these keys, by the name of the key.
pub(crate) type Quotas = BTreeMap<&'static str, Option<usize>>;

/// The keys, in the order of the protocols.
pub(super) static KEYS: LazyLock<Vec<SettingKey<Option<usize>>>> = LazyLock::new(|| {
    let keys = FRONT_ENDS.iter().map(|front_end| {
        let help = format!(
            "Maximum size of the {} data. Beyond it, writes that add data are refused in this protocol only.",
            front_end.title()
        );
        let kind = Kind::OptionalBytes(|bytes| bytes, 64 * KIB, 1024 * GIB, "no limit");
        key(format!("{}.quota_bytes", front_end.name()).leak(), kind, Presence::Default, help.leak())
    });
    keys.collect()
});

impl Configuration {
    /// The name and the quota of each protocol. The list lives as long as the program, so that the limits stay a plain value.
    pub(in crate::config) fn protocol_quotas(&self) -> &'static [node::ProtocolQuota] {
        let quotas = FRONT_ENDS.iter().zip(KEYS.iter()).map(|(front_end, key)| node::ProtocolQuota {
            protocol: front_end.protocol(&front_end.settings()).id(),
            name: front_end.name(),
            bytes: self.quotas.get(key.name).copied().flatten().map(|bytes| bytes as u64),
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
        for front_end in FRONT_ENDS {
            let text = format!("{}\n[{}]\nquota_bytes = \"1MiB\"\n", example(), front_end.name());
            let configuration = crate::config::parse("conclave.toml".as_ref(), &text).unwrap().configuration;
            let quotas = configuration.node_options().limits.protocol_quotas;
            let limited: Vec<_> = quotas.iter().filter_map(|quota| Some((quota.name, quota.bytes?))).collect();
            assert_eq!((quotas.len(), limited), (FRONT_ENDS.len(), vec![(front_end.name(), 1 << 20)]));
        }
    }
}
