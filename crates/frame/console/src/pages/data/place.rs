//! Collection of a request: links to its items and folders, calls of its browser, and their errors as pages.

use std::sync::Arc;
use std::time::Duration;

use admin::Unavailable;
use axum::http::StatusCode;
use frontend::view::Browser;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Change, Collection, Entry, Notice, Sentence,
};
use maud::{Markup, html};
use tokio::sync::OwnedSemaphorePermit;

use super::protocol::Protocol;
use super::undo;
use crate::html::{self, Page, Tone};
use crate::query::Link;
use crate::words::{Language, Text, data as words};
use crate::{Context, Refusal};

/// A longer name gets no link: with escapes, it might not fit into the head of a request.
pub(super) const NAME_BYTES_MAX: usize = 4096;
/// The last folders of a path that have a link.
const PATH_PARTS_MAX: usize = 12;
/// A search or a comparison waits this long for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(5);

/// A change that the page after it reports.
#[derive(Clone, Copy)]
pub(super) enum Done {
    Saved,
    /// The item had the value already, perhaps from the same form.
    Same,
    Restored,
    Deleted,
    Acted,
}

impl Done {
    const ALL: [Done; 5] = [Done::Saved, Done::Same, Done::Restored, Done::Deleted, Done::Acted];

    /// Its name in a query, and its sentence.
    fn texts(self) -> (&'static str, Text) {
        match self {
            Done::Saved => ("saved", words::SAVED),
            Done::Same => ("same", words::SAME_ALREADY),
            Done::Restored => ("restored", words::RESTORED),
            Done::Deleted => ("deleted", words::DELETED_NOW),
            Done::Acted => ("acted", words::ACTED),
        }
    }

    /// Leads to the page that reports it.
    pub(super) fn redirect(self, link: Link) -> axum::response::Response {
        crate::redirect(&link.with("done", self.texts().0))
    }
}

/// A request for one collection of a protocol's browser.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) protocol: Protocol,
    pub(super) browser: Arc<dyn Browser>,
    pub(super) collection: &'static Collection,
}

impl Place {
    /// The collection that the query names, or the first that the user may open.
    pub(super) fn of(context: Context) -> Result<Place, Refusal> {
        let protocol = Protocol::of(context)?;
        let browser = protocol.context.admin().browser(protocol.name())?.ok_or_else(|| protocol.unknown_list())?;
        let first = || protocol.open_lists(&*browser).first().map(|first| first.name.as_bytes());
        let name = protocol.context.query.bytes("collection").or_else(first);
        let found = browser.collections().iter().find(|other| name.is_none_or(|name| other.name.as_bytes() == name));
        let collection = found.ok_or_else(|| protocol.unknown_list())?;
        Ok(Place { protocol, browser, collection })
    }

    pub(super) fn context(&self) -> &Context {
        &self.protocol.context
    }

    pub(super) fn language(&self) -> Language {
        self.context().language
    }

