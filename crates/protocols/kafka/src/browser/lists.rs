//! Lists of topics, partitions and brokers. A caller sees the topics that it may describe, and their partitions.
//!
//! A list reveals no other name. If a page ends at a hidden topic, its cursor has that topic's position instead of the name.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use frontend::view::browser::{BrowseError, BrowseResult, Listing, Query, Scan};
use state::Work;
use uuid::Uuid;

use super::entries::{Health, broker_row, cluster_row, partition_row, settings_text, topic_row};
use super::{BROKERS, CLUSTER, OFFLINE, OUT_OF_SYNC, PARTITIONS, PLACEMENT, TOPICS, require_cluster};
use crate::prepare::{Operation, Rights};
use crate::records::PartitionRecord;
use crate::tables::{self, TOPIC_NAMES, Tables, partition_key, read_row};

/// The first byte of a cursor that holds a position. No name has this byte.
const POSITION: u8 = 0xff;

/// The bytes that a scan is charged for one unit of [`Work::cost`], and for decoding one partition.
const ROW_BYTES: usize = 256;

/// One page of a collection.
pub(crate) fn list(tables: Tables<'_>, rights: &Rights<'_>, collection: &str, asked: &Query) -> BrowseResult<Listing> {
    let only = match collection {
        BROKERS => return require_cluster(rights).map(|()| brokers(tables, asked)),
        PLACEMENT => return require_cluster(rights).map(|()| cluster(tables, asked)),
        TOPICS | PARTITIONS => None,
        OFFLINE => Some(Health::Offline),
        OUT_OF_SYNC => Some(Health::UnderReplicated),
        _ => return Err(BrowseError::not_found("collection")),
    };
    let query = Query { start: resolve(tables, &asked.start), ..asked.clone() };
    let mut lister = Lister { tables, rights, query: &query, scan: Scan::new(&query) };
    _ = if collection == TOPICS { lister.topics() } else { lister.partitions(only) };
    let is_whole = only.is_none() && lister.scan.prefix().is_empty();
    let mut listing = lister.scan.finish();
    if rights.are_limited() {
        // The rows that were read below a prefix would tell whether a hidden name begins with it.
        listing.rows_read = listing.rows.len() as u64;
        listing.next = listing.next.map(|next| conceal(tables, rights, next));
    } else if is_whole {
        let table = if collection == TOPICS { TOPIC_NAMES } else { tables::PARTITIONS };
        listing.total = Some(tables.0.len(table) as u64);
    }
    Ok(listing)
}

/// The topic and the number in the cursor of a partition: the name of the topic, a zero byte, and the number.
fn split_cursor(cursor: &[u8]) -> (&[u8], i32) {
    let mut parts = cursor.splitn(2, |byte| *byte == 0);
    let topic = parts.next().unwrap_or_default();
    let number = parts.next().and_then(<[u8]>::first_chunk).map_or(0, |number| u32::from_be_bytes(*number));
    (topic, i32::try_from(number).unwrap_or(i32::MAX))
}

/// The cursor with the name of the topic in place of its position.
fn resolve(tables: Tables<'_>, cursor: &[u8]) -> Vec<u8> {
    let position = cursor.strip_prefix(&[POSITION]).and_then(|rest| rest.try_into().ok()).map(u64::from_be_bytes);
    let position = position.and_then(|position| usize::try_from(position).ok());
    let position = position.filter(|position| *position < tables.0.len(TOPIC_NAMES));
    let topic = position.and_then(|position| tables.0.nth(TOPIC_NAMES, position));
    topic.map_or_else(|| cursor.to_vec(), |(name, _)| name)
}

/// The cursor with the position of the topic in place of its name, if the caller may not know that.
fn conceal(tables: Tables<'_>, rights: &Rights<'_>, cursor: Vec<u8>) -> Vec<u8> {
    let (topic, _) = split_cursor(&cursor);
    if rights.allow_on_topic(Operation::Describe, &String::from_utf8_lossy(topic)) {
        return cursor;
    }
    let position = tables.0.count(TOPIC_NAMES, Unbounded, Excluded(topic)) as u64;
    [&[POSITION][..], &position.to_be_bytes()].concat()
}

