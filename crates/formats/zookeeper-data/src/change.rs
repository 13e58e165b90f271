//! Changes of a single node by transactions, and their encoding in temporary files. A snapshot may hold parts of later
//! transactions already, so each change has to lead to the same node when it is applied once more.

use std::io;
use std::sync::Arc;

use crate::error::invalid;
use crate::jute::JuteReader;
use crate::transaction::{Change, NewLifetime};
use crate::tree::{AccessEntry, ZnodeNumbers, parent, stored};

/// A node while changes are applied to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangingNode {
    pub(crate) data: Option<Vec<u8>>,
    /// `None` if the list is newer than the snapshot's table of lists: a later transaction tells it.
    pub(crate) access: Option<Arc<[AccessEntry]>>,
    pub(crate) numbers: ZnodeNumbers,
}

/// A change of a single node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeChange {
    /// A snapshot has the node.
    Found(ChangingNode),
    Create {
        data: Option<Vec<u8>>,
        access: Arc<[AccessEntry]>,
        owner: i64,
    },
    Delete,
    SetData {
        data: Option<Vec<u8>>,
        version: i32,
    },
    SetAccess {
        access: Arc<[AccessEntry]>,
        version: i32,
    },
    /// A child was created: as many as this number ever. Old servers leave it out.
    ChildCreated(Option<i32>),
    ChildDeleted,
    /// The node is there on every server.
    BuiltIn,
}

/// Passes on the changes of single nodes that a session's change consists of, each with its path.
pub(crate) fn divide(
    change: Change,
    session: i64,
    take: &mut impl FnMut(&str, NodeChange) -> io::Result<()>,
) -> io::Result<()> {
    match change {
        Change::Create { path, data, access, lifetime, parent_children_created } => {
            let owner = match lifetime {
                NewLifetime::Session => session,
                NewLifetime::Other(lifetime) => lifetime.owner(),
            };
            take(parent(&path), NodeChange::ChildCreated(parent_children_created))?;
            take(&path, NodeChange::Create { data, access: access.into(), owner })
        }
        Change::Delete { path } => {
            take(parent(&path), NodeChange::ChildDeleted)?;
            take(&path, NodeChange::Delete)
        }
        Change::SetData { path, data, version } => take(stored(&path), NodeChange::SetData { data, version }),
        Change::SetAccess { path, access, version } => {
            take(stored(&path), NodeChange::SetAccess { access: access.into(), version })
        }
        Change::CloseSession { paths } => {
            paths.into_iter().try_for_each(|path| divide(Change::Delete { path }, session, take))
        }
        Change::Several(changes) => changes.into_iter().try_for_each(|change| divide(change, session, take)),
        Change::OpenSession { .. } | Change::Nothing => Ok(()),
    }
}

impl NodeChange {
    /// Applies the change of a transaction. False if the node is missing.
    pub(crate) fn apply(self, node: &mut Option<ChangingNode>, zxid: u64, time: i64) -> bool {
        match (self, &mut *node) {
            (NodeChange::Found(found), _) => *node = Some(found),
            (NodeChange::Create { access, .. }, Some(node)) => node.access = Some(access),
            (NodeChange::Create { data, access, owner }, None) => {
                let numbers = ZnodeNumbers {
                    created_zxid: zxid,
                    modified_zxid: zxid,
                    children_zxid: zxid,
                    created_time: time,
                    modified_time: time,
                    owner,
                    ..ZnodeNumbers::default()
                };
                *node = Some(ChangingNode { data, access: Some(access), numbers });
            }
            (NodeChange::Delete, _) => *node = None,
            (NodeChange::BuiltIn, None) => {
                let access: Option<Arc<[AccessEntry]>> = Some(Arc::new([AccessEntry::open()]));
                *node = Some(ChangingNode { data: Some(Vec::new()), access, numbers: ZnodeNumbers::default() });
            }
            (NodeChange::BuiltIn, Some(_)) => {}
            (_, None) => return false,
            (NodeChange::SetData { data, version }, Some(node)) => {
                node.data = data;
                node.numbers.version = version;
                node.numbers.modified_zxid = zxid;
                node.numbers.modified_time = time;
            }
            (NodeChange::SetAccess { access, version }, Some(node)) => {
                node.access = Some(access);
                node.numbers.access_version = version;
            }
            (NodeChange::ChildCreated(created), Some(node)) => {
                let numbers = &mut node.numbers;
                // A snapshot that knows a later change of the children has counted this one.
                let is_counted = zxid <= numbers.children_zxid;
                let next = numbers.children_created.wrapping_add(i32::from(!is_counted));
                let created = created.unwrap_or(next);
                if created > numbers.children_created {
                    numbers.children_created = created;
                    numbers.children_zxid = zxid;
                }
            }
            (NodeChange::ChildDeleted, Some(node)) => node.lose_child(zxid),
        }
        true
    }

