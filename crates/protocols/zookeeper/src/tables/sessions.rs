//! The owner of a session, and the texts that describe a session to people. No decision depends on them.
//!
//! The owner has a row of its own behind the session's row, because older programs refuse a longer session row.

use std::fmt;
use std::net::SocketAddr;
use std::ops::Bound;

use state::{LeaseId, State};

use super::{SESSIONS, Tree, path, session_key};

/// Paths that a description names.
const NAMED_PATHS: usize = 3;
/// Characters of each.
const PATH_CHARACTERS_MAX: usize = 100;

/// The connection that opened or resumed a session last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionOwner {
    /// The member's ID, as in `[[members]]`.
    pub(crate) member: u64,
    /// `None` if the member runs a version that does not send it.
    pub(crate) client: Option<SocketAddr>,
}

impl SessionOwner {
    /// The member in eight bytes, the length of the address in one, and the address as text. Later fields may follow.
    pub(crate) fn encode(self) -> Vec<u8> {
        let address = self.client.map(|client| client.to_string()).unwrap_or_default();
        let length = u8::try_from(address.len()).expect("a socket address has at most 58 characters");
        [&self.member.to_le_bytes()[..], &[length], address.as_bytes()].concat()
    }

    fn parse(value: &[u8]) -> Option<SessionOwner> {
        let (member, rest) = value.split_first_chunk()?;
        let (&length, rest) = rest.split_first()?;
        let address = str::from_utf8(rest.get(..length.into())?).ok()?;
        Some(SessionOwner { member: u64::from_le_bytes(*member), client: address.parse().ok() })
    }
}

impl fmt::Display for SessionOwner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(client) = self.client {
            write!(formatter, "from {client} ")?;
        }
        write!(formatter, "to member {}", self.member)
    }
}

/// The key of the owner's row: the session's key and a zero byte.
pub(crate) fn owner_key(session: LeaseId) -> [u8; 9] {
    let mut key = [0; 9];
    key[..8].copy_from_slice(&session_key(session));
    key
}

/// The session of a key, unless that is the key of an owner or a login.
pub(crate) fn session_of_key(key: &[u8]) -> Option<LeaseId> {
    key.try_into().ok().map(|key| LeaseId(i64::from_be_bytes(key)))
}

impl<'a> Tree<'a> {
    /// `None` for an imported session, and for one that connected before peer protocol 8.
    pub(crate) fn session_owner(self, session: LeaseId) -> Option<SessionOwner> {
        let (_, connected_at) = self.session(session)?;
        // An older program that restored a backup leaves the row as it was.
        let row = self.0.get(SESSIONS, &owner_key(session)).filter(|row| row.modified() == connected_at)?;
        SessionOwner::parse(row.value())
    }

    /// All living sessions.
    pub(crate) fn sessions(self) -> impl Iterator<Item = LeaseId> + use<'a> {
        let mut rows = self.0.range(SESSIONS, Bound::Unbounded, Bound::Unbounded);
        std::iter::from_fn(move || rows.next().map(|(key, _)| session_of_key(key))).flatten()
    }
}

/// A session as `conclave why` takes it behind `zookeeper/`.
pub(crate) fn subject(session: LeaseId) -> String {
    format!("session/{:#x}", session.0)
}

/// The number of a session's ephemeral nodes with the first paths, as in "4 ephemeral nodes: /a, /b, /c and 1 more".
pub(crate) fn ephemeral_nodes(state: &State, session: LeaseId) -> String {
    let mut rows = state.lease_rows(session);
    let paths = std::iter::from_fn(|| rows.next().map(|(_, key)| shortened(path::from_node_key(key))));
    let paths = paths.take(NAMED_PATHS).collect::<Vec<_>>().join(", ");
    match state.lease_row_count(session) {
        0 => "no ephemeral nodes".to_owned(),
        1 => format!("1 ephemeral node: {paths}"),
        count @ ..=NAMED_PATHS => format!("{count} ephemeral nodes: {paths}"),
        count => format!("{count} ephemeral nodes: {paths} and {} more", count - NAMED_PATHS),
    }
}

fn shortened(path: String) -> String {
    match path.char_indices().nth(PATH_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &path[..end]),
        None => path,
    }
}
