//! Context of one request: its parameters, its user, and the rights of that user in the console.
//!
//! | right | a user without a session needs | a session that has it |
//! |---|---|---|
//! | names of a protocol's data | the role reader | an operator's, or a verified login to that protocol |
//! | values | the role operator | the same |
//! | changes of data | – | the same |
//! | clients and slow requests | the role reader | an operator's |
//! | changes of members and backups | – | an operator's |
//!
//! A reader's session has the rights of the role reader. The protocol then checks the [`Caller`] as it would on its own port.
//! With `console.single_login`, it leaves out that check for the reads of operators and readers.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use admin::{Admin, Role};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method};
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::view::browser::{BrowseError, BrowseErrorKind, Caller};
use tracing::{info, warn};

use crate::html::{self, Page, Section, Viewer};
use crate::login::Session;
use crate::preferences::Preferences;
use crate::query::{Link, Query};
use crate::router::Client;
use crate::words::Language;
use crate::{Answer, Console, Mode, Need, Refusal};

/// The argument of every page.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) console: Arc<Console>,
    /// The name of the route.
    pub(crate) page: &'static str,
    pub(crate) query: Query,
    /// Empty unless the method is POST.
    pub(crate) form: Query,
    pub(crate) headers: HeaderMap,
    pub(crate) method: Method,
    pub(crate) language: Language,
    pub(crate) client: Client,
    pub(crate) session: Option<Arc<Session>>,
    /// The user that a trusted proxy names, also one without a role.
    pub(crate) proxy_user: Option<String>,
    /// All copies share it. See [`Context::note_act`].
    pub(crate) has_acted: Arc<AtomicBool>,
}

impl Context {
    /// The context of a request whose form is not read yet.
    pub(crate) fn new(console: Arc<Console>, page: &'static str, head: Parts) -> Context {
        let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
        let client = Client::of(&head, &console.proxies);
        let session = console.session(&client, &head);
        let proxy_user = console.proxy_user(&head);
        let language = Preferences::of(&query, &head.headers).language;
        let form = Query::default();
        let Parts { headers, method, .. } = head;
        let has_acted = Arc::default();
        Context { console, page, query, form, headers, method, language, client, session, proxy_user, has_acted }
    }

    /// A request with an operator's session, to a member that still reads its log.
    #[cfg(test)]
    pub(crate) fn for_test(language: Language) -> Context {
        let (head, ()) = axum::http::Request::new(()).into_parts();
        let context = Context::new(Console::for_test(crate::Settings::default()), "overview", head);
        let session = Session::of_staff(
            None,
            crate::login::Staff::operator(),
            std::time::Instant::now() + context.console.settings.session_timeout,
        );
        Context { language, session: Some(Arc::new(session)), ..context }
    }

    pub(crate) fn admin(&self) -> &Arc<Admin> {
        &self.console.admin
    }

    /// The role of the connection, or of the session.
    pub(crate) fn role(&self) -> Role {
        self.session.iter().map(|session| session.role()).fold(self.client.role, Role::max)
    }