    /// Adds the change to a record: its kind, then the fields as jute.
    pub(crate) fn write(&self, record: &mut Vec<u8>) -> io::Result<()> {
        record.push(match self {
            NodeChange::Found(_) => 0,
            NodeChange::Create { .. } => 1,
            NodeChange::Delete => 2,
            NodeChange::SetData { .. } => 3,
            NodeChange::SetAccess { .. } => 4,
            NodeChange::ChildCreated(_) => 5,
            NodeChange::ChildDeleted => 6,
            NodeChange::BuiltIn => 7,
        });

        match self {
            NodeChange::Found(ChangingNode { data, access, numbers }) => {
                record.extend(numbers.encode());
                put_list(record, access.as_deref())?;
                put_buffer(record, data.as_deref())
            }
            NodeChange::Create { data, access, owner } => {
                record.extend(owner.to_be_bytes());
                put_list(record, Some(access))?;
                put_buffer(record, data.as_deref())
            }
            NodeChange::SetData { data, version } => {
                record.extend(version.to_be_bytes());
                put_buffer(record, data.as_deref())
            }
            NodeChange::SetAccess { access, version } => {
                record.extend(version.to_be_bytes());
                put_list(record, Some(access))
            }
            NodeChange::ChildCreated(created) => {
                record.push(u8::from(created.is_some()));
                record.extend(created.unwrap_or_default().to_be_bytes());
                Ok(())
            }
            NodeChange::Delete | NodeChange::ChildDeleted | NodeChange::BuiltIn => Ok(()),
        }
    }

    /// Reads what [`NodeChange::write`] wrote.
    pub(crate) fn read(input: &mut JuteReader<&[u8]>) -> io::Result<NodeChange> {
        Ok(match input.byte()? {
            0 => {
                let numbers = ZnodeNumbers::read(input)?;
                let access = read_list(input)?;
                NodeChange::Found(ChangingNode { data: input.buffer()?, access, numbers })
            }
            1 => {
                let owner = input.long()?;
                let access = read_list(input)?.unwrap_or_default();
                NodeChange::Create { data: input.buffer()?, access, owner }
            }
            2 => NodeChange::Delete,
            3 => NodeChange::SetData { version: input.int()?, data: input.buffer()? },
            4 => NodeChange::SetAccess { version: input.int()?, access: read_list(input)?.unwrap_or_default() },
            5 => {
                let is_known = input.byte()? != 0;
                let created = input.int()?;
                NodeChange::ChildCreated(is_known.then_some(created))
            }
            6 => NodeChange::ChildDeleted,
            7 => NodeChange::BuiltIn,
            kind => return Err(invalid(format!("a change has the unknown kind {kind}"))),
        })
    }
}

impl ChangingNode {
    /// Notes that a child was deleted.
    pub(crate) fn lose_child(&mut self, zxid: u64) {
        self.numbers.children_zxid = self.numbers.children_zxid.max(zxid);
    }
}

fn put_length(record: &mut Vec<u8>, length: usize) -> io::Result<()> {
    let length = i32::try_from(length).map_err(|_| invalid("more than 2 GiB in one value"))?;
    record.extend(length.to_be_bytes());
    Ok(())
}

fn put_buffer(record: &mut Vec<u8>, bytes: Option<&[u8]>) -> io::Result<()> {
    let Some(bytes) = bytes else {
        record.extend((-1_i32).to_be_bytes());
        return Ok(());
    };
    put_length(record, bytes.len())?;
    record.extend_from_slice(bytes);
    Ok(())
}

/// Writes whether there is a list, and the list.
fn put_list(record: &mut Vec<u8>, list: Option<&[AccessEntry]>) -> io::Result<()> {
    record.push(u8::from(list.is_some()));
    let Some(list) = list else { return Ok(()) };
    put_length(record, list.len())?;
    for AccessEntry { permissions, scheme, id } in list {
        record.extend(permissions.to_be_bytes());
        put_buffer(record, Some(scheme.as_bytes()))?;
        put_buffer(record, Some(id.as_bytes()))?;
    }
    Ok(())
}

fn read_list(input: &mut JuteReader<&[u8]>) -> io::Result<Option<Arc<[AccessEntry]>>> {
    if input.byte()? == 0 { Ok(None) } else { Ok(Some(AccessEntry::read_list(input)?.into())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_reads_as_it_was_written() {
        let entry = AccessEntry { permissions: 1, scheme: "ip".to_owned(), id: String::new() };
        let access = || Arc::from([AccessEntry::open(), entry.clone()]);
        let numbers = ZnodeNumbers { created_zxid: 1, children_zxid: 2, owner: -3, version: -4, ..Default::default() };
        let found = |access| NodeChange::Found(ChangingNode { data: Some(vec![7; 9]), access, numbers });
        let changes = [
            found(None),
            found(Some(access())),
            NodeChange::Create { data: None, access: access(), owner: i64::MIN },
            NodeChange::Delete,
            NodeChange::SetData { data: Some(Vec::new()), version: 5 },
            NodeChange::SetAccess { access: Arc::new([]), version: -1 },
            NodeChange::ChildCreated(None),
            NodeChange::ChildCreated(Some(-1)),
            NodeChange::ChildDeleted,
            NodeChange::BuiltIn,
        ];
        for change in changes {
            let mut record = Vec::new();
            change.write(&mut record).unwrap();
            let mut input = JuteReader::new(&record[..]);
            assert_eq!(NodeChange::read(&mut input).unwrap(), change);
            assert_eq!(input.offset, record.len() as u64);
        }
    }
}
