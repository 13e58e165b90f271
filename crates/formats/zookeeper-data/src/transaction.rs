//! The content of a log's record: who changed what, and the digest of the tree behind it. It changes nothing.

use std::io;

use crate::digest::Digest;
use crate::error::unknown;
use crate::jute::JuteReader;
use crate::tree::{AccessEntry, Lifetime};

/// Transactions in a transaction. Servers write one level.
const MULTI_DEPTH_MAX: u8 = 1;
/// Bytes of a digest behind a transaction.
const DIGEST_BYTES: usize = 12;

/// A record of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub(crate) session: i64,
    pub(crate) zxid: u64,
    /// Milliseconds since 1970.
    pub(crate) time: i64,
    pub(crate) change: Change,
    pub(crate) digest: Option<Digest>,
}

/// What a transaction changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Create {
        path: String,
        data: Option<Vec<u8>>,
        access: Vec<AccessEntry>,
        lifetime: NewLifetime,
        /// How many children the parent had created after this one. Old servers leave it out.
        parent_children_created: Option<i32>,
    },
    Delete {
        path: String,
    },
    SetData {
        path: String,
        data: Option<Vec<u8>>,
        version: i32,
    },
    SetAccess {
        path: String,
        access: Vec<AccessEntry>,
        version: i32,
    },
    OpenSession {
        timeout_milliseconds: i32,
    },
    CloseSession {
        /// The nodes that it takes with it. Before 3.6 the record does not name them.
        paths: Vec<String>,
    },
    Several(Vec<Change>),
    Nothing,
}

/// How long a new node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewLifetime {
    /// With the session that the record names.
    Session,
    Other(Lifetime),
}

impl Transaction {
    /// Its number.
    #[must_use]
    pub fn zxid(&self) -> u64 {
        self.zxid
    }

    /// Reads the content of a record.
    ///
    /// # Errors
    /// The bytes are no transaction of ZooKeeper 3.4 to 3.9.
    pub fn read(bytes: &[u8]) -> io::Result<Transaction> {
        let mut input = JuteReader::new(bytes);
        let session = input.long()?;
        input.int()?;
        let zxid = input.long()?.cast_unsigned();
        let time = input.long()?;
        let kind = input.int()?;
        let body = &bytes[taken(&input)..];
        let mut input = JuteReader::new(body);
        let change = Change::read(kind, &mut input, body, MULTI_DEPTH_MAX)?;
        let rest = &body[taken(&input)..];
        let digest = match rest.len() {
            0 => None,
            DIGEST_BYTES => {
                let mut input = JuteReader::new(rest);
                Some(Digest { version: input.int()?, sum: input.long()?.cast_unsigned() })
            }
            length => return Err(unknown(format!("{length} unknown bytes follow a transaction of type {kind}"))),
        };
        Ok(Transaction { session, zxid, time, change, digest })
    }
}

impl Change {
    fn read(kind: i32, input: &mut JuteReader<&[u8]>, body: &[u8], depth: u8) -> io::Result<Change> {
        Ok(match kind {
            1 | 15 => {
                let (path, data, access) = read_new(input)?;
                let is_ephemeral = input.byte()? != 0;
                let is_old = taken(input) == body.len();
                let parent_children_created = if is_old { None } else { counted(input.int()?) };
                let lifetime =
                    if is_ephemeral { NewLifetime::Session } else { NewLifetime::Other(Lifetime::Persistent) };
                Change::Create { path, data, access, lifetime, parent_children_created }
            }
            19 => {
                let (path, data, access) = read_new(input)?;
                let lifetime = NewLifetime::Other(Lifetime::Container);
                Change::Create { path, data, access, lifetime, parent_children_created: counted(input.int()?) }
            }
            21 => {
                let (path, data, access) = read_new(input)?;
                let parent_children_created = counted(input.int()?);
                let lifetime = NewLifetime::Other(Lifetime::Ttl(input.long()?.cast_unsigned()));
                Change::Create { path, data, access, lifetime, parent_children_created }
            }
            2 | 20 => Change::Delete { path: input.text()? },
            // A reconfiguration sets the data of one node.
            5 | 16 => Change::SetData { path: input.text()?, data: input.buffer()?, version: input.int()? },
            7 => {
                Change::SetAccess { path: input.text()?, access: AccessEntry::read_list(input)?, version: input.int()? }
            }
            13 => {
                input.text()?;
                input.int()?;
                Change::Nothing
            }
            14 if depth > 0 => Change::read_several(input, depth - 1)?,
            -1 => {
                input.int()?;
                Change::Nothing
            }
            -10 => Change::OpenSession { timeout_milliseconds: input.int()? },
            -11 => {
                Change::CloseSession { paths: if names_paths(body) { input.list(JuteReader::text)? } else { vec![] } }
            }
            _ => return Err(unknown(format!("the transaction has type {kind}"))),
        })
    }

    /// A transaction of several changes. One error among them, and none of them happened.
    fn read_several(input: &mut JuteReader<&[u8]>, depth: u8) -> io::Result<Change> {
        let mut has_failed = false;
        let changes = input.list(|input| {
            let kind = input.int()?;
            has_failed |= kind == -1;
            let body = input.buffer()?.unwrap_or_default();
            Change::read(kind, &mut JuteReader::new(&body[..]), &body, depth)
        })?;
        Ok(if has_failed { Change::Nothing } else { Change::Several(changes) })
    }
}

/// What every creation begins with: path, data and access list.
fn read_new(input: &mut JuteReader<&[u8]>) -> io::Result<(String, Option<Vec<u8>>, Vec<AccessEntry>)> {
    Ok((input.text()?, input.buffer()?, AccessEntry::read_list(input)?))
}

fn counted(created: i32) -> Option<i32> {
    Some(created).filter(|&created| created != -1)
}

/// Whether the end of a session names the session's nodes. A digest alone begins with its version, 2, and two paths are longer.
fn names_paths(body: &[u8]) -> bool {
    match body.len() {
        0 => false,
        DIGEST_BYTES => !body.starts_with(&crate::digest::VERSION.to_be_bytes()),
        _ => true,
    }
}

fn taken(input: &JuteReader<&[u8]>) -> usize {
    usize::try_from(input.offset).expect("the record lies in memory")
}
