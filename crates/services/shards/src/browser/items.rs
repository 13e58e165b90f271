//! Lists and details of groups and shards, from their stored keys. It loads no group, and checks no rights.

use std::ops::ControlFlow::{Break, Continue};

use etcd::local;
use frontend::view::browser::{Entry, Listing, Query, Row, Scan, Step, Table};
use frontend::view::{Severity, Text};
use state::State;

use super::{GROUPS, SEPARATOR};
use crate::keys::{self, Key};
use crate::spec::Spec;
use crate::store;
use crate::values::{Health, Shard, Status, decode};

/// The groups that the caller may read, from the one that holds `start` on. Hidden groups reach no cursor and no count.
fn groups_from<'a>(
    state: &'a State,
    start: &[u8],
    may_read: impl Fn(&str) -> bool + 'a,
) -> impl Iterator<Item = String> + 'a {
    let group = start.split_inclusive(|byte| *byte == SEPARATOR).next().unwrap_or_default();
    store::group_names_from(state, &[keys::ROOT.as_bytes(), group].concat()).filter(move |group| may_read(group))
}

/// The spec in force, or else the one that waits or is refused.
fn spec<'a>(state: &'a State, group: &str) -> Option<&'a [u8]> {
    [Key::Accepted, Key::Spec].into_iter().find_map(|key| store::get(state, group, key)).map(state::Row::value)
}

pub(super) fn list_groups(state: &State, query: &Query, may_read: impl Fn(&str) -> bool) -> Listing {
    let mut scan = Scan::new(query);
    for name in groups_from(state, &query.start, may_read) {
        // Groups come in the order of their keys, in which `a-b/` stands before `a/`.
        let cursor = [name.as_bytes(), &[SEPARATOR]].concat();
        let describe = |_| {
            let status = store::status(state, &name).unwrap_or_default();
            // An error may quote the spec, which is a value of etcd.
            group_row(&name, &if query.is_for_view { Status { error: None, damaged: None, ..status } } else { status })
        };
        if scan.offer_at(&cursor, name.as_bytes(), spec(state, &name).unwrap_or_default(), describe).is_break() {
            break;
        }
    }
    scan.finish()
}

pub(super) fn list_shards(state: &State, query: &Query, may_read: impl Fn(&str) -> bool) -> Listing {
    let mut scan = Scan::new(query);
    let start = scan.start();
    for group in groups_from(state, &start, may_read) {
        let prefix = Key::Shard("").path(&group);
        let folder = [group.as_bytes(), &[SEPARATOR]].concat();
        let first = [prefix.as_bytes(), start.strip_prefix(&folder[..]).unwrap_or_default()].concat();
        let ended = local::range(state, prefix.as_bytes(), &first, |key, stored| {
            let describe = |row| shard_row(row, &decode(stored.value()).unwrap_or_default());
            match scan.offer(&[&folder, &key[prefix.len()..]].concat(), &[], Some(SEPARATOR), describe) {
                Step::Next => Continue(()),
                step => Break(step),
            }
        });
        // A seek only leads past the folder of this group.
        if ended == Break(Step::Stop) {
            break;
        }
    }
    scan.finish()
}

fn group_row(name: &str, status: &Status) -> Row {
    let severity = match status.health {
        Health::Red => Some(Severity::Critical),
        Health::Green
            if status.error.is_none()
                && status.damaged.is_none()
                && status.ignored.is_empty()
                && status.warnings(1).next().is_none() =>
        {
            None
        }
        _ => Some(Severity::Warning),
    };
    let row = Row::new(name)
        .subject(name.to_owned())
        .field("health", status.health.to_string())
        .field("settled", status.settled);
    let row = row.field("workers", status.counts.workers).field("shards", status.counts.shards).severity(severity);
    let faults =
        [("error", &status.error), ("damaged", &status.damaged)].into_iter().filter(|(_, text)| text.is_some());
    faults.fold(row, |row, (name, text)| row.field(name, text.as_deref()))
}

fn shard_row(row: Row, shard: &Shard) -> Row {
    let severity = match (&shard.primary, &shard.releasing) {
        (None, None) => Some(Severity::Critical),
        _ => (shard.in_sync.len() + shard.leaving.len() < shard.replicas.len()).then_some(Severity::Warning),
    };
    row.field("primary", shard.primary.clone())
        .field("epoch", shard.epoch)
        .field("replicas", shard.replicas.clone())
        .field("in_sync", shard.in_sync.clone())
        .severity(severity)
}

/// A group without its grid. Its value is its spec.
pub(super) fn group(state: &State, name: &str) -> Option<Entry> {
    if !store::exists(state, name) {
        return None;
    }
    let value = spec(state, name)?;
    let accepted_revision = store::get(state, name, Key::Accepted).map_or(0, state::Row::modified);
    let extension = store::get(state, name, Key::Extension).map(|row| (row.value(), row.modified()));
    let value = crate::extension::join((value, accepted_revision), extension);
    let status = store::status(state, name).unwrap_or_default();
    let entry = Entry { value: Some(value), ..Entry::of(group_row(name, &status)) };
    let counts = status.counts;
    // Figures of progress would only lengthen the page of a group at rest.
    let progress = [
        ("missing_replicas", counts.missing_replicas),
        ("failed_replicas", counts.failed_replicas),
        ("awaited_reports", counts.awaited_reports),
        ("planned_copies", counts.planned_copies),
    ];
    let progress = progress.into_iter().filter(|(_, count)| *count > 0);
    Some(progress.fold(entry, |entry, (name, count)| entry.field(name, count)))
}

/// A shard of the spec has no key until its first replica is placed. Its tab Why is of use most of all then.
pub(super) fn shard(state: &State, group: &str, name: &str) -> Option<Entry> {
    let is_wanted = || {
        let accepted = store::get(state, group, Key::Accepted);
        accepted.is_some_and(|row| Spec::parse(row.value()).is_ok_and(|spec| spec.has_shard(name)))
    };
    let shard = match store::get(state, group, Key::Shard(name)) {
        Some(stored) if store::exists(state, group) => decode(stored.value()).unwrap_or_default(),
        _ if is_wanted() => Shard::default(),
        _ => return None,
    };
    let subject = format!("{group}/{name}");
    let owner = group_row(group, &store::status(state, group).unwrap_or_default()).link(GROUPS, group);
    let entry = Entry::of(shard_row(Row::new(&subject), &shard))
        .field("releasing", shard.releasing)
        .field("leaving", shard.leaving)
        .field("dropping", shard.dropping)
        .field("cause", Some(shard.cause).filter(|cause| !cause.is_empty()))
        .table(Table::new("group", Text::new("Group", "组"), [owner]));
    Some(Entry { subject: Some(subject), ..entry })
}
