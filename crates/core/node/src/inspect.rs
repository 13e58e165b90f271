//! Read-only inspection of a member's log, for operators and tools. The member may be running, stopped or unable to
//! start.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use log::aside::segment_files;
use log::identity::read_identity;
use log::inspect::{EndKind, Finding, Problem, inspect};
use log::{Folder, Place, Record, RecordKind};
use raft::{Body, Entry, Write};
use serde::Serialize;
use state::{Delta, Edit, TableId, TableSpec};

use crate::{Batch, Protocol};
use member::{Logged, decode_logged};

/// One item of a log: a file, a record, or the end of a segment.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LogLine {
    /// The file, within the log's folder.
    pub file: String,
    /// The offset in the file, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// The record's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
    /// The kind: segment, write, missing (lost entries), release (a purge), seal (a full segment's last record), end,
    /// spare (a file for reuse), aside (a file that a repair keeps), other or damage.
    pub what: &'static str,
    /// A description for operators.
    pub text: String,
    /// For a purge record, the number (*generation*) of the oldest segment that stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_generation: Option<u64>,
    /// The entries that it appends.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<EntryLine>,
}

/// One entry.
#[derive(Clone, Debug, Serialize)]
pub struct EntryLine {
    /// The entry's index.
    pub index: u64,
    /// The term of the leader that made it.
    pub term: u64,
    /// The kind: rows, membership or noop.
    pub what: &'static str,
    /// The changes of rows that it makes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeLine>,
}

/// One change of a row, a lease or the history.
#[derive(Clone, Debug, Serialize)]
pub struct ChangeLine {
    /// The state's revision after the change's transaction.
    pub revision: u64,
    /// The kind: "put", "delete", "delete of lease", "grant", "checkpoint", "revoke" or "compact". Imports also have
    /// "place" (a put with the source's revisions), "withdraw" (a deletion without history) and "advance" (a jump of
    /// the revision). An undecodable change is "damage".
    pub what: &'static str,
    /// The table by its name, or by its number if it is not known.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub table: String,
    /// The key, with bytes that are no printable ASCII escaped; the lease or the revision of other changes.
    /// For "damage", this is the decoding error.
    pub key: String,
    /// The number of rows of a bulk deletion. They start at `key`, or at the lease's first row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    /// Bytes of the value, or of the whole delta for "damage".
    pub value_bytes: usize,
    /// The value of a put, as its protocol stores it. In JSON it is escaped like the key.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "serialize_value")]
    pub value: Option<Vec<u8>>,
}

/// The totals of a log.
#[derive(Clone, Debug, Serialize)]
pub struct LogSummary {
    /// Segments that can be read.
    pub segments: usize,
    /// Records in them.
    pub records: usize,
    /// Bytes of those records.
    pub bytes: u64,
    /// The reason why the log cannot be opened without a repair, if there is one.
    pub refusal: Option<String>,
    /// Records with a valid checksum and an unsupported format.
    pub not_understood: usize,
}

