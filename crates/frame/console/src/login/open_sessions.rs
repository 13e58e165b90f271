//! List of this member's sessions for an operator, and the end of one. Shows no cookie and no token.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Session, lock, secret};
use crate::Console;

/// A session that a browser can still use.
pub(crate) struct OpenSession {
    pub(crate) session: Arc<Session>,
    /// The address of its last login.
    pub(crate) address: Option<IpAddr>,
    pub(crate) idle: Duration,
    pub(crate) left: Duration,
}

impl Session {
    /// Its name in forms. No secret follows from it.
    pub(crate) fn id(&self) -> String {
        secret::derive(&self.form_token, "session")
    }
}

impl Console {
    /// The sessions in the order of their users, without those of revoked accounts.
    pub(crate) fn open_sessions(&self) -> Vec<OpenSession> {
        let mut open = lock(&self.logins.sessions).list(Instant::now());
        open.retain(|open| {
            let account = open.session.staff.as_ref().and_then(|staff| staff.account.as_ref());
            account.is_none_or(|account| self.admin.accounts().is_valid(account))
        });
        open.sort_by_cached_key(|open| (open.session.users(), open.left));
        open
    }

    /// Ends the session with this [`Session::id`], and returns it.
    pub(crate) fn end_session(&self, id: &str) -> Option<Arc<Session>> {
        let mut sessions = lock(&self.logins.sessions);
        let found = sessions.list(Instant::now()).into_iter().find(|open| open.session.id() == id)?;
        sessions.close(&found.session);
        Some(found.session)
    }
}
