//! Searches among the configurations of a namespace, in steps that leave the thread to other connections. Changes nothing.

use std::ops::Bound;

use plumbing::pattern::matches;
use state::{Row, State};
use tokio::task::coop::consume_budget;

use super::names::{check_namespace, covering};
use super::{Config, ConfigKey, newest_view, read};
use crate::auth::{Action, Resource, authorize};
use crate::error::Error;
use crate::serve::{Caller, Shared};
use crate::tables::{CONFIGS, decode};

/// The bytes that one step of a scan reads. Each row counts at least [`ROW_BYTES`].
const STEP_BYTES: usize = 1 << 20;
const ROW_BYTES: usize = 1 << 10;

/// The most bytes of all conditions together. Each row is compared with all of them.
const CONDITION_BYTES: usize = 2 << 10;

/// The conditions of a search. An empty one holds for every configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Search {
    /// Empty for the public namespace.
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
    pub(crate) app_name: String,
    /// Labels, separated by commas. A configuration needs one of them.
    pub(crate) config_tags: String,
    /// Types, separated by commas.
    pub(crate) kinds: String,
    /// A pattern for the whole content, in which `*` stands for any text.
    pub(crate) content: String,
    /// Whether `*` stands for any text in the group and the data ID.
    pub(crate) is_blurred: bool,
}

/// One page of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paging {
    /// The first page has the number 1.
    pub(crate) number: usize,
    pub(crate) size: usize,
}

impl Paging {
    pub(crate) const ALL: Paging = Paging { number: 1, size: usize::MAX };

    /// Whether the item with this index is on the page.
    pub(super) fn contains(self, index: usize) -> bool {
        index.checked_sub(self.skipped()).is_some_and(|place| place < self.size)
    }

    /// The number of items on earlier pages.
    fn skipped(self) -> usize {
        self.number.saturating_sub(1).saturating_mul(self.size)
    }
}

/// The items of one page, and the number of items on all pages.
#[derive(Debug)]
pub(crate) struct Found<T> {
    pub(crate) total: usize,
    pub(crate) items: Vec<T>,
}

impl Found<ConfigKey> {
    /// Counts all keys with a prefix by the index, and reads only those on the page.
    async fn add_all(&mut self, state: &State, prefix: &[u8], paging: Paging) {
        let count = state.count(CONFIGS, Bound::Included(prefix), Bound::Excluded(&end_of(prefix)));
        let skipped = paging.skipped().saturating_sub(self.total);
        let wanted = count.saturating_sub(skipped).min(paging.size - self.items.len());
        self.total += count;
        if wanted == 0 {
            return;
        }

        let first = state.count(CONFIGS, Bound::Unbounded, Bound::Excluded(prefix)) + skipped;
        for place in first..first + wanted {
            self.items.extend(state.nth(CONFIGS, place).and_then(|(key, _)| ConfigKey::decode(&key)));
            consume_budget().await;
        }
    }
}

/// The bytes with which a group or a data ID must begin in a key, to match a condition.
pub(super) struct Start {
    pub(super) bytes: Vec<u8>,
    /// Whether each name that begins so matches.
    is_sufficient: bool,
}

impl Start {
    pub(super) fn of(wanted: &str, is_blurred: bool) -> Start {
        let (bytes, is_sufficient) = match wanted.split_once('*') {
            Some((start, rest)) if is_blurred => (start.into(), rest.bytes().all(|byte| byte == b'*')),
            _ if wanted.is_empty() => (Vec::new(), true),
            _ => ([wanted.as_bytes(), b"\0"].concat(), true),
        };
        // A zero byte would reach into the next part of the key.
        Start { bytes, is_sufficient: is_sufficient && !wanted.contains('\0') }
    }
}

impl Search {
    /// Whether it has a condition beside the names.
    fn reads_rows(&self) -> bool {
        [&self.app_name, &self.config_tags, &self.kinds, &self.content].iter().any(|wanted| !wanted.is_empty())
    }

