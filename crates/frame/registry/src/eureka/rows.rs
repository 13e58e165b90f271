//! Keys and rows of the tables `ids` and `recent`. Decides nothing.
//!
//! | key in `recent` | row | lease |
//! |---|---|---|
//! | scope, [`OWN`], application, ID | [`Recent`] | that of the minute of its last change |
//! | scope, [`FOREIGN`], name of the service, IP, port, cluster | [`Recent`] | the same |
//! | scope, [`LOST`] | empty: a change found no room | the same |
//! | [`REVISION`] | a number that grows with each change | none |
//! | [`MINUTE`] | the time at which its lease was granted | that of the present minute |
//! | [`LAST_SCOPE`] | [`Scope`] | none |
//! | [`LOADED`] | empty: a load has replaced all instances | its own, as long as a mark's |
//!
//! The last four keys begin with a byte that no text has.

use prost::Message;
use state::State;

use super::model::{Scope, Standing};
use crate::model::{Address, ServiceName};
use crate::tables::{self, Publication, RECENT, key_of, take_text};

/// The most changed instances of one scope that the delta holds.
pub const RECENT_ROWS: usize = 10_000;

/// The table takes no change while it has this size.
pub(crate) const RECENT_BYTES: u64 = 8 << 20;

pub(crate) const OWN: u8 = 1;
pub(crate) const FOREIGN: u8 = 2;
pub(crate) const LOST: u8 = 3;

pub(crate) const REVISION: &[u8] = b"\xfe\x01";
pub(crate) const MINUTE: &[u8] = b"\xfe\x02";
pub(crate) const LAST_SCOPE: &[u8] = b"\xfe\x03";
pub(crate) const LOADED: &[u8] = b"\xfe\x04";

/// The mark of a changed instance. Readers look up its present state.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Recent {
    /// Set if the instance is gone.
    #[prost(message, optional, tag = "1")]
    pub(crate) last: Option<Publication>,
    /// Whether the change is the first publication of a foreign address.
    #[prost(bool, tag = "2")]
    pub(crate) is_new: bool,
    /// The value of [`REVISION`] after the change.
    #[prost(uint64, tag = "3")]
    pub(crate) revision: u64,
}

/// The part of a [`Recent`] that tells its version. Decoding it allocates nothing.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct RecentRevision {
    #[prost(uint64, tag = "3")]
    pub(crate) revision: u64,
}

/// The part of a [`Publication`] that a renewal reads. Decoding it allocates nothing.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct PublicationStanding {
    #[prost(message, required, tag = "6")]
    pub(crate) standing: Standing,
}

/// The part of a [`Publication`] that has the ID of Eureka's instance.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PublicationId {
    #[prost(message, required, tag = "5")]
    pub(crate) registration: RegistrationId,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RegistrationId {
    #[prost(string, tag = "2")]
    pub(crate) id: String,
}

impl Scope {
    /// The prefix of the scope's keys in all tables.
    pub(crate) fn key(&self) -> Vec<u8> {
        key_of(&[&self.namespace, &self.group])
    }

    pub(crate) fn of(service: &ServiceName) -> Scope {
        Scope::new(&service.namespace, &service.group)
    }

    pub(crate) fn service(&self, name: &str) -> ServiceName {
        ServiceName::new(&self.namespace, &self.group, name)
    }
}

/// The value of [`REVISION`]. An empty or an imported registry has no such row yet, and the state's revision stands for it.
pub(crate) fn any_revision(state: &State) -> u64 {
    tables::get(state, RECENT, REVISION).unwrap_or_else(|| state.revision())
}

/// The key in `ids`. The application is in upper case.
pub(crate) fn id_key(scope: &Scope, application: &str, id: &str) -> Vec<u8> {
    key_of(&[&scope.namespace, &scope.group, application, id])
}

/// The length of the namespace and the group at the start of a key.
pub(crate) fn scope_length(key: &[u8]) -> usize {
    key.split_inclusive(|byte| *byte == 0).take(2).map(<[u8]>::len).sum()
}

/// The key in `recent` for a key of `ids` and [`OWN`], or for the key of an address and [`FOREIGN`].
pub(crate) fn recent_key(kind: u8, key: &[u8]) -> Vec<u8> {
    let (scope, rest) = key.split_at(scope_length(key));
    [scope, &[kind], rest].concat()
}

/// The name of the service and the address, from the part of a key behind [`FOREIGN`].
pub(crate) fn split_foreign(mut rest: &[u8]) -> Option<(String, Address)> {
    let name = take_text(&mut rest)?;
    let ip = take_text(&mut rest)?;
    let (port, mut rest) = rest.split_first_chunk()?;
    Some((name, Address { ip, port: u32::from_be_bytes(*port), cluster: take_text(&mut rest)? }))
}
