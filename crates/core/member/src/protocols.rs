//! The list of a member's protocols, with a cache of the properties that each request needs.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use state::{LeaseId, State, TableId};

use crate::containment::{contain, holds};
use crate::{Limits, Protocol, ProtocolId};

/// A larger request is never urgent, even if [`Protocol::is_urgent`] returns true.
const URGENT_BYTES: usize = 16 * 1024;

/// A protocol in a message. It is displayed by its name, or by its number if this member does not have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtocolName {
    /// Its number.
    pub id: ProtocolId,
    /// Its name in [`Limits::protocol_quotas`], or else the name of its first table.
    pub name: Option<&'static str>,
}

impl fmt::Display for ProtocolName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name {
            Some(name) => formatter.write_str(name),
            None => write!(formatter, "protocol {}", self.id.0),
        }
    }
}

/// A list of protocols that finds one by its ID without calling the others.
#[derive(Clone)]
pub struct Protocols {
    all: Vec<Arc<dyn Protocol>>,
    /// The ID and the optional tables of each, in the same order.
    known: Vec<(ProtocolId, BTreeSet<TableId>)>,
    /// By [`TableId::group`]: see [`Protocol::serves_old_revisions`].
    has_long_history: [bool; TableId::GROUPS],
}

impl Protocols {
    /// Lists these protocols.
    #[must_use]
    pub fn new(all: Vec<Arc<dyn Protocol>>) -> Protocols {
        let known = |protocol: &Arc<dyn Protocol>| {
            let tables = protocol.tables().iter().map(|table| table.id);
            (protocol.id(), tables.filter(|table| table.is_optional()).collect())
        };
        let mut has_long_history = [false; TableId::GROUPS];
        for table in
            all.iter().filter(|protocol| protocol.serves_old_revisions()).flat_map(|protocol| protocol.tables())
        {
            has_long_history[table.id.group()] = true;
        }
        Protocols { known: all.iter().map(known).collect(), has_long_history, all }
    }

    /// Whether a request is a small keepalive: see [`Protocol::is_urgent`]. A panic of the protocol counts as `false`.
    #[must_use]
    pub fn is_urgent(&self, id: ProtocolId, request: &[u8]) -> bool {
        request.len() <= URGENT_BYTES && self.find(id).is_some_and(|protocol| holds(id, || protocol.is_urgent(request)))
    }

    /// See [`Protocol::fixed_end`]. A panic of the protocol counts as `None`.
    pub(crate) fn fixed_end(&self, id: ProtocolId, state: &State, lease: LeaseId) -> Option<u64> {
        let protocol = self.find(id)?;
        contain(id, u64::MAX, || protocol.fixed_end(state, lease)).ok()?
    }

    pub(crate) fn find(&self, id: ProtocolId) -> Option<&Arc<dyn Protocol>> {
        self.position(id).map(|position| &self.all[position])
    }

    pub(crate) fn name(&self, id: ProtocolId, limits: &Limits) -> ProtocolName {
        let stated = limits.protocol_quotas.iter().find(|quota| quota.protocol == id).map(|quota| quota.name);
        ProtocolName { id, name: stated.or_else(|| Some(self.find(id)?.tables().first()?.name)) }
    }

    /// The tables of a protocol that older versions may lack. Its requests are declined until the feature level has them.
    pub(crate) fn optional_tables(&self, id: ProtocolId) -> &BTreeSet<TableId> {
        static NONE: BTreeSet<TableId> = BTreeSet::new();
        self.position(id).map_or(&NONE, |position| &self.known[position].1)
    }

    /// Whether clients read old revisions of this table's protocol.
    pub(crate) fn has_long_history(&self, table: TableId) -> bool {
        self.has_long_history[table.group()]
    }

    fn position(&self, id: ProtocolId) -> Option<usize> {
        self.known.iter().position(|(known, _)| *known == id)
    }
}

impl Deref for Protocols {
    type Target = [Arc<dyn Protocol>];

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}
