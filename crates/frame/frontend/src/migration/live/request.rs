//! Requests of an importer and the leader's answers, as bytes. Numbers are little-endian; texts, keys and values stand behind their length.
//! Whatever is read may be garbage: the answer is `None`.
//!
//! ```text
//! request    format (1), protocol (1), task (1), then
//!              1 status
//!              2 write  request ID that the ensemble has (16), ID of this request (16), revision (8), whether all is equal (1), position,
//!                       edits up to the end, each a kind (1) and its fields:
//!                         1 row     table, created (8), modified (8), version (8), lease (8), key, value
//!                         2 remove  table, key
//!                         3 only    table, first key, whether a last one follows (1), key behind the last one
//!                         4 count   table, number of rows (8)
//!              3 open   whether revisions jump ahead (1)
//!              4 a request of a [load](super::load)
//!              5 claim  the addresses of the source, separated by commas, up to the end
//! status     format (1), stage (1), request ID (16), revision (8), position
//! ```

use axum::body::Bytes;
use node::ProtocolId;
use state::{LeaseId, RowNumbers, TableId};

use super::IMPORTS;

pub(super) const FORMAT: u8 = 1;

/// Said of an answer that cannot be read.
pub(super) const UNREADABLE: &str =
    "the answer of the leader cannot be read: use the version of conclave that the members run";

/// The last request that the ensemble carried out: an importer's run, and the number of the request in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RequestId {
    pub(super) run: u64,
    pub(super) request: u64,
}

/// What may happen to an import next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// An importer reads the source.
    Following,
    /// The rows were compared with the source, and nothing came since.
    Equal,
    /// The protocol serves clients.
    Open,
}

/// How far an import is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportStatus {
    /// What may happen next.
    pub stage: Stage,
    /// The revision that the rows have reached.
    pub revision: u64,
    /// The importer's position in the source, in its own encoding.
    pub position: Vec<u8>,
    pub(super) id: RequestId,
}

/// What an importer asks.
#[derive(Clone, Debug)]
pub(super) struct Request<'a> {
    pub(super) protocol: ProtocolId,
    pub(super) task: Task<'a>,
}

#[derive(Clone, Debug)]
pub(super) enum Task<'a> {
    /// Tell how far the import is.
    Status,
    /// Change rows.
    Write(WriteBatch<'a>),
    /// Have the protocol open.
    Open { new_history: bool },
    /// Note the addresses of the source, unless the import began with others.
    Claim { addresses: &'a [u8] },
}

#[derive(Clone, Debug)]
pub(super) struct WriteBatch<'a> {
    /// The request before this one. Another one means another importer.
    pub(super) expected: RequestId,
    pub(super) id: RequestId,
    /// The newest revision of the rows.
    pub(super) revision: u64,
    /// All rows were compared with the source, this request included.
    pub(super) is_equal: bool,
    pub(super) position: &'a [u8],
    pub(super) edits: &'a [u8],
}

/// A change of rows, as a request spells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit<'a> {
    Row {
        table: TableId,
        key: &'a [u8],
        value: &'a [u8],
        numbers: RowNumbers,
    },
    Remove {
        table: TableId,
        key: &'a [u8],
    },
    /// Of the rows from the first key on, and before the last one, those stay that the request puts.
    Only {
        table: TableId,
        from: &'a [u8],
        to: Option<&'a [u8]>,
    },
    /// The table must have so many rows.
    Count {
        table: TableId,
        rows: u64,
    },
}

/// The leader's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Status(Option<ImportStatus>),
    /// The request ID that the ensemble has now, the number of rows that were changed, the first of them, and whether there are more to
    /// remove: then the same edits are to be sent once more.
    Written {
        id: RequestId,
        changed: u64,
        first: String,
        more: bool,
    },
    /// Another request came before this one.
    Conflict(RequestId),
    Refused(String),
}

const STATUS: u8 = 1;
const WRITE: u8 = 2;
const OPEN: u8 = 3;
const CLAIM: u8 = 5;

const ROW: u8 = 1;
const REMOVE: u8 = 2;
const ONLY: u8 = 3;
const COUNT: u8 = 4;

/// Bytes from which on a batch is full.
const BATCH_BYTES: usize = 256 << 10;

/// A key for an error. A long one is cut.
pub(super) fn shown_key(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(&key[..key.len().min(1024)]);
    text.escape_debug().to_string()
}

/// Changes for one request.
#[derive(Clone, Debug)]
pub struct Batch {
    protocol: ProtocolId,
    pub(super) edits: Vec<u8>,
}

impl Batch {
    /// Changes of this protocol's rows, none yet.
    #[must_use]
    pub fn new(protocol: ProtocolId) -> Batch {
        Batch { protocol, edits: Vec::new() }
    }