/// Reads the log in a member's data folder, and calls `visit` for each item.
///
/// # Errors
/// The folder or a file in it cannot be read.
pub fn inspect_log(
    data: &Path,
    protocols: &[Arc<dyn Protocol>],
    mut visit: impl FnMut(LogLine),
) -> io::Result<LogSummary> {
    let tables: Vec<TableSpec> = protocols.iter().flat_map(|protocol| protocol.tables()).copied().collect();
    let mut folder = Folder::inspect(&data.join("log")).map_err(io::Error::other)?;

    let mut not_understood = 0;
    let mut breaks = BTreeMap::new();
    let summary = inspect(&mut folder, |finding| {
        match finding {
            Finding::End { file, end } if end.records_after > 0 => breaks.insert(file.to_owned(), end.offset),
            Finding::Aside { file } | Finding::Unreadable { file, .. } => breaks.insert(file.to_owned(), 0),
            _ => None,
        };
        let line = describe(finding, &tables);
        not_understood += usize::from(line.what == "damage" && line.sequence.is_some());
        visit(line);
    });
    let summary = summary.map_err(io::Error::other)?;

    // List the intact records after damage and in the segments that a repair has kept. A running member may remove
    // those files meanwhile.
    for file in segment_files(&mut folder).unwrap_or_default() {
        if !file.is_aside && summary.refusal.is_none() {
            continue;
        }
        let Some(&offset) = breaks.get(&file.name) else { continue };

        let mut show = |place: Place, record: Record| {
            let line = describe_record(RecordKind::Data, &record.bytes, &tables);
            visit(LogLine {
                file: file.name.clone(),
                offset: Some(place.offset),
                sequence: Some(place.sequence.0),
                ..line
            });
            ControlFlow::Continue(())
        };
        match file.scan(&mut folder, offset, &mut show) {
            Err(failure) if failure.source.kind() != io::ErrorKind::NotFound => return Err(io::Error::other(failure)),
            _ => {}
        }
    }

    let identity_refusal = read_identity(&mut folder).err().map(|error| error.to_string());
    Ok(LogSummary {
        segments: summary.segments,
        records: summary.records,
        bytes: summary.bytes,
        refusal: identity_refusal.or(summary.refusal.map(|refusal| refusal.to_string())),
        not_understood,
    })
}

fn describe(finding: Finding<'_>, tables: &[TableSpec]) -> LogLine {
    match finding {
        Finding::Segment { file, header } => LogLine {
            file: file.to_owned(),
            what: "segment",
            text: format!("generation {}, {} bytes, from record {}", header.generation, header.size, header.first),
            ..LogLine::default()
        },
        Finding::Record { file, offset, header, body, purged_before } => LogLine {
            file: file.to_owned(),
            offset: Some(offset),
            sequence: Some(header.sequence),
            oldest_generation: purged_before,
            ..describe_record(header.kind, body, tables)
        },
        Finding::End { file, end } => {
            let (what, how) = match end.kind {
                EndKind::Sealed => ("end", "sealed, the next segment goes on".to_owned()),
                EndKind::Marked => ("end", "the end of the log, with its mark".to_owned()),
                EndKind::Broken(fault) => ("end", format!("ends here: {fault}")),
            };
            let remainder = match end.records_after {
                0 => String::new(),
                count => format!("; {count} records stand behind it, up to {} was durable", end.durable_after),
            };
            let text = format!("{how}; record {} would be next{remainder}", end.next);
            LogLine { file: file.to_owned(), offset: Some(end.offset), what, text, ..LogLine::default() }
        }
        Finding::Unreadable { file, problem } => {
            let text = match problem {
                Problem::NotOurs => "not a log file".to_owned(),
                Problem::UnknownVersion { version, known } => {
                    format!("unsupported format {version} (supported: {known})")
                }
                Problem::Header(fault) => fault.to_string(),
            };
            LogLine { file: file.to_owned(), what: "damage", text, ..LogLine::default() }
        }
        Finding::Spare { file } => LogLine {
            file: file.to_owned(),
            what: "spare",
            text: "waits to be used again".into(),
            ..LogLine::default()
        },
        Finding::Aside { file } => {
            let text = "a file of a damaged log, kept until the repair has its entries".into();
            LogLine { file: file.to_owned(), what: "aside", text, ..LogLine::default() }
        }
        Finding::Other { file } => {
            LogLine { file: file.to_owned(), what: "other", text: "not the log's".into(), ..LogLine::default() }
        }
    }
}

fn describe_record(kind: RecordKind, body: &[u8], tables: &[TableSpec]) -> LogLine {
    let line = |what, text: String| LogLine { what, text, ..LogLine::default() };
    match kind {
        RecordKind::Seal => line("seal", "the segment is full".into()),
        RecordKind::Mark => line("end", "a mark".into()),
        RecordKind::Purge => line("release", "earlier segments are given back".into()),
        RecordKind::Data => match decode_logged(body.to_vec().into()) {
            None => line("damage", format!("unsupported record of {} bytes", body.len())),
            Some(Logged::Missing(lost)) => {
                line("missing", format!("entries up to {lost} were acknowledged once, and some of them are lost"))
            }
            Some(Logged::Write(write)) => describe_write(&write, tables),
        },
    }
}

