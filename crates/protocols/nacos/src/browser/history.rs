//! Versions of a configuration, each with the content after its change. Checks no right.
//!
//! As in Nacos, the row of an update or a deletion holds the content before it. So the content after a change lies in the next
//! newer row, or it is the present one. A restore therefore publishes the content that the user sees, and never deletes.

use std::collections::BTreeMap;

use frontend::view::Text;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, History, HistoryQuery, Version};
use prost::Message;
use state::{Row, State};

use super::optional;
use crate::tables::configs::{self, Config, ConfigKey, Variant, place};
use crate::tables::{HISTORY, decode};

/// The ID of the oldest content, if the row of the change that wrote it is gone. No row has it.
const OLDEST: u64 = 0;

const COMPACTED: Text = Text::new(
    "Older versions may be deleted. nacos.history_days, nacos.history_versions and nacos.history_bytes limit the history.",
    "更早的版本可能已被删除。历史版本受 nacos.history_days、nacos.history_versions 和 nacos.history_bytes 限制。",
);

/// A [`configs::Version`] that is decoded without a copy of its content.
#[derive(Clone, PartialEq, Message)]
struct VersionHead {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    operation: String,
    #[prost(message, required, tag = "5")]
    config: ConfigHead,
}

#[derive(Clone, PartialEq, Message)]
struct ConfigHead {
    #[prost(string, tag = "3")]
    md5: String,
    #[prost(string, tag = "9")]
    variant: String,
}

/// The row that has the result of a change.
#[derive(Clone, Copy)]
enum Source<'a> {
    Present(&'a Row),
    /// A row of the history.
    Earlier(&'a Row),
    /// The row of a deletion, whose result is no content.
    Deletion(&'a Row),
}

/// One change.
struct Step<'a> {
    id: u64,
    /// Empty after a deletion.
    md5: String,
    source: Source<'a>,
}

impl Step<'_> {
    fn config(&self) -> Option<Config> {
        match self.source {
            Source::Present(row) => Some(decode(row)),
            Source::Earlier(row) => Some(decode::<configs::Version>(row).config),
            Source::Deletion(_) => None,
        }
    }

    fn version(&self) -> Version {
        let (time, author, value, value_type) = if let Source::Deletion(row) = self.source {
            let deletion: configs::Version = decode(row);
            (deletion.time_milliseconds, deletion.author, None, None)
        } else {
            let config = self.config().unwrap_or_default();
            (config.modified_milliseconds, config.author, Some(config.content.into_bytes()), Some(config.details.kind))
        };
        Version { value_type, ..Version::new(self.id.to_string(), Some(time), value) }
            .field("author", optional(&author.user))
            .field("author_address", optional(&author.address))
            .field("md5", optional(&self.md5))
    }
}

/// The changes of a variant, the newest first. `nacos.history_versions` bounds their number.
fn steps<'a>(state: &'a State, key: &ConfigKey, variant: &Variant) -> Vec<Step<'a>> {
    let key = key.encode();
    let variant = variant.name();
    let (table, row_key) = place(&key, &variant);
    // The content after the change that comes next.
    let mut after = state.get(table, &row_key).map(|row| (decode::<ConfigHead>(row).md5, Source::Present(row)));

    let mut rows = state.prefix(HISTORY, &key);
    let mut steps = Vec::new();
    while let Some((_, row)) = rows.next_back() {
        let VersionHead { id, operation, config } = decode(row);
        if config.variant != variant {
            continue;
        }
        let own = (config.md5, Source::Earlier(row));
        let result = match operation.as_str() {
            "I" => after.take().or(Some(own)),
            "U" => after.replace(own),
            _ => {
                after = Some(own);
                Some((String::new(), Source::Deletion(row)))
            }
        };
        steps.extend(result.map(|(md5, source)| Step { id, md5, source }));
    }

    steps.extend(after.map(|(md5, source)| Step { id: OLDEST, md5, source }));
    steps
}

pub(super) fn page(state: &State, key: &ConfigKey, variant: &Variant, query: &HistoryQuery) -> BrowseResult<History> {
    let steps = steps(state, key, variant);
    // A configuration may have only beta or tagged variants.
    if steps.is_empty() && *variant == Variant::Formal && !configs::checksums(state, key).variants.is_empty() {
        return Ok(History::default());
    }
    let oldest = steps.last().ok_or_else(|| BrowseError::not_found("configuration"))?;
    let first = match &query.start {
        None => 0,
        Some(start) => {
            let id: u64 = start.parse().map_err(|_| BrowseError::not_found("version"))?;
            steps.iter().position(|step| step.id == id).ok_or_else(|| missing(&steps, id))?
        }
    };
    let mut history = History::default();
    if steps[first..].iter().all(|step| history.offer(query, step.version())) {
        history.compacted = (oldest.id == OLDEST).then_some(COMPACTED);
    }
    Ok(history)
}

/// The history deletes its oldest rows first.
fn missing(steps: &[Step<'_>], id: u64) -> BrowseError {
    if steps.iter().all(|step| step.id == OLDEST || step.id > id) {
        BrowseError::new(BrowseErrorKind::Compacted, COMPACTED.english)
    } else {
        BrowseError::not_found("version")
    }
}

/// The newest version with each MD5.
pub(super) fn ids_by_md5(state: &State, key: &ConfigKey, variant: &Variant) -> BTreeMap<String, u64> {
    let mut ids = BTreeMap::new();
    for step in steps(state, key, variant).into_iter().filter(|step| !step.md5.is_empty()) {
        ids.entry(step.md5).or_insert(step.id);
    }
    ids
}

/// The newest content with this MD5, and its details.
pub(super) fn with_md5(state: &State, key: &ConfigKey, variant: &Variant, md5: &str) -> Option<Config> {
    steps(state, key, variant).iter().find(|step| step.md5 == md5)?.config()
}
