//! The releases of Kafka that members follow: their features, and the first `metadata.version` with each ability.
//!
//! `cargo xtask oracle kafka` compares these tables with the pinned jars. `CONTRIBUTING.md` has the steps for a new release.

use crate::tables::{ELIGIBLE_REPLICAS, METADATA_VERSION};

/// Features that records can be written for: name, lowest and highest level.
pub(crate) const SUPPORTED_FEATURES: &[(&str, i16, i16)] = &[
    (METADATA_VERSION, 7, 33),
    ("group.version", 0, 1),
    ("transaction.version", 0, 2),
    (ELIGIBLE_REPLICAS, 0, 1),
    ("share.version", 0, 2),
    ("streams.version", 0, 1),
];

/// The releases that a new cluster can begin with.
pub(crate) const RELEASES: [&str; 6] = ["3.9", "4.0", "4.1", "4.2", "4.3", "4.4"];

/// The `metadata.version` of each of [`RELEASES`].
const LEVELS: [i16; RELEASES.len()] = [KAFKA_3_9, 25, 27, 29, 30, 33];

/// The levels of the other features in a new cluster, each from a `metadata.version` on. A later row replaces an earlier one.
const DEFAULT_LEVELS: [(&str, i16, i16); 6] = [
    ("group.version", 1, 22),
    ("transaction.version", 2, 24),
    (ELIGIBLE_REPLICAS, 1, ELIGIBLE_REPLICAS_LEVEL),
    ("share.version", 1, 28),
    ("streams.version", 1, 29),
    ("share.version", 2, 31),
];

/// Levels of `metadata.version` whose records older levels cannot read. No downgrade passes one.
pub(crate) const NEW_RECORDS: [i16; 10] = [8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

/// The highest `metadata.version` that brokers of Kafka 3.9 know. They are the oldest that are supported.
pub(crate) const KAFKA_3_9: i16 = 21;

/// The first `metadata.version` whose partition records hold eligible replicas.
pub(crate) const ELIGIBLE_REPLICAS_LEVEL: i16 = 23;

/// The first `metadata.version` with cordoned log directories, which take no new replica (KIP-1066).
pub(crate) const CORDONS_LEVEL: i16 = 30;

/// The first `metadata.version` whose ACLs can name a range of addresses.
pub(crate) const ADDRESS_RANGES_LEVEL: i16 = 32;

/// The features that a new cluster begins with: the levels that all brokers know from this release on.
pub(crate) fn first_features(release: &str) -> Vec<(&'static str, i16)> {
    let place = RELEASES.iter().position(|known| *known == release).expect("the configuration was checked");
    let metadata = LEVELS[place];
    let mut features = vec![(METADATA_VERSION, metadata)];
    for (name, level, since) in DEFAULT_LEVELS {
        if since <= metadata {
            features.retain(|(earlier, _)| *earlier != name);
            features.push((name, level));
        }
    }
    features
}
