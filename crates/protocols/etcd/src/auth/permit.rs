//! Permission checks of a caller against one state.

use std::sync::Arc;

use bytes::Bytes;
use state::{LeaseId, State};

use super::accounts;
use super::rights::Rights;
use crate::error::Refusal;
use crate::range::key_range::{KeyRange, after_prefix};
use crate::tables::KEYS;
use crate::wire::authpb::Permission;
use crate::wire::authpb::permission::Type;

/// Who asks, as far as his token or certificate says. Travels with a request to the leader.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Caller {
    /// The name of the user; empty: nobody said who asks.
    #[prost(string, tag = "1")]
    pub(crate) user: String,
    /// The generation of the user that a simple token was made for; 0: there is no such token.
    #[prost(uint64, tag = "2")]
    pub(crate) generation: u64,
    /// The authentication revision at which a signed token was made; 0: there is no such token.
    #[prost(uint64, tag = "3")]
    pub(crate) revision: u64,
}

/// What is to be done with keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
}

impl Caller {
    /// Nobody in particular: what every client is while authentication is off.
    pub(crate) fn anonymous() -> Caller {
        Caller::default()
    }

    /// Whether anybody said who asks.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.user.is_empty()
    }
}

/// Whether the caller is known. What everybody may do who is somebody.
///
/// # Errors
/// [`Refusal::UserEmpty`], [`Refusal::InvalidAuthToken`].
pub(crate) fn authenticated(state: &State, caller: &Caller) -> Result<(), Refusal> {
    if !accounts::enabled(state) {
        return Ok(());
    }
    identified(state, caller).map(drop)
}

/// Whether the caller, if he said who he is, is known: what takes no permission is refused with a token that is no longer
/// good, and not without one.
///
/// # Errors
/// [`Refusal::InvalidAuthToken`].
pub(crate) fn anonymous_or_authenticated(state: &State, caller: &Caller) -> Result<(), Refusal> {
    if caller.is_anonymous() { Ok(()) } else { authenticated(state, caller) }
}

/// Whether the caller may administrate.
///
/// # Errors
/// As [`authenticated`], and [`Refusal::PermissionDenied`].
pub(crate) fn root(state: &State, caller: &Caller) -> Result<(), Refusal> {
    if !accounts::enabled(state) {
        return Ok(());
    }
    let user = identified(state, caller)?;
    if user.is_some_and(|user| user.is_root) { Ok(()) } else { Err(Refusal::PermissionDenied) }
}

/// Whether the caller may read or write the keys that `key` and `range_end` mean.
///
/// # Errors
/// As [`authenticated`], [`Refusal::AuthOldRevision`] for a signed token that is older than the last change, and
/// [`Refusal::PermissionDenied`].
pub(crate) fn keys(
    state: &State,
    caller: &Caller,
    key: &[u8],
    range_end: &[u8],
    access: Access,
) -> Result<(), Refusal> {
    if !accounts::enabled(state) {
        return Ok(());
    }
    let user = user_for_keys(state, caller)?;
    if user.is_root || user.keys(access).covers(key, range_end) { Ok(()) } else { Err(Refusal::PermissionDenied) }
}

/// Whether the caller may read or write every key attached to a lease. A lease without keys is anybody's.
///
/// # Errors
/// As [`keys`].
pub(crate) fn lease_keys(state: &State, caller: &Caller, lease: i64, access: Access) -> Result<(), Refusal> {
    if lease == 0 || !accounts::enabled(state) {
        return Ok(());
    }
    let first_from = |from: &[u8]| state.first_leased_key(LeaseId(lease), KEYS, from);
    let mut next = first_from(b"");
    if next.is_none() {
        return Ok(());
    }
    let user = user_for_keys(state, caller)?;
    if user.is_root {
        return Ok(());
    }

    // One allowed key vouches for all others in its interval.
    while let Some(key) = next {
        next = user.keys(access).end_around(&key).ok_or(Refusal::PermissionDenied)?.and_then(first_from);
    }
    Ok(())
}

/// The keys with this prefix that the caller may read, as sorted intervals. None is empty, and none overlaps another.
///
/// # Errors
/// As [`keys`], but a user without permissions gets no interval.
pub(crate) fn readable(state: &State, caller: &Caller, prefix: &[u8]) -> Result<Vec<Interval>, Refusal> {
    allowed(state, caller, prefix, Access::Read)
}

/// As [`readable`], for either access.
pub(crate) fn allowed(state: &State, caller: &Caller, prefix: &[u8], access: Access) -> Result<Vec<Interval>, Refusal> {
    let limit = after_prefix(prefix);
    let user = if accounts::enabled(state) { Some(user_for_keys(state, caller)?) } else { None };
    let Some(user) = user.filter(|user| !user.is_root) else {
        return Ok(vec![(Bytes::copy_from_slice(prefix), limit)]);
    };

    let within_prefix = user.keys(access).intervals().filter_map(|(start, end)| {
        let start = start.max(prefix);
        let end = end.into_iter().chain(limit.as_deref()).min();
        end.is_none_or(|end| start < end).then(|| (Bytes::copy_from_slice(start), end.map(Bytes::copy_from_slice)))
    });
    Ok(within_prefix.collect())
}

/// Whether a permission allows this access to its keys. As in etcd, it allows nothing with an unknown type or an empty key.
/// An import can bring an empty key from etcd before 3.4.25 and 3.5.8.
pub(crate) fn allows(permission: &Permission, access: Access) -> bool {
    let is_of_type = match Type::try_from(permission.perm_type) {
        Ok(Type::Readwrite) => true,
        Ok(Type::Read) => access == Access::Read,
        Ok(Type::Write) => access == Access::Write,
        Err(_) => false,
    };
    is_of_type && !permission.key.is_empty()
}

/// The user behind a caller; `None` if there is none of that name.
fn identified(state: &State, caller: &Caller) -> Result<Option<Arc<Rights>>, Refusal> {
    if caller.is_anonymous() {
        return Err(Refusal::UserEmpty);
    }
    let user = Rights::of(state, &caller.user);
    let generation = user.as_ref().map_or(0, |user| user.generation);
    if caller.generation != 0 && caller.generation != generation {
        return Err(Refusal::InvalidAuthToken);
    }
    Ok(user)
}

fn user_for_keys(state: &State, caller: &Caller) -> Result<Arc<Rights>, Refusal> {
    let user = identified(state, caller)?;
    if caller.revision != 0 && caller.revision < accounts::settings(state).revision {
        return Err(Refusal::AuthOldRevision);
    }
    user.ok_or(Refusal::PermissionDenied)
}

/// A start, and an end that does not belong to it; `None` for no end.
pub(crate) type Interval = (Bytes, Option<Bytes>);

/// Whether a permission may be granted for these keys.
pub(crate) fn is_grantable(key: &Bytes, range_end: &Bytes) -> bool {
    !key.is_empty() && !KeyRange::new(key.clone(), range_end.clone()).is_empty()
}

/// All keys, as bounds: what the holder of the root role may touch.
pub(crate) fn everything() -> Permission {
    Permission { perm_type: Type::Readwrite.into(), key: Bytes::new(), range_end: Bytes::from_static(b"\0") }
}

#[cfg(test)]
mod tests;