fn describe_write(write: &Write<Batch>, tables: &[TableSpec]) -> LogLine {
    let mut parts = Vec::new();
    parts.extend(write.ballot.map(|ballot| ballot.to_string()));
    parts.extend(write.cut.map(|cut| format!("cut from entry {}", cut.0)));
    parts.extend(write.base.as_ref().map(|base| format!("begins behind {}", base.last)));
    let from = write.previous.index.0 + 1;
    let entries: Vec<EntryLine> =
        (from..).zip(&write.append).map(|(index, entry)| describe_entry(index, entry, tables)).collect();
    match entries.len() {
        0 => {}
        1 => parts.push(format!("entry {from}")),
        count => parts.push(format!("entries {from} to {}", from + count as u64 - 1)),
    }
    LogLine { what: "write", text: parts.join("; "), entries, ..LogLine::default() }
}

fn describe_entry(index: u64, entry: &Entry<Batch>, tables: &[TableSpec]) -> EntryLine {
    let (what, changes) = match &entry.body {
        Body::Noop => ("noop", Vec::new()),
        Body::Membership(_) => ("membership", Vec::new()),
        Body::Command(batch) => {
            ("rows", batch.deltas().iter().flat_map(|delta| describe_delta(delta, tables)).collect())
        }
    };
    EntryLine { index, term: entry.term.0, what, changes }
}

fn describe_delta(bytes: &[u8], tables: &[TableSpec]) -> Vec<ChangeLine> {
    let damage = |reason: String| ChangeLine {
        revision: 0,
        what: "damage",
        table: String::new(),
        key: reason,
        rows: None,
        value_bytes: bytes.len(),
        value: None,
    };
    let delta = match Delta::decode(bytes) {
        Ok(delta) => delta,
        Err(malformed) => return vec![damage(malformed.to_string())],
    };

    let revision = delta.prepared_on() + u64::from(delta.claims_revision());
    let name = |table: TableId| {
        let known = tables.iter().find(|spec| spec.id == table);
        known.map_or_else(|| table.to_string(), |spec| spec.name.to_owned())
    };
    let change = |what, table, key| ChangeLine { revision, what, table, key, rows: None, value_bytes: 0, value: None };
    let put = |what, table, key, value: &[u8]| ChangeLine {
        value_bytes: value.len(),
        value: Some(value.to_vec()),
        ..change(what, name(table), escape(key))
    };

    let edits = delta.edits().map(|edit| match edit {
        Ok(Edit::Put { table, key, value, .. }) => put("put", table, key, value),
        Ok(Edit::Delete { table, key } | Edit::DeleteKeeping { table, key }) => {
            change("delete", name(table), escape(key))
        }
        Ok(Edit::DeleteMany { table, first, rows }) => {
            ChangeLine { rows: Some(rows), ..change("delete", name(table), escape(first)) }
        }
        Ok(Edit::DeleteAttached { lease, rows }) => {
            ChangeLine { rows: Some(rows), ..change("delete of lease", String::new(), lease.0.to_string()) }
        }
        Ok(Edit::Grant { lease, .. }) => change("grant", String::new(), lease.0.to_string()),
        Ok(Edit::Checkpoint { lease, .. }) => change("checkpoint", String::new(), lease.0.to_string()),
        Ok(Edit::Revoke { lease }) => change("revoke", String::new(), lease.0.to_string()),
        Ok(Edit::Compact { revision: to }) => change("compact", String::new(), to.to_string()),
        Ok(Edit::CompactTables { table, revision: to }) => change("compact", name(table), to.to_string()),
        Ok(Edit::Import { table, key, value, .. }) => put("place", table, key, value),
        Ok(Edit::Withdraw { table, key }) => change("withdraw", name(table), escape(key)),
        Ok(Edit::Advance { revision: to }) => change("advance", String::new(), to.to_string()),
        Err(malformed) => damage(malformed.to_string()),
    });
    edits.collect()
}

fn escape(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

#[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
fn serialize_value<S: serde::Serializer>(value: &Option<Vec<u8>>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&value.as_deref().unwrap_or_default().escape_ascii())
}
