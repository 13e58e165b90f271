//! Protocol for the tests: a store in memory with a browser.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use frontend::view::browser::{
    Action, BrowseError, BrowseErrorKind, BrowseResult, Caller, Change, Collection, Entry, Folder, Grid, History,
    HistoryQuery, Input, Listing, Login, Preview, Query, Row, RowKind, Scan, Step, Table, TaskRequest, TaskResult,
    Version,
};
use frontend::view::{Browser, Client, Page, ResourceKind, Summary, Text};
use frontend::{BoxFuture, Description, FrontEnd, ImportRules, MetricsPage, ProtocolView, UnknownSubject};

use super::tasks;

/// Text that breaks a page if it is not escaped.
pub(super) const MARKUP: &str = "<x-evil a=\"'&amp;\"></textarea></title></c-live>\u{202e}";

const KEYS: &[Collection] = &[Collection {
    separator: Some(b'/'),
    has_values: true,
    has_history: true,
    lists_deleted: true,
    create_hint: Some(Text::new("Any key", "任意键")),
    can_delete_folders: true,
    ..Collection::new("keys", Text::new("Keys", "键"))
}];

/// The description of a protocol that is never started.
pub(super) fn named(name: &'static str) -> &'static FrontEnd {
    Box::leak(Box::new(FrontEnd {
        description: Description {
            name,
            title: name,
            settings: || unreachable!("the console reads no settings of a protocol"),
            labels: frontend::view::Labels::default(),
            subjects: &[],
            explain: |_, _| Err(UnknownSubject::Invalid),
            commands: Vec::new,
        },
        ports: &[],
        access: frontend::security::access::AccessRules { exposure: |_, _| Vec::new(), setup: &[] },
        protocol: |_| unreachable!("the console starts no protocol"),
        shared: None,
        open: |_| unreachable!("the console starts no protocol"),
        example: |_| String::new(),
        facts: |_| Vec::new(),
        sample_client: || unreachable!("the console is no client of a protocol"),
        page_index: &[],
        load_rules: &frontend::migration::live::load::PlainRules,
        import: ImportRules::NONE,
    }))
}

/// A view with this browser.
pub(super) struct View(pub(super) Arc<Store>);

impl ProtocolView for View {
    fn summary(&self) -> Summary {
        Summary::default()
    }

    fn metrics(&self, _: &mut MetricsPage) {}

    fn clients(&self, _: &mut Page<Client>) {}

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(self.0.clone())
    }
}

/// The values of one key, the oldest first. `None` is a deletion. The number of a version is its position, from 1.
type Versions = Vec<Option<Vec<u8>>>;

#[derive(Default)]
pub(super) struct Store {
    keys: Mutex<BTreeMap<Vec<u8>, Versions>>,
    /// The answer to each change, if there is one.
    pub(super) refusal: Mutex<Option<BrowseErrorKind>>,
    /// Any user can log in. Keys then have subjects: that of `a/leased` is hidden, and `a/secret` cannot be read.
    pub(super) has_login: AtomicBool,
    /// It has the collections of [`tasks`].
    pub(super) has_tasks: AtomicBool,
    /// The grid of each key.
    pub(super) grid: Mutex<Option<Grid>>,
}

impl Store {
    pub(super) fn write(&self, name: &[u8], value: Option<&[u8]>) {
        self.keys.lock().unwrap().entry(name.to_vec()).or_default().push(value.map(<[u8]>::to_vec));
    }

    pub(super) fn value(&self, name: &[u8]) -> Option<Vec<u8>> {
        self.versions(name).pop()?
    }

    pub(super) fn versions(&self, name: &[u8]) -> Versions {
        self.keys.lock().unwrap().get(name).cloned().unwrap_or_default()
    }

    fn version(&self, name: &[u8]) -> Option<String> {
        self.value(name).map(|_| self.versions(name).len().to_string())
    }

    fn below(&self, folder: &[u8]) -> Vec<Vec<u8>> {
        let names: Vec<Vec<u8>> = self.keys.lock().unwrap().keys().cloned().collect();
        names.into_iter().filter(|name| name.starts_with(folder) && self.value(name).is_some()).collect()
    }

    fn apply(&self, change: Change) -> BrowseResult<()> {
        if let Some(kind) = *self.refusal.lock().unwrap() {
            return Err(BrowseError::new(kind, MARKUP));
        }
        match change {
            Change::Put { name, value, expected } if self.version(&name) == expected => self.write(&name, Some(&value)),
            Change::Delete { name, expected } if self.version(&name).as_ref() == Some(&expected) => {
                self.write(&name, None);
            }
            Change::DeleteFolder { folder, count } if self.below(&folder).len() as u64 == count => {
                for name in self.below(&folder) {
                    self.write(&name, None);
                }
            }
            Change::Act { name, argument, inputs, .. } => {
                self.write(&name, Some(&[&argument, inputs[0].1.as_bytes()].concat()));
            }
            _ => return Err(BrowseError::new(BrowseErrorKind::Conflict, "the version differs")),
        }
        Ok(())
    }
}