    pub(super) fn say(&self, text: Text) -> &'static str {
        self.protocol.say(text)
    }

    /// A sentence of the protocol in the language of the request.
    pub(super) fn tell(&self, sentence: &Sentence) -> Markup {
        html::text(self.language().pick(&sentence.english, &sentence.chinese))
    }

    pub(super) fn notices(&self, notices: &[Notice]) -> Markup {
        html! {
            @for notice in notices {
                @let sentence = html! { p.told { (self.tell(&notice.sentence)) } };
                @if let Some(severity) = notice.severity { (html::notice(severity.into(), sentence)) } @else { (sentence) }
            }
        }
    }

    /// The name for people of the top folder with which a name starts, and the rest of that name.
    pub(super) fn split_top<'a>(&self, name: &'a [u8]) -> Option<(String, &'a [u8])> {
        self.collection.top_folders?;
        let (top, rest) = name.split_at(name.iter().position(|byte| Some(*byte) == self.collection.separator)? + 1);
        Some((self.browser.display_name(&self.caller().ok()?, self.collection.name, top)?, rest))
    }

    /// The name of an item or a folder for a heading.
    pub(super) fn title(&self, name: &[u8]) -> Markup {
        let Some((top, rest)) = self.split_top(name) else { return html::name(name) };
        html! { span.top-folder { (html::text(top)) } @if !rest.is_empty() { " " (html::name(rest)) } }
    }

    /// The heading of a page about an item or a folder. The top folder has no name.
    pub(super) fn heading(&self, title: Text, name: &[u8]) -> Markup {
        html::heading(html! { (self.say(title)) @if !name.is_empty() { " " (self.title(name)) } }, html! {})
    }

    /// The item that the query names.
    pub(super) fn name(&self) -> Result<&[u8], Refusal> {
        self.context().query.required("name")
    }

    /// The folder that the query names. It is empty for the top.
    pub(super) fn folder(&self) -> Result<&[u8], Refusal> {
        let folder = self.context().query.bytes("folder").unwrap_or_default();
        if folder.is_empty() || folder.last() == self.collection.separator.as_ref() {
            return Ok(folder);
        }
        Err(Refusal::invalid(words::invalid_folder(self.language(), html::visible(folder))))
    }

    /// The caller, who may see names.
    pub(super) fn caller(&self) -> Result<Caller, Refusal> {
        self.context().caller(self.protocol.base().name)
    }

    /// The caller, who may see values.
    pub(super) fn value_caller(&self) -> Result<Caller, Refusal> {
        self.context().value_caller(self.protocol.base().name)
    }

    /// The caller, who may make changes.
    pub(super) fn changing_caller(&self) -> Result<Caller, Refusal> {
        self.context().changing_caller(self.protocol.base().name)
    }

    pub(super) fn may_read_values(&self) -> bool {
        self.context().may_read_values(self.protocol.base().name)
    }

    pub(super) fn may_change(&self) -> bool {
        self.context().may_change(Some(self.protocol.base().name))
    }

    /// A link to a page of this collection.
    pub(super) fn link(&self, page: &'static str) -> Link {
        self.protocol.link(page).with("collection", self.collection.name)
    }

    pub(super) fn item_link(&self, page: &'static str, name: &[u8]) -> Link {
        self.link(page).with("name", name)
    }

    pub(super) fn folder_link(&self, page: &'static str, folder: &[u8]) -> Link {
        self.link(page).with_some("folder", Some(folder).filter(|folder| !folder.is_empty()))
    }

    /// The folder that holds this item or folder.
    pub(super) fn parent<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        let inner = &name[..name.len().saturating_sub(1)];
        let separator = inner.iter().rposition(|byte| Some(*byte) == self.collection.separator);
        &name[..separator.map_or(0, |at| at + 1)]
    }

    /// The folder that holds the children of an item, unless it is too long for a link.
    pub(super) fn folder_of_children(&self, name: &[u8]) -> Option<Vec<u8>> {
        if name.len() >= NAME_BYTES_MAX {
            return None;
        }
        let separator = self.collection.separator?;
        Some([name.strip_suffix(&[separator]).unwrap_or(name), &[separator]].concat())
    }

    /// A link that looks like a button.
    pub(super) fn button(&self, id: &str, link: &Link, title: Text) -> Markup {
        html! { a.button id=(id) href=(link) { (self.say(title)) } }
    }

    /// A page about an item or a folder, below the links to the folders above it.
    pub(super) fn page(&self, name: &[u8], body: &Markup) -> Page {
        // The chosen top folder stays, if the other list has the same kind.
        let top = name.split_inclusive(|byte| Some(*byte) == self.collection.separator).next();
        let top = top.filter(|top| top.len() <= NAME_BYTES_MAX && top.last() == self.collection.separator.as_ref());
        let lists = self.protocol.open_lists(&*self.browser).into_iter().map(|other| {
            let is_same_kind = other.top_folders.is_some() && other.top_folders == self.collection.top_folders;
            let top = if is_same_kind { top } else { None };
            let link = self.protocol.link("data").with("collection", other.name).with_some("folder", top);
            (link, self.say(other.title).to_owned(), other.name == self.collection.name)
        });

        let subject = match self.split_top(name) {
            Some((top, rest)) => html::visible([top.as_bytes(), b" ", rest].concat().trim_ascii_end()),
            None if name.is_empty() => self.say(self.collection.title).to_owned(),
            None => html::visible(name),
        };

        let done = self.context().query.text("done");
        let done = Done::ALL.map(Done::texts).into_iter().find(|(name, _)| Some(*name) == done);
        let body = html! {
            @if let Some((_, sentence)) = done {
                (html::notice(Tone::Well, html! { div.row { span id="done" role="status" { (self.say(sentence)) } (undo::button(self)) } }))
            }
            @if !name.is_empty() { (self.path(self.parent(name))) }
            (body)
        };

        let title = format!("{subject} · {}", self.protocol.component.title);
        self.protocol.page(lists, title, &body)
    }

    fn path(&self, mut folder: &[u8]) -> Markup {
        let mut parts = Vec::new();
        while !folder.is_empty() && parts.len() < PATH_PARTS_MAX {
            let parent = self.parent(folder);
            let part = html::name(&folder[parent.len()..]);
            let top = self
                .split_top(folder)
                .filter(|(top, _)| parent.is_empty() && top.as_bytes() != &folder[..folder.len() - 1]);
            let part =
                html! { @if let Some((top, _)) = top { (html::text(top)) " " span.note { (part) } } @else { (part) } };
            parts.push((self.folder_link("data", folder), part));
            folder = parent;
        }
        html! {
            nav.path id="path" aria-label=(self.say(words::FOLDERS)) {
                a href=(self.link("data")) { (self.say(self.collection.title)) }
                @if !folder.is_empty() { span { "…" } }
                @for (link, part) in parts.into_iter().rev() { a href=(link) { (part) } }
            }
        }
    }

    /// Calls the browser on a blocking thread of its protocol.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&dyn Browser, &'static str) -> BrowseResult<T> + Send + 'static,
    ) -> BrowseResult<T> {
        let browser = Arc::clone(&self.browser);
        let collection = self.collection.name;
        let answer = self.context().admin().call(self.protocol.name(), move |_| call(&*browser, collection)).await;
        answer.map_err(|reason| BrowseError::new(BrowseErrorKind::Unavailable, reason))?
    }

    /// One item, or `None` if it does not exist.
    pub(super) async fn find(&self, caller: &Caller, name: &[u8]) -> BrowseResult<Option<Entry>> {
        let caller = caller.clone();
        let name = name.to_vec();
        match self.call(move |browser, collection| browser.read(&caller, collection, &name)).await {
            Err(error) if error.kind == BrowseErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    /// The type and the notices of an item that does not exist yet.
    pub(super) async fn new_item(&self, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
        let caller = caller.clone();
        let name = name.to_vec();
        self.call(move |browser, collection| browser.new_item(&caller, collection, &name)).await
    }

    /// Whether a page offers to create items in a folder.
    pub(super) async fn may_create_in(&self, caller: &Caller, folder: &[u8]) -> bool {
        let caller = caller.clone();
        let folder = folder.to_vec();
        let offers = self.call(move |browser, collection| browser.folder(&caller, collection, &folder));
        self.may_change() && offers.await.is_ok_and(|offers| !offers.is_read_only)
    }

    /// Refuses a value that the protocol would not save.
    pub(super) async fn check_put(&self, caller: &Caller, name: &[u8], value: &[u8]) -> BrowseResult<()> {
        let caller = caller.clone();
        let name = name.to_vec();
        let value = value.to_vec();
        self.call(move |browser, collection| browser.check_put(&caller, collection, &name, &value)).await
    }

    /// One item, which must exist.
    pub(super) async fn read(&self, caller: &Caller, name: &[u8]) -> Result<Entry, Refusal> {
        let found = self.find(caller, name).await.map_err(|error| self.refusal(&error))?;
        found.ok_or_else(|| Refusal::not_found(words::no_such_item(self.language(), html::visible(name))))
    }

    /// Waits for the turn of a search, a count or a comparison. Drop the result when that work ends.
    pub(super) async fn turn(&self) -> BrowseResult<OwnedSemaphorePermit> {
        let console = &self.context().console;
        match tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&console.scans).acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => {
                let sentence = words::too_many_scans(self.language(), console.settings.scans);
                Err(BrowseError::new(BrowseErrorKind::Unavailable, sentence))
            }
        }
    }

    /// Calls the browser when it is the turn of a scan.
    pub(super) async fn scan<T: Send + 'static>(
        &self,
        call: impl FnOnce(&dyn Browser) -> BrowseResult<T> + Send + 'static,
    ) -> BrowseResult<T> {
        let turn = self.turn().await?;
        let scanned = self.call(move |browser, _| {
            let _turn = turn;
            call(browser)
        });
        scanned.await
    }

    /// Runs a change on the runtime of the protocol.
    pub(super) async fn run<T, F>(&self, change: impl FnOnce(Arc<dyn Browser>, &'static str) -> F) -> BrowseResult<T>
    where
        T: Send + 'static,
        F: Future<Output = BrowseResult<T>> + Send + 'static,
    {
        let change = change(Arc::clone(&self.browser), self.collection.name);
        self.context().admin().run(self.protocol.name(), change).await.unwrap_or_else(|reason| {
            let has_started = matches!(reason, Unavailable::Stopped | Unavailable::Panicked);
            let kind = if has_started { BrowseErrorKind::OutcomeUnknown } else { BrowseErrorKind::Unavailable };
            Err(BrowseError::new(kind, reason))
        })
    }

    /// Makes a change and writes its log line.
    pub(super) async fn change(
        &self,
        caller: Caller,
        action: &'static str,
        subject: &[u8],
        change: Change,
    ) -> BrowseResult<()> {
        let outcome =
            self.run(|browser, collection| async move { browser.change(&caller, collection, change).await }).await;
        self.logged(action, subject, outcome)
    }

    /// Writes the log line of a change, and returns its outcome.
    pub(super) fn logged(&self, action: &str, subject: &[u8], outcome: BrowseResult<()>) -> BrowseResult<()> {
        let protocol = self.protocol.name();
        let subject = [self.collection.name.as_bytes(), b" ", subject].concat();
        match &outcome {
            Ok(()) => self.context().log_change(action, Some(protocol), &subject, Ok(())),
            Err(error) => self.context().log_failure(action, protocol, &subject, error),
        }
        outcome
    }

    /// Whether a login to the protocol could end this error.
    pub(super) fn needs_login(&self, error: &BrowseError) -> bool {
        error.kind == BrowseErrorKind::LoginNeeded
            || (error.kind == BrowseErrorKind::NotAllowed && self.browser.has_login())
    }

    /// The meaning of the error in the user's language, and then the protocol's own sentence.
    pub(super) fn sentence(&self, error: &BrowseError) -> String {
        let protocol = self.protocol.base().name;
        if error.kind == BrowseErrorKind::LoginNeeded && self.context().has_login_to(protocol) {
            return crate::words::login::ended(self.language(), protocol);
        }
        words::refused(self.language(), self.say(meaning(error.kind).1), &error.message)
    }

    /// The page of an error.
    pub(super) fn refusal(&self, error: &BrowseError) -> Refusal {
        if self.needs_login(error) {
            let protocol = Some(self.protocol.base().name.to_owned());
            if error.kind == BrowseErrorKind::NotAllowed {
                return Refusal::NoPermission { protocol, detail: error.message.clone() };
            }
            return Refusal::LoginNeeded { protocol, detail: error.message.clone() };
        }
        Refusal::new(meaning(error.kind).0, self.sentence(error))
    }
}

pub(super) fn meaning(kind: BrowseErrorKind) -> (StatusCode, Text) {
    match kind {
        BrowseErrorKind::LoginNeeded => (StatusCode::FORBIDDEN, words::LOGIN_NEEDED),
        BrowseErrorKind::NotAllowed => (StatusCode::FORBIDDEN, words::NOT_ALLOWED),
        BrowseErrorKind::NotFound => (StatusCode::NOT_FOUND, words::NOT_FOUND),
        BrowseErrorKind::Conflict => (StatusCode::CONFLICT, words::CONFLICT),
        BrowseErrorKind::Compacted => (StatusCode::GONE, words::COMPACTED),
        BrowseErrorKind::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, words::TOO_LARGE),
        BrowseErrorKind::Invalid => (StatusCode::BAD_REQUEST, words::INVALID),
        BrowseErrorKind::NoLeader => (StatusCode::SERVICE_UNAVAILABLE, words::NO_LEADER),
        BrowseErrorKind::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, words::UNAVAILABLE),
        BrowseErrorKind::OutcomeUnknown => (StatusCode::GATEWAY_TIMEOUT, words::OUTCOME_UNKNOWN),
    }
}