    /// Bytes of the changes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.edits.len()
    }

    /// Whether a row of this size belongs into the next batch. A large row goes alone, because `limits.request_bytes` may
    /// leave little room beside it.
    #[must_use]
    pub fn is_full_for(&self, row_bytes: usize) -> bool {
        !self.edits.is_empty() && self.edits.len().max(row_bytes) >= BATCH_BYTES
    }

    /// Puts a row with these numbers.
    pub fn row(&mut self, table: TableId, key: &[u8], value: &[u8], numbers: RowNumbers) {
        let RowNumbers { created, modified, version, lease } = numbers;
        self.edits.extend_from_slice(&[ROW, table.0]);
        for number in [created, modified, version, lease.0.cast_unsigned()] {
            self.edits.extend_from_slice(&number.to_le_bytes());
        }
        put_counted(&mut self.edits, key);
        put_counted(&mut self.edits, value);
    }

    /// Removes a row, if it is there.
    pub fn remove(&mut self, table: TableId, key: &[u8]) {
        self.edits.extend_from_slice(&[REMOVE, table.0]);
        put_counted(&mut self.edits, key);
    }

    /// Of the rows from the key `from` on, and before the key `to`, removes those that this batch does not put.
    pub fn only(&mut self, table: TableId, from: &[u8], to: Option<&[u8]>) {
        self.edits.extend_from_slice(&[ONLY, table.0]);
        put_counted(&mut self.edits, from);
        self.edits.push(u8::from(to.is_some()));
        put_counted(&mut self.edits, to.unwrap_or_default());
    }

    /// Counts it as a difference if the table has not so many rows.
    pub fn count(&mut self, table: TableId, rows: u64) {
        self.edits.extend_from_slice(&[COUNT, table.0]);
        self.edits.extend_from_slice(&rows.to_le_bytes());
    }

    /// A lease that is granted when the protocol opens.
    pub fn lease(&mut self, id: LeaseId, ttl_milliseconds: u64) {
        let numbers = RowNumbers { created: 1, modified: 1, version: 1, lease: LeaseId::NONE };
        self.row(IMPORTS, &lease_key(self.protocol, id), &ttl_milliseconds.to_le_bytes(), numbers);
    }

    /// Removes a lease that waits, if it is there.
    pub fn remove_lease(&mut self, id: LeaseId) {
        self.remove(IMPORTS, &lease_key(self.protocol, id));
    }

    /// The same as [`Batch::only`], for leases in the order of [`lease_order`].
    pub fn only_leases(&mut self, from: Option<LeaseId>, to: Option<LeaseId>) {
        let first = from.map_or_else(|| vec![self.protocol.0, 0], |from| lease_key(self.protocol, from));
        let last = to.map_or_else(|| vec![self.protocol.0, 1], |to| lease_key(self.protocol, to));
        self.only(IMPORTS, &first, Some(&last));
    }
}

/// Sorts leases as their rows lie.
#[must_use]
pub fn lease_order(id: LeaseId) -> u64 {
    id.0.cast_unsigned()
}

/// The key of a lease that waits. The zero byte tells it from the row of the import.
fn lease_key(protocol: ProtocolId, id: LeaseId) -> Vec<u8> {
    [&[protocol.0, 0][..], &lease_order(id).to_be_bytes()].concat()
}

/// The lease that a row of [`IMPORTS`] stands for, and its time to live.
pub(super) fn lease_of(key: &[u8], value: &[u8]) -> Option<(LeaseId, u64)> {
    let id = u64::from_be_bytes(key.get(2..)?.try_into().ok()?);
    Some((LeaseId(id.cast_signed()), u64::from_le_bytes(value.try_into().ok()?)))
}

impl ImportStatus {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![FORMAT, self.stage as u8];
        put_id(&mut bytes, self.id);
        bytes.extend_from_slice(&self.revision.to_le_bytes());
        put_counted(&mut bytes, &self.position);
        bytes
    }

    pub(super) fn read(bytes: &[u8]) -> Option<ImportStatus> {
        Input(bytes).status()
    }
}

/// The protocol and the name of a request that the audit log shows. It leaves out questions, and all but the first rows of an import.
#[must_use]
pub fn audited(request: &[u8]) -> Option<(ProtocolId, &'static str)> {
    super::load::audited(request).or_else(|| match Request::read(request)? {
        Request { protocol, task: Task::Open { .. } } => Some((protocol, "open import")),
        Request { protocol, task: Task::Write(batch) } if batch.expected == RequestId::default() => {
            Some((protocol, "begin import"))
        }
        _ => None,
    })
}

