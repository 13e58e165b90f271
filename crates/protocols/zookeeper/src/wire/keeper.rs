//! Request records that ClickHouse Keeper added. It knows layouts; which operations have them is known beside.

use std::borrow::Cow;

use super::{Malformed, Reader, Stat};

/// Which children a list asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Filter {
    All,
    Persistent,
    Ephemeral,
}

impl Filter {
    /// One byte, where all other numbers of the protocol take four.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Filter, Malformed> {
        match reader.byte()? {
            0 => Ok(Filter::All),
            1 => Ok(Filter::Persistent),
            2 => Ok(Filter::Ephemeral),
            value => Err(Malformed::Unknown { what: "kind of children", value: value.into() }),
        }
    }
}

/// What a list tells of each child beyond its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChildDetails {
    pub(crate) stat: bool,
    pub(crate) data: bool,
}

impl ChildDetails {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<ChildDetails, Malformed> {
        Ok(ChildDetails { stat: reader.boolean()?, data: reader.boolean()? })
    }
}

/// checkStat: check, and all numbers that the node must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckStatRequest<'a> {
    pub(crate) path: Cow<'a, str>,
    /// The version the data must have, -1 for any.
    pub(crate) version: i32,
    /// The numbers the node must have, -1 for any.
    pub(crate) stat: Stat,
}

impl<'a> CheckStatRequest<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<CheckStatRequest<'a>, Malformed> {
        Ok(CheckStatRequest { path: reader.path()?, version: reader.int()?, stat: Stat::read(reader)? })
    }
}
