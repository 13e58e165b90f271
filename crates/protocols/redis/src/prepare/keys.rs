//! Commands on keys of any type: deletion, lookups and listings.

use std::ops::Bound;

use bytes::Bytes;
use resp::Value;
use state::Row;

use super::arguments::{integer, is, option};
use super::keyspace::{Reader, Writer};
use super::limits::Replies;
use super::{Outcome, Refusal};
use crate::tables::{BYTES_PER_WORK, Database, Entry, FIRST_ELEMENT, split_scan_key};

/// The keys that `SCAN` looks at without `COUNT`, as in Redis.
const DEFAULT_COUNT: usize = 10;
/// The most work of one page of `SCAN`, whatever its `COUNT`. Other connections wait for the thread meanwhile.
const PAGE_WORK: usize = 8192;

pub(super) fn del(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let mut deleted = 0;
    for key in arguments {
        let row = writer.reader().row(key)?;
        deleted += i64::from(writer.delete(key, row.as_ref()));
    }
    Ok(Value::Integer(deleted))
}

pub(super) fn rename(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let row = writer.reader().row(&arguments[0])?.ok_or_else(|| Refusal::error("ERR no such key"))?;
    if arguments[0] != arguments[1] {
        writer.rename(&arguments[0], &row, &arguments[1])?;
    }
    Ok(Value::ok())
}

/// It is one decision with `ASYNC` too, so the limit of work bounds the number of keys.
pub(super) fn flushdb(writer: &mut Writer<'_, '_>, options: &[Bytes]) -> Outcome {
    if options.len() > 1 || options.iter().any(|word| option(word, &["sync", "async"]).is_none()) {
        return Err(Refusal::syntax());
    }
    let table = writer.database.keys();
    let prefix = writer.database.prefix();
    loop {
        let first = writer.reader().state.prefix(table, prefix).next().map(|(key, row)| (key.to_vec(), row.clone()));
        let Some((row_key, row)) = first else { return Ok(Value::ok()) };
        writer.reader().spend(0).map_err(|refusal| advised(refusal, "SCAN and DEL delete any number of keys"))?;
        writer.delete(&row_key[prefix.len()..], Some(&row));
    }
}

/// Like [`flushdb`], it leaves the scripts.
pub(super) fn flushall(writer: &mut Writer<'_, '_>, options: &[Bytes]) -> Outcome {
    let selected = writer.database;
    let flushed = Database::all().try_for_each(|database| {
        writer.database = database;
        flushdb(writer, options).map(drop)
    });
    writer.database = selected;
    flushed.map(|()| Value::ok())
}

fn advised(refusal: Refusal, advice: &str) -> Refusal {
    match refusal {
        Refusal::Limit(Value::OverLimit(over)) => {
            Refusal::Limit(Value::over_limit(over.limit, format!("{}. {advice}", over.error)))
        }
        other => other,
    }
}

pub(super) fn exists(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let mut found = 0;
    for key in arguments {
        found += i64::from(reader.row(key)?.is_some());
    }
    Ok(Value::Integer(found))
}

fn type_name(row: Option<&Row>) -> &'static str {
    row.map_or("none", |row| Entry::header_of(row).data.type_name())
}

pub(super) fn type_of(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    Ok(Value::simple(type_name(reader.row(&arguments[0])?.as_ref())))
}

pub(super) fn dbsize(reader: &Reader<'_>, _: &[Bytes]) -> Outcome {
    Ok(Value::count(reader.database.key_count(reader.state)))
}

/// The most work that a comparison with a pattern takes.
fn match_work(pattern: &[u8], key: &[u8]) -> usize {
    pattern.len().saturating_mul(key.len().max(1)) / BYTES_PER_WORK
}

pub(super) fn keys(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let pattern = &arguments[0];
    reader.spend(match_work(pattern, &[]))?;
    let prefix = pattern.split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default();
    let database = reader.database;
    let mut replies = Replies::new(reader.limits);
    let mut rows = reader.state.prefix(database.keys(), &database.row_key(prefix));
    let advise = |refusal| advised(refusal, "SCAN lists any number of keys");
    while let Some((row_key, _)) = rows.next() {
        let key = &row_key[database.prefix().len()..];
        reader.spend(match_work(pattern, key)).map_err(advise)?;
        if resp::glob_matches(pattern, key) {
            replies.push(Value::bulk(key)).map_err(advise)?;
        }
    }
    Ok(replies.finish())
}

struct ScanOptions<'a> {
    pattern: Option<&'a [u8]>,
    type_name: Option<&'a [u8]>,
    count: usize,
}

impl<'a> ScanOptions<'a> {
    fn parse(words: &'a [Bytes]) -> Outcome<ScanOptions<'a>> {
        let mut options = ScanOptions { pattern: None, type_name: None, count: DEFAULT_COUNT };
        for pair in words.chunks(2) {
            let [name, value] = pair else { return Err(Refusal::syntax()) };
            match option(name, &["match", "type", "count"]).ok_or_else(Refusal::syntax)? {
                "match" => options.pattern = Some(value),
                "type" => options.type_name = Some(value),
                _ => {
                    let count = usize::try_from(integer(value)?).ok().filter(|count| *count > 0);
                    options.count = count.ok_or_else(Refusal::syntax)?;
                }
            }
        }
        Ok(options)
    }

    fn work(&self, key: &[u8]) -> usize {
        self.pattern.map_or(0, |pattern| match_work(pattern, key))
    }

    fn accepts(&self, reader: &Reader<'_>, key: &[u8]) -> bool {
        self.pattern.is_none_or(|pattern| resp::glob_matches(pattern, key))
            && self.type_name.is_none_or(|wanted| is(wanted, type_name(reader.database.get(reader.state, key))))
    }
}

/// A key that exists from the first call to the last is listed exactly once. A cursor is valid on every member.
pub(super) fn scan(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let cursor = str::from_utf8(&arguments[0]).ok().and_then(|cursor| cursor.parse::<u64>().ok());
    let start = cursor.ok_or_else(|| Refusal::error("ERR invalid cursor"))?.to_be_bytes();
    let options = ScanOptions::parse(&arguments[1..])?;

    let database = reader.database;
    let first = database.row_key(FIRST_ELEMENT.min(&start));
    let end = database.row_key(FIRST_ELEMENT);
    let mut rows = reader.state.range(database.scan_order(), Bound::Included(&first), Bound::Excluded(&end));

    // A page ends early instead of failing, and leaves half of each limit to the script that may have asked.
    let work_kept = (reader.work_left() / 2).max(reader.work_left().saturating_sub(PAGE_WORK));
    let most_bytes = reader.limits.max_reply_bytes / 2;

    let mut found = Vec::new();
    let mut bytes = 0;
    let mut seen = 0;
    let mut last = None;
    let mut next = 0;
    while let Some((row_key, _)) = rows.next() {
        let (position, key) =
            split_scan_key(&row_key[database.prefix().len()..]).expect("each row begins with a cursor");
        let work = options.work(key);
        let is_full = seen >= options.count || bytes >= most_bytes || reader.work_left() <= work_kept + work;
        // A cursor cannot point between two keys of one position.
        if is_full && last.is_some_and(|last| last != position) {
            next = position;
            break;
        }

        reader.spend(work)?;
        if options.accepts(reader, key) {
            bytes += size_of::<Value>() + key.len();
            found.push(Value::bulk(key));
        }
        seen += 1;
        last = Some(position);
    }

    Ok(Value::Array(vec![Value::bulk(next.to_string()), Value::Array(found)]))
}