impl Request<'_> {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = vec![FORMAT, self.protocol.0];
        match &self.task {
            Task::Status => bytes.push(STATUS),
            Task::Claim { addresses } => bytes.extend([&[CLAIM], *addresses].concat()),
            Task::Open { new_history } => bytes.extend_from_slice(&[OPEN, u8::from(*new_history)]),
            Task::Write(WriteBatch { expected, id, revision, is_equal, position, edits }) => {
                bytes.reserve(edits.len() + position.len() + 64);
                bytes.push(WRITE);
                put_id(&mut bytes, *expected);
                put_id(&mut bytes, *id);
                bytes.extend_from_slice(&revision.to_le_bytes());
                bytes.push(u8::from(*is_equal));
                put_counted(&mut bytes, position);
                bytes.extend_from_slice(edits);
            }
        }
        bytes.into()
    }

    pub(super) fn read(bytes: &[u8]) -> Option<Request<'_>> {
        let mut input = Input(bytes);
        if input.byte()? != FORMAT {
            return None;
        }
        let protocol = ProtocolId(input.byte()?);
        let task = match input.byte()? {
            STATUS => Task::Status,
            CLAIM => Task::Claim { addresses: std::mem::take(&mut input.0) },
            OPEN => Task::Open { new_history: input.flag()? },
            WRITE => Task::Write(WriteBatch {
                expected: input.id()?,
                id: input.id()?,
                revision: input.number()?,
                is_equal: input.flag()?,
                position: input.counted()?,
                edits: std::mem::take(&mut input.0),
            }),
            _ => return None,
        };
        input.0.is_empty().then_some(Request { protocol, task })
    }
}

impl<'a> WriteBatch<'a> {
    /// The changes in order, if all of them can be read.
    pub(super) fn edits(&self) -> Option<Vec<Edit<'a>>> {
        let mut input = Input(self.edits);
        let mut edits = Vec::new();
        while !input.0.is_empty() {
            let kind = input.byte()?;
            let table = TableId(input.byte()?);
            edits.push(match kind {
                ROW => {
                    let created = input.number()?;
                    let modified = input.number()?;
                    let version = input.number()?;
                    let lease = LeaseId(input.number()?.cast_signed());
                    let numbers = RowNumbers { created, modified, version, lease };
                    Edit::Row { table, key: input.counted()?, value: input.counted()?, numbers }
                }
                REMOVE => Edit::Remove { table, key: input.counted()? },
                ONLY => {
                    let from = input.counted()?;
                    let has_end = input.flag()?;
                    let to = input.counted()?;
                    Edit::Only { table, from, to: has_end.then_some(to) }
                }
                COUNT => Edit::Count { table, rows: input.number()? },
                _ => return None,
            });
        }
        Some(edits)
    }
}

impl Reply {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        match self {
            Reply::Refused(why) => {
                bytes.push(0);
                put_counted(&mut bytes, why.as_bytes());
            }
            Reply::Status(None) => bytes.push(1),
            Reply::Status(Some(status)) => {
                bytes.push(2);
                bytes.extend_from_slice(&status.encode());
            }
            Reply::Written { id, changed, first, more } => {
                bytes.push(3);
                put_id(&mut bytes, *id);
                bytes.extend_from_slice(&changed.to_le_bytes());
                put_counted(&mut bytes, first.as_bytes());
                bytes.push(u8::from(*more));
            }
            Reply::Conflict(id) => {
                bytes.push(4);
                put_id(&mut bytes, *id);
            }
        }
        bytes.into()
    }

    pub(super) fn read(bytes: &[u8]) -> Option<Reply> {
        let mut input = Input(bytes);
        let reply = match input.byte()? {
            0 => Reply::Refused(input.text()?),
            1 => Reply::Status(None),
            2 => Reply::Status(Some(input.status()?)),
            3 => {
                Reply::Written { id: input.id()?, changed: input.number()?, first: input.text()?, more: input.flag()? }
            }
            4 => Reply::Conflict(input.id()?),
            _ => return None,
        };
        input.0.is_empty().then_some(reply)
    }
}

fn put_id(bytes: &mut Vec<u8>, id: RequestId) {
    bytes.extend_from_slice(&id.run.to_le_bytes());
    bytes.extend_from_slice(&id.request.to_le_bytes());
}

pub(super) fn put_counted(bytes: &mut Vec<u8>, counted: &[u8]) {
    let length = u32::try_from(counted.len()).expect("keys, values and texts are far below 4 GiB");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(counted);
}

/// What is left to be read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        self.byte().map(|byte| byte != 0)
    }

    pub(super) fn number(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn id(&mut self) -> Option<RequestId> {
        Some(RequestId { run: self.number()?, request: self.number()? })
    }

    pub(super) fn counted(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(u32::from_le_bytes(self.array()?)).ok()?;
        let (counted, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(counted)
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.counted()?.to_vec()).ok()
    }

    fn status(&mut self) -> Option<ImportStatus> {
        if self.byte()? != FORMAT {
            return None;
        }
        let stages = [Stage::Following, Stage::Equal, Stage::Open];
        let stage = *stages.get(usize::from(self.byte()?))?;
        let id = self.id()?;
        Some(ImportStatus { stage, id, revision: self.number()?, position: self.counted()?.to_vec() })
    }
}