impl Browser for Store {
    fn collections(&self) -> &'static [Collection] {
        if self.has_tasks.load(Ordering::Relaxed) { tasks::COLLECTIONS } else { KEYS }
    }

    fn may_open(&self, _: &Caller, collection: &str) -> bool {
        collection != "hidden"
    }

    fn display_name(&self, _: &Caller, _: &str, folder: &[u8]) -> Option<String> {
        (folder == b"a/").then(|| format!("Production {MARKUP}"))
    }

    fn folder(&self, _: &Caller, _: &str, _: &[u8]) -> BrowseResult<Folder> {
        Ok(Folder { tasks: tasks::COLLECTIONS[1].tasks.iter().map(|task| task.name).collect(), ..Folder::default() })
    }

    fn inputs(&self, _: &Caller, _: &str, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        Ok(tasks::inputs(request))
    }

    fn preview(&self, _: &Caller, _: &str, request: &TaskRequest) -> BrowseResult<Preview> {
        Ok(tasks::preview(self, request))
    }

    fn run<'a>(&'a self, _: &'a Caller, _: &'a str, request: TaskRequest) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(ready(tasks::run(self, &request)))
    }

    fn has_login(&self) -> bool {
        self.has_login.load(Ordering::Relaxed)
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, _: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        if user == "outage" {
            return Box::pin(ready(Err(BrowseError::new(BrowseErrorKind::NoLeader, "no leader"))));
        }
        Box::pin(ready(Ok(Login { user: user.to_owned(), token: Vec::new(), is_verified: true })))
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[]
    }

    fn list(&self, _: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        Ok(self.list_all(collection, query))
    }

    fn list_all(&self, _: &str, query: &Query) -> Listing {
        let keys = self.keys.lock().unwrap();
        let mut scan = Scan::new(query);
        let mut from = scan.start();
        for (name, versions) in keys.iter() {
            let value = versions.last().unwrap();
            if *name < from || (value.is_none() && !query.with_deleted) {
                continue;
            }
            let kind = if value.is_some() { RowKind::Item } else { RowKind::Deleted };
            let display_name = name.ends_with(b"/k").then(|| format!("Key {MARKUP}"));
            let describe =
                |row: Row| Row { display_name, ..row }.kind(kind).field("owner", MARKUP).field("size_bytes", 2048_u64);
            match scan.offer(name, value.as_deref().unwrap_or_default(), Some(b'/'), describe) {
                Step::Next => {}
                Step::Seek(next) => from = next,
                Step::Stop => break,
            }
            // So a search ends after 32 keys.
            scan.charge(if query.search.is_some() { 1 << 20 } else { 0 });
        }
        scan.finish()
    }

    fn read(&self, _: &Caller, _: &str, name: &[u8]) -> BrowseResult<Entry> {
        if name == b"a/secret" {
            return Err(BrowseError::new(BrowseErrorKind::NotAllowed, "permission denied"));
        }
        let version = self.version(name).ok_or_else(|| BrowseError::not_found("key"))?;
        let title = Text::new("Reset", "重置");
        let effect = Text::new("Writes two bytes.", "写入两个字节。");
        let row = Row::new(MARKUP).action(Action {
            argument: b"\xff&".to_vec(),
            inputs: vec![("suffix", "<x-evil>".to_owned())],
            ..Action::new("reset", title, effect)
        });
        let own = Row::new(name).kind(if self.below(&[name, b"/"].concat()).is_empty() {
            RowKind::Item
        } else {
            RowKind::Parent
        });
        let entry = Entry { value: self.value(name), version, can_put: true, can_delete: true, ..Entry::of(own) };
        let entry = Entry { value_type: Some(MARKUP.to_owned()), grid: self.grid.lock().unwrap().clone(), ..entry };
        let entry = Entry {
            subject: self.has_login().then(|| "subject".to_owned()),
            is_subject_hidden: name == b"a/leased",
            ..entry
        };
        Ok(entry.field("owner", MARKUP).table(Table::new("owners", Text::new("Owners", "所有者"), [row])))
    }

    fn history(&self, _: &Caller, _: &str, query: &HistoryQuery) -> BrowseResult<History> {
        let start = query.start.as_ref().and_then(|start| start.parse().ok()).unwrap_or(usize::MAX);
        let mut history = History::default();
        for (at, value) in self.versions(&query.name).into_iter().enumerate().take(start).rev() {
            if !history.offer(query, Version::new((at + 1).to_string(), Some(0), value).field("author", MARKUP)) {
                break;
            }
        }
        Ok(history)
    }

    fn count(&self, _: &Caller, _: &str, folder: &[u8]) -> BrowseResult<u64> {
        Ok(self.below(folder).len() as u64)
    }

    fn change<'a>(&'a self, _: &'a Caller, _: &'a str, change: Change) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(ready(self.apply(change)))
    }
}
