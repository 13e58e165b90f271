//! Writes of a restore. A node comes back with its data, ACL and kind, and with new times and versions.

use frontend::view::browser::restore::{Present, Saved};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller};

use super::change::{self, ANY_VERSION, Multi, valid_path};
use super::login;
use super::rights::{Rights, denied};
use crate::command::RESTORE;
use crate::error::Code;
use crate::serve::Shared;
use crate::tables::{AccessList, Kind, path};
use crate::view::hexadecimal;
use crate::wire::{Access, Malformed, OpCode, Reader, Writer};

/// The nodes and the bytes of one request, unless its first node is larger.
const REQUEST_NODES: usize = 500;
const REQUEST_BYTES: usize = 256 << 10;

/// The flags of a creation.
const PERSISTENT: i32 = 0;
const CONTAINER: i32 = 4;
const WITH_TTL: i32 = 5;

/// The [`Saved::details`] of a node.
pub(super) struct Details {
    pub(super) kind: Kind,
    /// Clients tell a node without data from one with empty data.
    pub(super) has_data: bool,
    pub(super) access: Vec<Access>,
    /// The next sequence number below the node, and below its parent. A lower one would repeat the names of restored nodes.
    pub(super) creations: u32,
    pub(super) parent_creations: u32,
}

impl Details {
    /// The operation, the flags and the time to live of its creation.
    fn creation(&self) -> (OpCode, i32, u64) {
        match self.kind {
            Kind::Plain => (OpCode::Create, PERSISTENT, 0),
            Kind::Container => (OpCode::CreateContainer, CONTAINER, 0),
            Kind::Ttl(milliseconds) => (OpCode::CreateTtl, WITH_TTL, milliseconds),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let (_, flags, ttl_milliseconds) = self.creation();
        let mut writer = Writer::new();
        writer.int(flags).long(ttl_milliseconds.cast_signed()).boolean(self.has_data);
        Access::write_list(&self.access, &mut writer);
        writer.int(self.creations.cast_signed()).int(self.parent_creations.cast_signed());
        writer.as_slice().to_vec()
    }

    pub(super) fn of(item: &Saved) -> BrowseResult<Details> {
        Details::decode(&item.details)
            .map_err(|_| BrowseError::new(BrowseErrorKind::Invalid, "invalid details of a node"))
    }

    fn decode(bytes: &[u8]) -> Result<Details, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(Details {
            kind: match (reader.int()?, reader.long()?) {
                (CONTAINER, _) => Kind::Container,
                (WITH_TTL, milliseconds) => Kind::Ttl(milliseconds.cast_unsigned()),
                _ => Kind::Plain,
            },
            has_data: reader.boolean()?,
            access: Access::read_list(&mut reader)?,
            creations: reader.int()?.cast_unsigned(),
            parent_creations: reader.int()?.cast_unsigned(),
        })
    }
}

/// The version of a node that differs is its zxid. If its ACL differs, a slash and the version of that follow.
pub(super) fn compare(rights: &Rights<'_>, item: &Saved) -> BrowseResult<Present> {
    let path = valid_path(&item.name)?;
    let Some(node) = rights.tree().node(path) else { return Ok(Present::Missing) };
    // The caller need not be allowed to read the nodes above its subtree.
    if item.is_parent {
        return Ok(Present::Same);
    }
    rights.require_read(path)?;

    let zxid = hexadecimal(node.modified().cast_signed());
    let access = rights.tree().access_row(path).map_or_else(AccessList::open, |row| AccessList::parse(row.value()));
    Ok(if access.list != Details::of(item)?.access {
        Present::Differs(format!("{zxid}/{}", access.version))
    } else if node.value.data.unwrap_or_default() != &item.value[..] {
        Present::Differs(zxid)
    } else {
        Present::Same
    })
}

/// An overwritten node gets its data and its ACL back, and keeps its kind.
pub(super) async fn write(shared: &Shared, caller: &Caller, items: &[Saved]) -> BrowseResult<usize> {
    let identities = login::identities(shared, caller)?;
    let mut multi = Multi::new();
    let mut counters = Vec::new();
    let mut lists = Vec::new();
    let mut count = 0;
    for item in items.iter().take(REQUEST_NODES) {
        if count > 0 && multi.bytes() + item.bytes() > REQUEST_BYTES {
            break;
        }
        count += 1;
        let path = valid_path(&item.name)?;
        let details = Details::of(item)?;
        let data = details.has_data.then_some(&item.value[..]);
        if let Some(expected) = &item.expected {
            let (zxid, access_version) = expected.split_once('/').unwrap_or((expected, ""));
            change::check_version(&mut multi, &item.name, zxid)?;
            multi.result(OpCode::SetData).string(path).buffer(data).int(ANY_VERSION);
            lists.extend(access_version.parse().ok().map(|version: i32| (path, details.access, version)));
            continue;
        }

        let (opcode, flags, ttl_milliseconds) = details.creation();
        let record = multi.result(opcode).string(path).buffer(data);
        Access::write_list(&details.access, record);
        record.int(flags);
        if opcode == OpCode::CreateTtl {
            record.long(ttl_milliseconds.cast_signed());
        }
        // An empty container with a counter is deleted. So it gets its counter with its first child.
        counters.extend((details.kind != Kind::Container).then_some((path, details.creations)));
        counters.extend(path::ancestors(path).next().map(|parent| (parent, details.parent_creations)));
    }

    let operations = multi.finish();
    // A single node may be as large as its client's request was, which had no `multi` around it.
    let bytes = if count == 1 { items[0].name.len() + items[0].value.len() } else { operations.len() };
    change::check_size(bytes, shared.options.listener.max_request_bytes)?;
    counters.retain(|(_, creations)| *creations > 0);
    counters.dedup();
    let mut body = Writer::new();
    body.length(counters.len());
    for (path, creations) in counters {
        body.string(path).int(creations.cast_signed());
    }
    body.length(lists.len());
    for (path, access, version) in lists {
        Access::write_list(&access, body.string(path));
        body.int(version);
    }
    body.raw(&operations);

    let code = change::submit(shared, caller, &identities, RESTORE, body.as_slice()).await?;
    let is = |other: Code| other.number() == code;
    if is(Code::Ok) {
        Ok(count)
    } else if is(Code::NoAuth) {
        Err(denied(
            caller,
            "CREATE on each restored parent, WRITE on an overwritten node, and ADMIN if its ACL changes",
        ))
    } else if is(Code::Unimplemented) {
        let message = "cannot restore these nodes: set zookeeper.extended_types for nodes with a TTL";
        Err(BrowseError::new(BrowseErrorKind::Invalid, message))
    } else {
        // A missing or ephemeral parent is a client's newer write too.
        let is_conflict = is(Code::NoChildrenForEphemerals);
        Err(if is_conflict { change::changed() } else { change::refusal(caller, change::Kind::SetData, code) })
    }
}
