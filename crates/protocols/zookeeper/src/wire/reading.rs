//! The requests that read nodes, by themselves or within a multiRead. They borrow from the frame they were read from.

use std::borrow::Cow;

use super::{ChildDetails, Filter, Malformed, OpCode, PathWithNumber, PathWithWatch, Reader};

/// A request that reads a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadRequest<'a> {
    pub(crate) path: Cow<'a, str>,
    /// Whether the client wants to hear of the next change.
    pub(crate) watch: bool,
    pub(crate) wanted: ReadKind,
}

/// What a read wants to know of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadKind {
    /// exists
    Stat,
    /// getData
    Data,
    /// getChildren
    Children,
    /// getChildren2
    ChildrenAndStat,
    /// filteredList
    Filtered(Filter),
    /// filteredListWithStatsAndData
    FilteredWith(Filter, ChildDetails),
    /// listRecursive, at most so many nodes
    Subtree(u32),
}

impl<'a> ReadRequest<'a> {
    /// Reads the record of an operation; `None` if the operation reads no node.
    pub(crate) fn read(opcode: OpCode, reader: &mut Reader<'a>) -> Option<Result<ReadRequest<'a>, Malformed>> {
        let wanted = match opcode {
            OpCode::Exists => ReadKind::Stat,
            OpCode::GetData => ReadKind::Data,
            OpCode::GetChildren => ReadKind::Children,
            OpCode::GetChildren2 => ReadKind::ChildrenAndStat,
            OpCode::FilteredList | OpCode::ListWithStatsAndData => return Some(read_filtered(opcode, reader)),
            OpCode::ListRecursive => {
                let request = PathWithNumber::read(reader);
                return Some(request.map(|PathWithNumber { path, number }| {
                    // The protocol's number has no sign.
                    ReadRequest { path, watch: false, wanted: ReadKind::Subtree(number.cast_unsigned()) }
                }));
            }
            _ => return None,
        };
        let request = PathWithWatch::read(reader);
        Some(request.map(|PathWithWatch { path, watch }| ReadRequest { path, watch, wanted }))
    }

    /// The operation it is the record of.
    pub(crate) fn opcode(&self) -> OpCode {
        match self.wanted {
            ReadKind::Stat => OpCode::Exists,
            ReadKind::Data => OpCode::GetData,
            ReadKind::Children => OpCode::GetChildren,
            ReadKind::ChildrenAndStat => OpCode::GetChildren2,
            ReadKind::Filtered(_) => OpCode::FilteredList,
            ReadKind::FilteredWith(..) => OpCode::ListWithStatsAndData,
            ReadKind::Subtree(_) => OpCode::ListRecursive,
        }
    }
}

fn read_filtered<'a>(opcode: OpCode, reader: &mut Reader<'a>) -> Result<ReadRequest<'a>, Malformed> {
    let PathWithWatch { path, watch } = PathWithWatch::read(reader)?;
    let filter = Filter::read(reader)?;
    let wanted = if opcode == OpCode::FilteredList {
        ReadKind::Filtered(filter)
    } else {
        ReadKind::FilteredWith(filter, ChildDetails::read(reader)?)
    };
    Ok(ReadRequest { path, watch, wanted })
}