    fn matches(&self, key: &ConfigKey, row: &Row) -> bool {
        let fits =
            |wanted: &str, name: &str| wanted.is_empty() || wanted == name || self.is_blurred && matches(wanted, name);
        if !fits(&self.group, &key.group) || !fits(&self.data_id, &key.data_id) {
            return false;
        }
        if !self.reads_rows() {
            return true;
        }
        let Config { content, details, .. } = decode(row);
        (self.app_name.is_empty() || self.app_name == details.app_name)
            && has_any(&self.config_tags, &details.config_tags)
            && has_any(&self.kinds, &details.kind)
            && (self.content.is_empty() || matches(&self.content, &content))
    }
}

/// Whether two lists with commas share an item, or none is wanted.
fn has_any(wanted: &str, given: &str) -> bool {
    wanted.is_empty() || wanted.split(',').any(|wanted| given.split(',').any(|given| given.trim() == wanted.trim()))
}

/// The formal variants that meet all conditions, by group and data ID.
pub(crate) async fn search(
    shared: &Shared,
    caller: &Caller,
    search: Search,
    paging: Paging,
) -> Result<Found<(ConfigKey, Config)>, Error> {
    let Search { namespace, group, data_id, app_name, config_tags, kinds, content, .. } = &search;
    check_namespace(namespace)?;
    let bytes: usize = [group, data_id, app_name, config_tags, kinds, content].iter().map(|text| text.len()).sum();
    if bytes > CONDITION_BYTES {
        return Err(Error::Invalid(format!(
            "the conditions of the search have {bytes} bytes: the limit is {CONDITION_BYTES}"
        )));
    }
    let group = covering(group);
    let name = covering(data_id);
    authorize(shared, caller, Action::Read, Resource::Config { namespace, group, name })?;
    let view = newest_view(shared).await;
    let Found { total, items } = find(&view, &search, paging).await;
    Ok(Found { total, items: read::load(&view, caller, items)? })
}

/// Seeks the keys that begin like the search's names.
async fn find(state: &State, search: &Search, paging: Paging) -> Found<ConfigKey> {
    let group = Start::of(&search.group, search.is_blurred);
    let data_id = Start::of(&search.data_id, search.is_blurred);
    let is_sufficient = group.is_sufficient && data_id.is_sufficient && !search.reads_rows();
    let namespace = ConfigKey::prefix(&search.namespace, None);
    let groups = [&namespace[..], &group.bytes].concat();
    let mut found = Found { total: 0, items: Vec::new() };
    let mut from = Some(groups.clone());
    while let Some(start) = from.take() {
        let mut prefix = start;
        if !data_id.bytes.is_empty() {
            // The matches lie apart, in one run for each group.
            let Some(first) = first_key(state, &prefix, &groups) else { break };
            prefix = ConfigKey::prefix(&search.namespace, Some(&first.group));
            from = Some(end_of(&prefix));
            prefix.extend(&data_id.bytes);
        }

        if is_sufficient {
            found.add_all(state, &prefix, paging).await;
        } else {
            let visit = |key: ConfigKey, row: &Row| {
                if search.matches(&key, row) {
                    found.items.extend(paging.contains(found.total).then_some(key));
                    found.total += 1;
                }
            };
            scan(state, &prefix, visit).await;
        }
        consume_budget().await;
    }
    found
}

/// The first configuration from this key on, if its key has the prefix.
fn first_key(state: &State, from: &[u8], prefix: &[u8]) -> Option<ConfigKey> {
    let mut rows = state.range(CONFIGS, Bound::Included(from), Bound::Unbounded);
    rows.next().filter(|(key, _)| key.starts_with(prefix)).and_then(|(key, _)| ConfigKey::decode(key))
}

/// A key above all with this prefix. No text in UTF-8 has the byte 0xff.
fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[0xff]].concat()
}

/// Visits the formal variants whose keys have this prefix.
pub(super) async fn scan(state: &State, prefix: &[u8], mut visit: impl FnMut(ConfigKey, &Row)) {
    let mut from = prefix.to_vec();
    while let Some(next) = scan_step(state, prefix, &from, &mut visit) {
        from = next;
        tokio::task::yield_now().await;
    }
}