fn cluster(tables: Tables<'_>, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    _ = scan.offer_at(CLUSTER.as_bytes(), CLUSTER.as_bytes(), &[], |_| cluster_row(tables));
    scan.finish()
}

fn brokers(tables: Tables<'_>, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table_by_key(tables.0, tables::BROKERS, |_, row| Some(broker_row(&read_row(row.value()))));
    scan.finish_of(tables.0.len(tables::BROKERS))
}

/// The start of the names of all topics that have a partition whose name begins with `prefix`.
fn topic_prefix(prefix: &[u8]) -> &[u8] {
    let digits = prefix.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    prefix[..prefix.len() - digits].strip_suffix(b"-").unwrap_or(prefix)
}

struct Lister<'a, 's> {
    tables: Tables<'a>,
    rights: &'a Rights<'s>,
    query: &'a Query,
    scan: Scan<'a>,
}

impl Lister<'_, '_> {
    fn topics(&mut self) -> ControlFlow<()> {
        let tables = self.tables;
        let rights = self.rights;
        let prefix = self.scan.prefix().to_vec();
        let is_searched = self.query.needs_values();
        self.each_topic(&prefix, |lister, name, id| {
            let (settings, work) = Work::of(|| if is_searched { settings_text(tables, rights, name) } else { None });
            let describe = |_| topic_row(tables, name, id);
            lister.scan.offer_at(name.as_bytes(), name.as_bytes(), &settings.unwrap_or_default(), describe)?;
            lister.charge(work);
            ControlFlow::Continue(())
        })
    }

    /// Offers all partitions, or only those in one condition.
    fn partitions(&mut self, only: Option<Health>) -> ControlFlow<()> {
        let prefix = topic_prefix(self.scan.prefix()).to_vec();
        self.each_topic(&prefix, |lister, name, id| lister.partitions_of(name, id, only))
    }

    fn partitions_of(&mut self, topic: &str, id: Uuid, only: Option<Health>) -> ControlFlow<()> {
        let (first_topic, first) = split_cursor(&self.query.start);
        let first = partition_key(id, if topic.as_bytes() == first_topic { first } else { 0 });
        let last = partition_key(id, i32::MAX);
        let mut rows = self.tables.0.range(tables::PARTITIONS, Included(&first), Included(&last));
        let mut cursor = [topic.as_bytes(), &[0]].concat();
        self.scan.charge(ROW_BYTES);
        while let Some((key, row)) = rows.next() {
            let number = &key[size_of::<Uuid>()..];
            cursor.truncate(topic.len() + 1);
            cursor.extend_from_slice(number);
            let decode = || read_row::<PartitionRecord>(row.value());
            self.scan.charge(if only.is_some() { ROW_BYTES.max(row.value().len()) } else { 0 });
            if only.is_some_and(|only| Health::of(&decode()) != only) {
                self.scan.skip(&cursor)?;
            } else {
                let name = format!("{topic}-{}", read_row::<i32>(number));
                self.scan.offer_at(&cursor, name.as_bytes(), &[], |_| partition_row(topic, &decode()))?;
            }
        }
        ControlFlow::Continue(())
    }

    /// Calls `visit` with each topic from the cursor on that begins with `prefix` and that the caller may describe.
    fn each_topic(
        &mut self,
        prefix: &[u8],
        mut visit: impl FnMut(&mut Self, &str, Uuid) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let rights = self.rights;
        let (first, _) = split_cursor(&self.query.start);
        let topics = self.tables.topics_from(prefix.max(first));
        for (name, id) in topics.take_while(|(name, _)| name.as_bytes().starts_with(prefix)) {
            // The check is charged afterwards, so each page gets past its first topic.
            let (is_allowed, work) = Work::of(|| rights.allow_on_topic(Operation::Describe, &name));
            if is_allowed {
                visit(self, &name, id)?;
            } else {
                self.scan.skip(name.as_bytes())?;
            }
            self.charge(work);
        }
        ControlFlow::Continue(())
    }

    fn charge(&mut self, work: Work) {
        self.scan.charge(usize::try_from(work.cost()).unwrap_or(usize::MAX).saturating_mul(ROW_BYTES));
    }
}
