//! The rows, and the numbers that the log and the snapshots hold. These numbers never change. Decides nothing.

mod database;
mod entry;
mod spread;

use frontend::DecisionLog;
use node::ProtocolId;
use state::{History, State, TableId, TableSpec};

pub(crate) use self::database::Database;
pub(crate) use self::entry::{Data, Entry};
pub(crate) use self::spread::{End, Shape, Spread};

/// Bytes that can be copied or compared in the time of reading a row.
pub(crate) const BYTES_PER_WORK: usize = 256;

pub(crate) const PROTOCOL: ProtocolId = ProtocolId(15);

/// The peer protocol from which all members read [the mark of an absolute deadline](Entry::is_absolute).
pub(crate) const ABSOLUTE_DEADLINES_VERSION: u16 = 12;

/// A key: its [`Entry`]. A key with a TTL has a lease of its own. `WATCH` reads the changes of this table.
pub(crate) const KEYS: TableId = TableId(0xd0);
/// A channel: a message. `PUBLISH` puts the row and deletes it again, so only the feed keeps the message.
pub(crate) const MESSAGES: TableId = TableId(0xd1);
/// The SHA-1 of a script, in 40 lower-case hex digits: its source.
pub(crate) const SCRIPTS: TableId = TableId(0xd2);
/// A rising number in eight bytes: a key of [`SCRIPTS`]. The oldest script comes first.
pub(crate) const SCRIPT_ORDER: TableId = TableId(0xd3);
/// The [`scan_key`] of each key, without a value. Clients take only a number as the cursor of `SCAN`, so keys need a numeric order.
pub(crate) const SCAN_ORDER: TableId = TableId(0xd4);
/// The elements of [`Spread`] values, from [`FIRST_ELEMENT`] on.
pub(crate) const ELEMENTS: TableId = SCAN_ORDER;
/// Each [`scan_key`] is lower.
pub(crate) const FIRST_ELEMENT: &[u8] = &[0x80];
/// [`KEYS`] for the databases 1 to 15, each behind its [prefix](Database::prefix).
pub(crate) const OTHER_KEYS: TableId = TableId(0xd5);
/// The same for the keys in [`SCAN_ORDER`]. All databases share [`ELEMENTS`].
pub(crate) const OTHER_SCAN_ORDER: TableId = TableId(0xd6);

pub(crate) const SPECS: [TableSpec; 7] = [
    TableSpec { id: KEYS, name: "redis_keys", history: History::EventsOnly },
    TableSpec { id: MESSAGES, name: "redis_messages", history: History::EventsOnly },
    TableSpec { id: SCRIPTS, name: "redis_scripts", history: History::Unversioned },
    TableSpec { id: SCRIPT_ORDER, name: "redis_script_order", history: History::Unversioned },
    TableSpec { id: SCAN_ORDER, name: "redis_scan_order", history: History::Unversioned },
    TableSpec { id: OTHER_KEYS, name: "redis_other_keys", history: History::EventsOnly },
    TableSpec { id: OTHER_SCAN_ORDER, name: "redis_other_scan_order", history: History::Unversioned },
];

/// The record of decisions, for `conclave why`.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(KEYS);

/// The subject of a key's records.
pub(crate) fn subject(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}

/// The keys of all databases.
pub(crate) fn key_count(state: &State) -> usize {
    state.len(KEYS) + state.len(OTHER_KEYS)
}

/// A key's row in [`SCAN_ORDER`]: 63 bits of its SHA-1 in eight bytes, then the key. Some clients read a cursor as a signed number.
pub(crate) fn scan_key(key: &[u8]) -> Vec<u8> {
    let digest = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, key);
    let mut row_key = [&digest.as_ref()[..8], key].concat();
    row_key[0] &= 0x7f;
    row_key
}

/// The cursor and the key in a [`scan_key`].
pub(crate) fn split_scan_key(row_key: &[u8]) -> Option<(u64, &[u8])> {
    row_key.split_first_chunk().map(|(cursor, key)| (u64::from_be_bytes(*cursor), key))
}
