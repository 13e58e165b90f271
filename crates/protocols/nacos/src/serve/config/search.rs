//! Searches among the configurations of a namespace, in steps that leave the thread to other connections. Changes nothing.

use std::ops::Bound;

use plumbing::pattern::matches;
use state::{Row, State};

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
        index
            .checked_sub(self.number.saturating_sub(1).saturating_mul(self.size))
            .is_some_and(|place| place < self.size)
    }
}

/// The items of one page, and the number of items on all pages.
#[derive(Debug)]
pub(crate) struct Found<T> {
    pub(crate) total: usize,
    pub(crate) items: Vec<T>,
}

impl Search {
    fn matches(&self, key: &ConfigKey, row: &Row) -> bool {
        let fits =
            |wanted: &str, name: &str| wanted.is_empty() || wanted == name || self.is_blurred && matches(wanted, name);
        if !fits(&self.group, &key.group) || !fits(&self.data_id, &key.data_id) {
            return false;
        }
        if [&self.app_name, &self.config_tags, &self.kinds, &self.content].iter().all(|wanted| wanted.is_empty()) {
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
    let prefix = ConfigKey::prefix(namespace, (!group.is_empty()).then_some(group));
    let view = newest_view(shared).await;
    let mut total = 0;
    let mut keys = Vec::new();
    scan(&view, &prefix, |key, row| {
        if search.matches(&key, row) {
            if paging.contains(total) {
                keys.push(key);
            }
            total += 1;
        }
    })
    .await;
    Ok(Found { total, items: read::load(&view, caller, keys)? })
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

    #[test]
    fn a_page_beyond_all_numbers_is_empty() {
        let page = |number, size| (0..5).filter(|index| Paging { number, size }.contains(*index)).collect::<Vec<_>>();
        assert_eq!(page(2, 2), [2, 3]);
        assert!(page(usize::MAX, usize::MAX).is_empty());
    }
}
