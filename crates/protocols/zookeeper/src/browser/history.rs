//! Versions of a node, from the change feed. The ID of a version is its zxid.

use std::ops::ControlFlow;

use frontend::view::Text;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, History, HistoryQuery, Version};
use state::{Change, Row, State};

use super::rights::Rights;
use super::{feed, node_path, parse_zxid};
use crate::tables::{NODES, NodeValue, path, version_of, zxid};
use crate::view::hexadecimal;

const COMPACTED: Text = Text::new(
    "Older versions are compacted. limits.history_bytes, limits.history_revisions and limits.history_age decide when.",
    "更早的版本已被压缩。保留范围由 limits.history_bytes、limits.history_revisions 和 limits.history_age 决定。",
);
const HIDDEN: Text = Text::new(
    "Older versions are hidden, because an earlier ACL of this node does not grant you READ.",
    "更早的版本已隐藏，因为此节点先前的 ACL 未授予你 READ 权限。",
);

/// One page of the versions that the caller may read. In a long feed, the page may end early and still have a next page.
pub(super) fn history(rights: &Rights<'_>, query: &HistoryQuery) -> BrowseResult<History> {
    let state = rights.state;
    let path = node_path(&query.name)?;
    rights.require_read(path)?;
    let start = query.start.as_deref().map(|id| parse_zxid(id).ok_or_else(|| BrowseError::not_found("version")));
    let start = start.transpose()?.map_or(u64::MAX, i64::cast_unsigned);
    let key = path::node_key(path).expect("a valid path has a slash");
    let mut history = History::default();
    let mut newest = start;

    // The table has the present version, also if the feed no longer has it.
    if let Some(row) = state.get(NODES, &key).filter(|row| row.modified() <= start) {
        history.offer(query, version(state, row.modified(), Some(row)));
        newest = row.modified().saturating_sub(1);
    }
    let readable_from = rights.readable_from(path);
    let mut offered = None;
    let offer = |change: Change| {
        // A transaction may change a node several times. Clients see only the last change.
        let is_hidden = offered.replace(change.revision) == Some(change.revision);
        let has_room = is_hidden || history.offer(query, version(state, change.revision, change.after.as_ref()));
        if has_room { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let rest = feed::search(state, readable_from..=newest, feed::COST_MAX, |change| change.key == key, offer);
    history.next = history.next.take().or_else(|| rest.map(|revision| hexadecimal(zxid(revision))));
    if history.next.is_some() {
        return Ok(history);
    }

    let compacted = state.compacted_of(NODES);
    if history.versions.is_empty() && start < compacted {
        let message = format!("zxid {start:#x} is compacted: the oldest available zxid is {compacted:#x}");
        return Err(BrowseError::new(BrowseErrorKind::Compacted, message));
    }
    if history.versions.is_empty() && query.start.is_none() && readable_from == 0 {
        return Err(BrowseError::not_found("node"));
    }
    history.compacted = if readable_from > 0 { Some(HIDDEN) } else { (compacted > 0).then_some(COMPACTED) };
    Ok(history)
}

/// The version that a change has left. A deletion leaves no row.
fn version(state: &State, revision: u64, row: Option<&Row>) -> Version {
    let id = hexadecimal(zxid(revision));
    let Some(row) = row else { return Version::new(id, state.time_of(NODES, revision), None) };
    let NodeValue { modified_time, data, .. } = NodeValue::parse(row.value());
    // Built-in nodes have no time.
    let time = Some(modified_time).filter(|time| *time > 0);
    Version::new(id, time, Some(data.unwrap_or_default().to_vec())).field("version", version_of(row))
}
