//! Open sessions, with a limit on their number and their age. The time is passed in.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use admin::{Account, Role};
use frontend::view::browser::Login;

use super::OpenSession;
use super::secret::{self, Digest};

/// An operator or a reader of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Staff {
    pub(crate) name: String,
    pub(crate) role: Role,
    /// The session ends when this account is revoked.
    pub(crate) account: Option<Account>,
    /// A password, a certificate or a proxy has proved the role. `admin.anonymous_role` proves nothing.
    pub(crate) is_authenticated: bool,
}

impl Staff {
    /// The user of a link that no account has asked for.
    pub(crate) fn operator() -> Staff {
        Staff { name: "operator".to_owned(), role: Role::Operator, account: None, is_authenticated: false }
    }
}

impl From<Account> for Staff {
    fn from(account: Account) -> Staff {
        Staff { name: account.name.clone(), role: account.role, account: Some(account), is_authenticated: true }
    }
}

/// The logins of one browser. A further login makes a new session.
#[derive(Clone)]
pub(crate) struct Session {
    /// By the link of `conclave console`, by the password of an account, or by a proxy.
    pub(crate) staff: Option<Staff>,
    /// A proxy has named that user, for this request alone.
    is_by_proxy: bool,
    /// By the name of the protocol.
    pub(crate) logins: BTreeMap<String, Login>,
    /// The protocol that has last refused its login, which the session has lost since.
    pub(super) ended_login: Option<String>,
    /// Each form of a change sends it back.
    pub(crate) form_token: String,
    /// The address of its last login.
    pub(super) address: Option<IpAddr>,
    /// The user that a proxy named at that login.
    pub(super) proxy_user: Option<String>,
    ends: Instant,
}

impl Session {
    /// A session of an operator or a reader, with the logins of the one before.
    pub(crate) fn of_staff(before: Option<&Session>, staff: Staff, ends: Instant) -> Session {
        let logins = before.map(|before| before.logins.clone()).unwrap_or_default();
        Session {
            staff: Some(staff),
            is_by_proxy: false,
            logins,
            ended_login: None,
            form_token: secret::generate(),
            address: None,
            proxy_user: None,
            ends,
        }
    }

    /// The session of one request through a proxy, with the logins of its cookie. Without one, its forms have `form_token`.
    pub(super) fn by_proxy(stored: Option<&Session>, staff: Staff, form_token: String, ends: Instant) -> Session {
        let (form_token, ends) = stored.map_or((form_token, ends), |stored| (stored.form_token.clone(), stored.ends));
        let ended_login = stored.and_then(|stored| stored.ended_login.clone());
        Session { is_by_proxy: true, form_token, ended_login, ..Session::of_staff(stored, staff, ends) }
    }

    /// The session before with one more login. It keeps its end, so that a login cannot prolong another one.
    pub(crate) fn with_login(before: Option<&Session>, protocol: &str, login: Login, ends: Instant) -> Session {
        let mut logins = before.map(|before| before.logins.clone()).unwrap_or_default();
        logins.insert(protocol.to_owned(), login);
        let staff = before.filter(|before| !before.is_by_proxy).and_then(|before| before.staff.clone());
        let ends = before.map_or(ends, |before| before.ends);
        Session {
            staff,
            is_by_proxy: false,
            logins,
            ended_login: None,
            form_token: secret::generate(),
            address: None,
            proxy_user: None,
            ends,
        }
    }

    /// The same session after a protocol has refused its login.
    pub(super) fn without_login(&self, protocol: &str) -> Session {
        let mut session = Session { ended_login: Some(protocol.to_owned()), ..self.clone() };
        session.logins.remove(protocol);
        session
    }

    /// Its role for the cluster.
    pub(crate) fn role(&self) -> Role {
        self.staff.as_ref().map_or(Role::Monitor, |staff| staff.role)
    }

    /// Whether its user has proven an identity.
    pub(crate) fn is_verified(&self) -> bool {
        self.staff.is_some() || self.logins.values().any(|login| login.is_verified)
    }

    /// Whether it gives access to the data of this protocol.
    pub(crate) fn is_for(&self, protocol: &str) -> bool {
        self.role() == Role::Operator || self.logins.get(protocol).is_some_and(|login| login.is_verified)
    }

    pub(crate) fn has_form_token(&self, token: &[u8]) -> bool {
        secret::digest(token) == secret::digest(self.form_token.as_bytes())
    }

    /// The names of its logins, for pages and the log.
    pub(crate) fn users(&self) -> Vec<String> {
        let users = self.logins.iter().map(|(protocol, login)| format!("{protocol}: {}", login.user));
        self.staff.iter().map(|staff| staff.name.clone()).chain(users).collect()
    }

    /// At the limit, a session ends no session of a higher rank.
    fn rank(&self) -> (Role, bool) {
        (self.role(), self.is_verified())
    }
}

pub(super) struct Sessions {
    limit: usize,
    /// Each one with its last use, by the digest of its cookie.
    open: BTreeMap<Digest, (Arc<Session>, Instant)>,
}

impl Sessions {
    pub(super) fn new(limit: usize) -> Sessions {
        Sessions { limit, open: BTreeMap::new() }
    }

