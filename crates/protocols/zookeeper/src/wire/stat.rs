//! The numbers that describe a node, as every client sees them.

use super::{Malformed, Reader, Writer};

/// A node's numbers. Times are milliseconds since 1970; a zxid is a revision of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stat {
    /// Transaction that created the node.
    pub(crate) created_zxid: i64,
    /// Transaction that last changed its data.
    pub(crate) modified_zxid: i64,
    pub(crate) created_time: i64,
    pub(crate) modified_time: i64,
    /// Changes of its data.
    pub(crate) version: i32,
    /// Changes of its list of children: creations and deletions.
    pub(crate) children_version: i32,
    /// Changes of its access list.
    pub(crate) access_version: i32,
    /// The session it lives with, 0 if with none.
    pub(crate) ephemeral_owner: i64,
    pub(crate) data_length: i32,
    pub(crate) children: i32,
    /// Transaction that last changed the list of children.
    pub(crate) children_zxid: i64,
}

impl Stat {
    /// Its length on the wire.
    pub(crate) const BYTES: usize = 68;

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.raw(&self.encode());
    }

    pub(crate) fn encode(&self) -> [u8; Stat::BYTES] {
        let mut bytes = [0; Stat::BYTES];
        bytes[..8].copy_from_slice(&self.created_zxid.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.modified_zxid.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.created_time.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.modified_time.to_be_bytes());
        bytes[32..36].copy_from_slice(&self.version.to_be_bytes());
        bytes[36..40].copy_from_slice(&self.children_version.to_be_bytes());
        bytes[40..44].copy_from_slice(&self.access_version.to_be_bytes());
        bytes[44..52].copy_from_slice(&self.ephemeral_owner.to_be_bytes());
        bytes[52..56].copy_from_slice(&self.data_length.to_be_bytes());
        bytes[56..60].copy_from_slice(&self.children.to_be_bytes());
        bytes[60..].copy_from_slice(&self.children_zxid.to_be_bytes());
        bytes
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Stat, Malformed> {
        Ok(Stat {
            created_zxid: reader.long()?,
            modified_zxid: reader.long()?,
            created_time: reader.long()?,
            modified_time: reader.long()?,
            version: reader.int()?,
            children_version: reader.int()?,
            access_version: reader.int()?,
            ephemeral_owner: reader.long()?,
            data_length: reader.int()?,
            children: reader.int()?,
            children_zxid: reader.long()?,
        })
    }
    /// Whether a node with these numbers is one that `wanted` describes: -1 there stands for any number.
    pub(crate) fn fits(&self, wanted: &Stat) -> bool {
        let long = |wanted: i64, present: i64| wanted == -1 || wanted == present;
        let int = |wanted: i32, present: i32| wanted == -1 || wanted == present;
        long(wanted.created_zxid, self.created_zxid)
            && long(wanted.modified_zxid, self.modified_zxid)
            && long(wanted.created_time, self.created_time)
            && long(wanted.modified_time, self.modified_time)
            && int(wanted.version, self.version)
            && int(wanted.children_version, self.children_version)
            && int(wanted.access_version, self.access_version)
            && long(wanted.ephemeral_owner, self.ephemeral_owner)
            && int(wanted.data_length, self.data_length)
            && int(wanted.children, self.children)
            && long(wanted.children_zxid, self.children_zxid)
    }
}
