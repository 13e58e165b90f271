//! ACL checks for one caller of the console in one state, with the work that they take.

use std::cell::Cell;

use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller};
use state::{Row, State};

use crate::auth;
use crate::serve::{Shared, is_word_allowed};
use crate::tables::{ACCESS, AccessList, Tree, path};
use crate::wire::{Identity, permission};

/// The cost of looking up an ACL, in the bytes that a search reads in that time.
const LOOKUP_COST: usize = 128;
/// The cost of decoding one byte of an ACL.
const BYTE_COST: usize = 16;
/// The cost after which the older ACLs of a node count as denying.
const PAST_COST_MAX: usize = 16 << 20;

/// The rights of one caller.
pub(super) struct Rights<'a> {
    pub(super) state: &'a State,
    caller: &'a Caller,
    identities: &'a [Identity],
    cost: Cell<usize>,
}

impl<'a> Rights<'a> {
    pub(super) fn new(state: &'a State, caller: &'a Caller, identities: &'a [Identity]) -> Rights<'a> {
        Rights { state, caller, identities, cost: Cell::new(0) }
    }

    pub(super) fn tree(&self) -> Tree<'a> {
        Tree(self.state)
    }

    /// Whether the caller may do anything.
    pub(super) fn is_super(&self) -> bool {
        self.identities.iter().any(|identity| identity.scheme == auth::SUPER)
    }

    /// Whether the ACL of a node grants one of the permissions.
    pub(super) fn may(&self, path: &str, permissions: i32) -> bool {
        self.cost.set(self.cost.get() + path.len());
        self.is_granted(self.tree().access_row(path), permissions)
    }

    /// The same for the ACL of the node's parent.
    pub(super) fn may_at_parent(&self, path: &str, permissions: i32) -> bool {
        path::split(path).is_some_and(|(parent, _)| self.may(parent, permissions))
    }

    /// Whether a row of the table of ACLs grants one of the permissions. A node without a row is open.
    pub(super) fn is_granted(&self, row: Option<&Row>, permissions: i32) -> bool {
        self.cost.set(self.cost.get() + LOOKUP_COST + row.map_or(0, |row| row.value().len() * BYTE_COST));
        row.is_none_or(|row| auth::is_granted(&AccessList::parse(row.value()).list, permissions, self.identities))
    }

    /// Refuses a caller that may not read the node.
    pub(super) fn require_read(&self, path: &str) -> BrowseResult<()> {
        if self.may(path, permission::READ) { Ok(()) } else { Err(denied(self.caller, "READ on the node")) }
    }

    /// The refusal for a missing permission.
    pub(super) fn denied(&self, permission: &str) -> BrowseError {
        denied(self.caller, permission)
    }

    /// The first revision from which every ACL of the path lets the caller read. It is 0 if no kept ACL denies that.
    /// Older changes stay hidden, because clients often write a secret first and set its ACL afterwards.
    pub(super) fn readable_from(&self, path: &str) -> u64 {
        let key = path::canonical(path).as_bytes();
        let cost_before = self.cost.get();
        let mut replaced_at = self.state.revision() + 1;
        while let Some(before) = replaced_at.checked_sub(1)
            && let Ok(Some((changed_at, row))) = self.state.version_at(ACCESS, key, before)
        {
            self.cost.set(self.cost.get() + key.len());
            if self.cost.get() - cost_before > PAST_COST_MAX || !self.is_granted(row, permission::READ) {
                return replaced_at + 1;
            }
            replaced_at = changed_at;
        }
        0
    }

    /// Whether the caller may see the clients that a four-letter word shows.
    pub(super) fn may_see(&self, shared: &Shared, word: &str) -> bool {
        self.caller.is_operator || self.is_super() || is_word_allowed(&shared.options, word)
    }

    /// The cost of the checks since the last call, for [`frontend::view::browser::Scan::charge`].
    pub(super) fn take_cost(&self) -> usize {
        self.cost.take()
    }
}

/// The refusal for a missing permission. A caller without a login may get the permission by logging in.
pub(super) fn denied(caller: &Caller, permission: &str) -> BrowseError {
    let kind = if caller.login.is_some() { BrowseErrorKind::NotAllowed } else { BrowseErrorKind::LoginNeeded };
    BrowseError::new(kind, format_args!("NoAuth: the ACL does not grant {permission}. Log in as a user that it names"))
}
