//! Rules for Redis's keys in `conclave snapshot load`.

use frontend::migration::live::load::LoadRules;
use state::{LeaseId, State, TableId, TableSpec};

use crate::tables::{self, Data, Database, Entry, split_scan_key};

/// The start of the keys in which Redisson counts the tokens of its fenced locks.
pub(super) const FENCING_TOKENS: &[u8] = b"redisson_lock_token:";

/// The rules for Redis.
pub(crate) struct RedisLoadRules;

impl LoadRules for RedisLoadRules {
    /// Scripts are a cache.
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        tables::key_count(state) > 0
    }

    fn merges(&self, table: TableId, key: &[u8]) -> bool {
        let Some((database, key)) = Database::of_row(table, key) else { return false };
        let name = if table == database.scan_order() { split_scan_key(key).map(|(_, name)| name) } else { Some(key) };
        name.is_some_and(|name| name.starts_with(FENCING_TOKENS))
    }

    /// No fencing token is given twice. Other counters are loaded as they are, because a semaphore or a latch also counts down.
    fn merge(&self, table: TableId, key: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        let (database, key) = Database::of_row(table, key)?;
        if table == database.scan_order() {
            return split_scan_key(key)?.1.starts_with(FENCING_TOKENS).then(|| present.to_vec());
        }
        if !key.starts_with(FENCING_TOKENS) {
            return None;
        }
        let stays = loaded.is_none_or(|loaded| counter(loaded).is_some_and(|old| counter(present) > Some(old)));
        if !stays {
            return None;
        }
        // The row gets no lease of the present key.
        Entry::decode(present, LeaseId::NONE).map(|entry| entry.data.encode(None))
    }

    fn consequences(&self) -> &'static str {
        "Redis clients are disconnected. Locks that were taken after the backup end without notice: stop their holders first. \
         Locks of the backup last for their TTL. Redisson's fencing tokens do not fall."
    }
}

fn counter(row: &[u8]) -> Option<i64> {
    match Entry::decode(row, LeaseId::NONE)?.data {
        Data::String(text) => resp::parse_integer(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{KEYS, SCAN_ORDER, scan_key};

    #[test]
    fn a_load_lowers_no_fencing_token() {
        let row = |text: &str| Data::String(text.as_bytes()).encode(None);
        let token = b"redisson_lock_token:{job}";
        let nine = row("9");
        let ten = row("10");
        assert_eq!(RedisLoadRules.merge(KEYS, token, &ten, Some(&nine)), Some(row("10")));
        assert_eq!(RedisLoadRules.merge(KEYS, token, &ten, None), Some(row("10")));
        assert_eq!(RedisLoadRules.merge(SCAN_ORDER, &scan_key(token), b"", None), Some(Vec::new()));
        let other = Database::new(12).unwrap();
        assert_eq!(RedisLoadRules.merge(other.keys(), &other.row_key(token), &ten, Some(&nine)), Some(row("10")));
        assert_eq!(RedisLoadRules.merge(other.scan_order(), &other.scan_key(token), b"", None), Some(Vec::new()));
        assert_eq!(RedisLoadRules.merge(KEYS, token, &nine, Some(&ten)), None);
        assert_eq!(RedisLoadRules.merge(KEYS, token, b"", Some(b"garbage")), None);
        assert_eq!(RedisLoadRules.merge(KEYS, b"semaphore", &ten, Some(&nine)), None);
        assert_eq!(RedisLoadRules.merge(SCAN_ORDER, &scan_key(b"semaphore"), b"", None), None);
    }
}