/// Returns the key at which the next step begins.
fn scan_step(state: &State, prefix: &[u8], from: &[u8], visit: &mut impl FnMut(ConfigKey, &Row)) -> Option<Vec<u8>> {
    let mut rows = state.range(CONFIGS, Bound::Included(from), Bound::Unbounded);
    let mut bytes = 0;
    loop {
        let (key, row) = rows.next().filter(|(key, _)| key.starts_with(prefix))?;
        if bytes >= STEP_BYTES {
            return Some(key.to_vec());
        }
        bytes += row.value().len().max(ROW_BYTES);
        if let Some(key) = ConfigKey::decode(key) {
            visit(key, row);
        }
    }
}

#[cfg(test)]
mod tests {
    use state::LeaseId;

    use super::*;
    use crate::tables::SPECS;

    #[tokio::test]
    async fn a_scan_of_several_steps_visits_each_row_of_its_namespace_once() {
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        let keys = |namespace: &'static str| {
            (0..2500).map(move |number| ConfigKey::new(namespace, "G", &format!("{number:04}")))
        };
        for key in ["", "a", "ab"].into_iter().flat_map(keys) {
            transaction.put(CONFIGS, &key.encode(), b"", LeaseId::NONE);
        }
        transaction.finish();
        let mut visited = Vec::new();
        scan(&state, &ConfigKey::prefix("a", None), |key, _| visited.push(key)).await;
        assert_eq!(visited, keys("a").collect::<Vec<_>>());
        assert_eq!(read::count(&state, "a", None), 2500);
    }

    /// Three groups of 500 configurations in the namespace `a`, and the same in its neighbours.
    fn three_groups() -> (State, Vec<ConfigKey>) {
        let mut keys = Vec::new();
        for namespace in ["", "a", "ab"] {
            for group in ["G", "GH", "K"] {
                keys.extend((0..500).map(|number| ConfigKey::new(namespace, group, &number.to_string())));
            }
        }
        keys.sort();
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        keys.iter().for_each(|key| transaction.put(CONFIGS, &key.encode(), b"", LeaseId::NONE));
        transaction.finish();
        (state, keys)
    }

    fn by_names(group: &str, data_id: &str, is_blurred: bool) -> Search {
        Search { namespace: "a".into(), group: group.into(), data_id: data_id.into(), is_blurred, ..Search::default() }
    }

    #[tokio::test]
    async fn a_page_that_is_sought_equals_that_of_a_full_scan() {
        let (state, keys) = three_groups();
        let row = state.get(CONFIGS, &keys[0].encode()).unwrap();
        for group in ["", "*", "G", "G*", "*H", "G*H", "L", "G\x0012"] {
            for data_id in ["", "**", "12", "12*", "*12", "1*2", "none"] {
                for (is_blurred, number, size) in [(true, 1, 7), (true, 2, 7), (true, 3, 400), (false, 1, usize::MAX)] {
                    let search = by_names(group, data_id, is_blurred);
                    let all: Vec<_> =
                        keys.iter().filter(|key| key.namespace == "a" && search.matches(key, row)).collect();
                    let page: Vec<_> = all.iter().copied().skip((number - 1) * size).take(size).cloned().collect();
                    let found = find(&state, &search, Paging { number, size }).await;
                    assert_eq!((found.total, found.items), (all.len(), page), "{search:?}, page {number}");
                }
            }
        }
    }

    #[tokio::test]
    async fn a_page_costs_what_it_shows() {
        let (state, _) = three_groups();
        for (group, data_id, number) in [("", "", 100), ("G", "", 40), ("G*", "*", 70), ("K", "7", 1), ("", "1*", 20)] {
            let before = state::Work::so_far();
            let found = find(&state, &by_names(group, data_id, true), Paging { number, size: 10 }).await;
            let work = state::Work::since(before);
            assert!(!found.items.is_empty() && work.rows_read < 40, "{group} {data_id}: {work:?}");
        }
    }

    #[test]
    fn a_page_beyond_all_numbers_is_empty() {
        let page = |number, size| (0..5).filter(|index| Paging { number, size }.contains(*index)).collect::<Vec<_>>();
        assert_eq!(page(2, 2), [2, 3]);
        assert!(page(usize::MAX, usize::MAX).is_empty());
    }
}
