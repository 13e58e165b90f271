//! The rows, and the numbers that the log and the snapshots hold. These numbers never change. Decides nothing.
//!
//! Services and instances lie in the tables of the crate `registry`.

pub(crate) mod accounts;
pub(crate) mod bridge;
pub(crate) mod configs;
pub(crate) mod locks;
pub(crate) mod namespaces;

use frontend::DecisionLog;
use node::ProtocolId;
use prost::Message;
use state::{History, Row, TableId, TableSpec};

pub(crate) const PROTOCOL: ProtocolId = ProtocolId(12);

/// Namespace, group, data ID: a [`configs::Config`], the formal variant.
pub(crate) const CONFIGS: TableId = TableId(0xc0);
/// Namespace, group, data ID, name of the variant: a [`configs::Config`], beta or tagged.
pub(crate) const VARIANTS: TableId = TableId(0xc1);
/// Namespace, group, data ID: [`configs::Checksums`] of all variants. Listeners watch and read only this table, which has no content.
pub(crate) const CHECKSUMS: TableId = TableId(0xc2);
/// The ID of a formal variant, in eight bytes: its key in [`CONFIGS`].
pub(crate) const IDS: TableId = TableId(0xc3);
/// Namespace, group, data ID, ID of the version: a [`configs::Version`].
pub(crate) const HISTORY: TableId = TableId(0xc4);
/// The ID of a version: its time in eight bytes, and its key in [`HISTORY`]. The oldest version comes first.
pub(crate) const HISTORY_ORDER: TableId = TableId(0xc5);
/// The ID of a namespace: a [`namespaces::Description`]. The public namespace has no row.
pub(crate) const NAMESPACES: TableId = TableId(0xc6);
/// The last ID that a configuration or a version got, in eight bytes. Also the rows of the [`bridge`].
pub(crate) const COUNTERS: TableId = TableId(0xc7);

pub(crate) const HISTORY_SPECS: [TableSpec; 2] = [
    TableSpec { id: HISTORY, name: "nacos_history", history: History::Unversioned },
    TableSpec { id: HISTORY_ORDER, name: "nacos_history_order", history: History::Unversioned },
];

pub(crate) const SPECS: [TableSpec; 10] = [
    TableSpec { id: CONFIGS, name: "nacos_configs", history: History::Unversioned },
    TableSpec { id: VARIANTS, name: "nacos_variants", history: History::Unversioned },
    TableSpec { id: CHECKSUMS, name: "nacos_checksums", history: History::EventsOnly },
    TableSpec { id: IDS, name: "nacos_config_ids", history: History::Unversioned },
    HISTORY_SPECS[0],
    HISTORY_SPECS[1],
    TableSpec { id: NAMESPACES, name: "nacos_namespaces", history: History::Unversioned },
    TableSpec { id: COUNTERS, name: "nacos_counters", history: History::Unversioned },
    accounts::SPEC,
    locks::SPEC,
];

/// The record of decisions, for `conclave why`.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(CONFIGS);

/// The message in a row.
pub(crate) fn decode<T: Message + Default>(row: &Row) -> T {
    T::decode(row.value()).expect("only this protocol writes its rows, with one kind of message in each table")
}