    pub(super) fn find(&mut self, secret: &[u8], now: Instant) -> Option<Arc<Session>> {
        let (session, last_use) = self.open.get_mut(&secret::digest(secret))?;
        *last_use = now;
        (now < session.ends).then(|| Arc::clone(session))
    }

    /// Returns the secret of the new session. At the limit, the least recently used one of the lowest rank ends, the same user's first.
    /// `None` if all have a higher rank.
    pub(super) fn open(&mut self, session: Session, replaced: Option<&Arc<Session>>, now: Instant) -> Option<String> {
        self.open.retain(|_, (open, _)| now < open.ends);
        if let Some(replaced) = replaced {
            self.close(replaced);
        }
        if self.open.len() >= self.limit {
            let users = session.users();
            let candidates = self
                .open
                .iter()
                .map(|(digest, (open, last_use))| (open.rank(), open.users() != users, *last_use, *digest));
            let (.., digest) = candidates.min().filter(|(rank, ..)| *rank <= session.rank())?;
            self.open.remove(&digest);
        }
        let secret = secret::generate();
        self.open.insert(secret::digest(secret.as_bytes()), (Arc::new(session), now));
        Some(secret)
    }

    pub(super) fn list(&self, now: Instant) -> Vec<OpenSession> {
        let open = self.open.values().filter(|(session, _)| now < session.ends);
        let listed = open.map(|(session, last_use)| OpenSession {
            session: Arc::clone(session),
            address: session.address,
            idle: now.saturating_duration_since(*last_use),
            left: session.ends - now,
        });
        listed.collect()
    }

    /// The session keeps its cookie and its other logins.
    pub(super) fn end_login(&mut self, session: &Session, protocol: &str) {
        for (open, _) in self.open.values_mut().filter(|(open, _)| open.form_token == session.form_token) {
            *open = Arc::new(open.without_login(protocol));
        }
    }

    pub(super) fn close(&mut self, session: &Arc<Session>) {
        self.open.retain(|_, (open, _)| open.form_token != session.form_token);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn login(is_verified: bool) -> Login {
        Login { user: "u".to_owned(), token: Vec::new(), is_verified }
    }

    #[test]
    fn a_further_login_replaces_the_secret_and_keeps_the_end() {
        let mut sessions = Sessions::new(8);
        let now = Instant::now();
        let first = sessions.open(Session::of_staff(None, Staff::operator(), now + HOUR), None, now).unwrap();
        let before = sessions.find(first.as_bytes(), now).unwrap();
        let further = Session::with_login(Some(&before), "one", login(false), now + 2 * HOUR);
        let second = sessions.open(further, Some(&before), now).unwrap();
        assert!(sessions.find(first.as_bytes(), now).is_none());
        let after = sessions.find(second.as_bytes(), now + HOUR / 2).unwrap();
        assert_eq!(after.users(), ["operator", "one: u"]);
        assert!(!after.has_form_token(before.form_token.as_bytes()));
        assert!(sessions.find(second.as_bytes(), now + HOUR).is_none());
    }

    #[test]
    fn a_login_through_a_proxy_stores_no_role_of_the_proxy() {
        let ends = Instant::now() + HOUR;
        let by_proxy = Session::by_proxy(None, Staff::operator(), "token".to_owned(), ends);
        let stored = Session::with_login(Some(&by_proxy), "one", login(true), ends);
        assert_eq!((by_proxy.role(), stored.role()), (Role::Operator, Role::Monitor));
        let both = Session::by_proxy(Some(&stored), Staff::operator(), "token".to_owned(), ends);
        assert!(both.users() == ["operator", "one: u"] && both.has_form_token(stored.form_token.as_bytes()));
    }

    #[test]
    fn the_logins_of_one_user_end_no_session_of_another() {
        let mut sessions = Sessions::new(3);
        let start = Instant::now();
        let of =
            |user: &str| Session::with_login(None, "one", Login { user: user.to_owned(), ..login(true) }, start + HOUR);
        let other = sessions.open(of("other"), None, start).unwrap();
        for seconds in 1..10 {
            sessions.open(of("busy"), None, start + Duration::from_secs(seconds)).unwrap();
        }
        assert!(sessions.find(other.as_bytes(), start).is_some());
    }

    #[test]
    fn at_the_limit_the_idlest_session_of_the_lowest_rank_ends() {
        let mut sessions = Sessions::new(3);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let user = |is_verified| Session::with_login(None, "one", login(is_verified), start + HOUR);
        let operator = sessions.open(Session::of_staff(None, Staff::operator(), start + HOUR), None, at(0)).unwrap();
        let [busy, idle] = [1, 2].map(|seconds| sessions.open(user(true), None, at(seconds)).unwrap());
        assert!(sessions.find(busy.as_bytes(), at(3)).is_some());
        assert_eq!(sessions.open(user(false), None, at(4)), None);
        let newest = sessions.open(user(true), None, at(5)).unwrap();
        let are_open = [operator, busy, idle, newest].map(|secret| sessions.find(secret.as_bytes(), at(6)).is_some());
        assert_eq!(are_open, [true, true, false, true]);
        assert!(sessions.open(user(false), None, start + HOUR).is_some(), "ended sessions make room");
    }
}