    fn has_operator_session(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.role() == Role::Operator)
    }

    /// Whether the session gives all rights of the console for the data of this protocol.
    fn has_session_for(&self, protocol: &str) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_for(protocol))
    }

    /// Whether the user has a session that gives any right.
    pub(crate) fn is_logged_in(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_verified())
    }

    pub(crate) fn allows(&self, need: Need) -> bool {
        match need {
            Need::Nothing | Need::Monitor => true,
            Need::Reader => self.role() >= Role::Reader,
            Need::Data => self.role() >= Role::Reader || self.is_logged_in(),
            Need::Operator => self.has_operator_session(),
        }
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.console.settings.mode != Mode::Change
    }

    /// Whether the console lets the user change the data of a protocol. `None` stands for members and backups.
    pub(crate) fn may_change(&self, protocol: Option<&str>) -> bool {
        !self.is_read_only() && protocol.map_or(self.allows(Need::Operator), |protocol| self.has_session_for(protocol))
    }

    pub(crate) fn may_read_values(&self, protocol: &str) -> bool {
        self.role() == Role::Operator || self.has_session_for(protocol)
    }

    /// Whether the console lets the user see the names of a protocol's data.
    pub(crate) fn may_open(&self, protocol: &str) -> bool {
        self.role() >= Role::Reader || self.has_session_for(protocol)
    }

    /// The caller for the names of a protocol's data.
    pub(crate) fn caller(&self, protocol: &str) -> Result<Caller, Refusal> {
        self.caller_if(self.may_open(protocol), protocol)
    }

    /// The caller for values, their history and a search in them.
    pub(crate) fn value_caller(&self, protocol: &str) -> Result<Caller, Refusal> {
        self.caller_if(self.may_read_values(protocol), protocol)
    }

    /// The caller for a change.
    pub(crate) fn changing_caller(&self, protocol: &str) -> Result<Caller, Refusal> {
        self.check_mode()?;
        Ok(Caller { sees_all: false, ..self.caller_if(self.has_session_for(protocol), protocol)? })
    }

    /// The caller for the undo of a deletion. An authenticated operator needs no login to the protocol: it can already load a backup.
    pub(crate) fn restoring_caller(&self, protocol: &str) -> Result<Caller, Refusal> {
        let caller = self.changing_caller(protocol)?;
        let staff = self.session.as_ref().and_then(|session| session.staff.as_ref());
        let is_operator = staff.is_some_and(|staff| staff.role == Role::Operator && staff.is_authenticated);
        Ok(Caller { sees_all: is_operator && caller.login.is_none(), ..caller })
    }

    /// The caller for a login, which needs no right.
    pub(crate) fn login_caller(&self, protocol: &str) -> Caller {
        let login = self.session.as_ref().and_then(|session| session.logins.get(protocol).cloned());
        Caller { address: self.client.address, is_operator: self.role() == Role::Operator, sees_all: false, login }
    }

    /// Whether the session's role replaces the protocol's check of a read. The role of a connection proves no identity, and never does.
    fn sees_all(&self, protocol: &str) -> bool {
        let is_reader = self.session.as_ref().is_some_and(|session| session.role() == Role::Reader);
        // A reader with a login to the protocol sees values, so the protocol must choose them.
        let is_allowed = self.has_operator_session() || (is_reader && !self.may_read_values(protocol));
        self.console.settings.has_single_login && is_allowed
    }

    fn caller_if(&self, is_allowed: bool, protocol: &str) -> Result<Caller, Refusal> {
        if !is_allowed {
            return Err(Refusal::LoginNeeded { protocol: Some(protocol.to_owned()), detail: String::new() });
        }
        Ok(Caller { sees_all: self.sees_all(protocol), ..self.login_caller(protocol) })
    }

    /// Refuses a change in read-only mode.
    pub(crate) fn check_mode(&self) -> Result<(), Refusal> {
        if self.is_read_only() { Err(Refusal::ReadOnly) } else { Ok(()) }
    }

    /// The page of this request. The answer to a form cannot be opened again, so it has its editor or the first page.
    fn here(&self) -> Link {
        if let Some(editor) = crate::pages::data::editor::sender(self.page, &self.query) {
            return editor;
        }
        if self.method == Method::POST { Link::default() } else { Link::of(self.page, self.query.clone()) }
    }

    /// The typed text of a refused form.
    pub(crate) fn typed_texts(&self) -> maud::Markup {
        let has_draft = crate::pages::data::editor::sender(self.page, &self.query).is_some();
        html::typed_texts(self.language, &self.form, has_draft)
    }

    /// The login page, which leads back to this page.
    pub(crate) fn login_link(&self, protocol: Option<&str>) -> Link {
        Link::to("login").with_some("protocol", protocol).with("next", self.here().without("live").to_string())
    }

    fn users(&self) -> Vec<String> {
        self.session.as_ref().map(|session| session.users()).unwrap_or_default()
    }

    pub(crate) fn viewer(&self) -> Viewer {
        let needs = [
            (Section::Data, Need::Data),
            (Section::Clients, Need::Reader),
            (Section::Slow, Need::Reader),
            (Section::Accounts, Need::Operator),
        ];
        Viewer {
            closed: needs.into_iter().filter(|(_, need)| !self.allows(*need)).map(|(section, _)| section).collect(),
            language: self.language,
            theme: Preferences::of(&self.query, &self.headers).theme,
            ensemble: self.admin().ensemble().to_owned(),
            member: self.admin().member().to_owned(),
            is_read_only: self.is_read_only(),
            users: self.users(),
            form_token: self.session.as_ref().map(|session| session.form_token.clone()),
            here: self.here(),
            other_consoles: Vec::new(),
        }
    }

    /// A page in the layout.
    pub(crate) fn show(&self, page: Page) -> Answer {
        let other_consoles = if page.is_live() { crate::other_consoles::of(self) } else { Vec::new() };
        Ok(page.respond(&Viewer { other_consoles, ..self.viewer() }))
    }

    /// Notes that the request has changed something, or may have. The same form then gets the same answer, and does not run again.
    pub(crate) fn note_act(&self) {
        self.has_acted.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_acted(&self) -> bool {
        self.has_acted.load(Ordering::Relaxed)
    }

    /// Whether the session has a login that this protocol has verified.
    pub(crate) fn has_login_to(&self, protocol: &str) -> bool {
        self.session.as_ref().and_then(|session| session.logins.get(protocol)).is_some_and(|login| login.is_verified)
    }

    /// The line of this request in the audit log.
    pub(crate) fn audit(&self, kind: Kind) -> Audit {
        Audit::new(kind, "console", &self.client.address.ip()).user(&self.users().join(", "))
    }

    /// Writes the line of a change into the member's log and the audit log: the user, the address and the subject, but no value.
    pub(crate) fn log_change(
        &self,
        action: &str,
        protocol: Option<&str>,
        subject: &[u8],
        outcome: Result<(), &dyn Display>,
    ) {
        // The error does not tell whether the change was applied.
        self.log(action, protocol, subject, outcome, Outcome::Unknown);
    }

    /// The same for a change that a protocol has answered with an error.
    pub(crate) fn log_failure(&self, action: &str, protocol: &str, subject: &[u8], error: &BrowseError) {
        let failure = if error.kind == BrowseErrorKind::OutcomeUnknown { Outcome::Unknown } else { Outcome::Failed };
        self.log(action, Some(protocol), subject, Err(error as &dyn Display), failure);
    }

    /// The same for any other change. `failure` is the outcome if there is an error.
    pub(crate) fn log(
        &self,
        action: &str,
        protocol: Option<&str>,
        subject: &[u8],
        outcome: Result<(), &dyn Display>,
        failure: Outcome,
    ) {
        let audit = self.audit(Kind::Admin).operation(action).subjects(protocol).subject(subject);
        audit.end(if outcome.is_ok() { Outcome::Ok } else { failure });
        if outcome.is_ok() || failure != Outcome::Failed {
            self.note_act();
        }

        let user = html::visible(self.users().join(", "));
        let client = self.client.address.ip();
        let action = html::visible(action);
        let protocol = protocol.map(html::visible);
        let subject = html::visible(subject);
        match outcome.map_err(|error| html::visible(error.to_string())) {
            Ok(()) => info!(user, %client, action, protocol, subject, "console change"),
            Err(error) => warn!(user, %client, action, protocol, subject, error, "console change failed"),
        }
    }
}
