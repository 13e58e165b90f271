//! Tasks of configurations and namespaces in the console: their offers, and the way to their steps.
//!
//! Each task makes its plan from one state. The preview shows that plan. The run makes it again from the newest state, and
//! refuses if its token differs from the confirmed one.

mod compare;
mod copy;
mod details;
mod gray;
mod namespace;
mod selection;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Folder, Input, InputKind, Link, Offer, Preview, Sentence, Task,
    TaskRequest, TaskResult,
};
use md5::{Digest as _, Md5};
use prost::Message;
use state::State;

pub(super) use self::gray::notices as variant_notices;
pub(super) use self::namespace::offers as namespace_offers;
use super::{CONFIGURATIONS, NAMESPACES, configs, namespaces};
use crate::auth::{Action, ReadRights, Resource, authorize};
use crate::serve::config::{self, Config, ConfigKey, Details, Variant};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{Checksums, place};
use crate::tables::decode;

pub(super) const OF_CONFIGURATIONS: &[Task] = &[
    details::CREATE,
    copy::IMPORT,
    copy::CLONE,
    selection::EXPORT,
    selection::DELETE,
    compare::COMPARE,
    namespace::CREATE,
    details::EDIT,
    gray::START,
    gray::CHANGE,
    gray::PROMOTE,
    gray::STOP,
];
pub(super) const OF_NAMESPACES: &[Task] = &[namespace::CREATE, namespace::RENAME, namespace::DELETE];

const GROUP: Text = Text::new("Group", "分组");
const DATA_ID: Text = Text::new("Data ID", "Data ID");

/// One step of a task, on one state.
#[derive(Clone, Copy)]
struct Step<'a> {
    shared: &'a Shared,
    caller: &'a Caller,
    state: &'a State,
    request: &'a TaskRequest,
}

/// A [`Config`] that is decoded without a copy of its content.
#[derive(Clone, PartialEq, Message)]
struct Head {
    #[prost(string, tag = "3")]
    md5: String,
    #[prost(message, required, tag = "4")]
    details: Details,
    #[prost(uint64, tag = "8")]
    modified_milliseconds: u64,
}

/// The tasks and the notices of a folder. The offers write no refusal into the audit log: each step checks the rights again.
pub(super) fn folder(state: &State, caller: &Caller, collection: &str, folder: &[u8]) -> Folder {
    let user = caller.user.as_deref();
    let is_administrator = namespace::may_change(caller);
    let reading = ReadRights::of(state, user);
    let writing = ReadRights::for_writing(state, user);
    let names = |offers: &[(&Task, bool)]| offers.iter().filter(|offer| offer.1).map(|offer| offer.0.name).collect();

    let writes_anywhere = writing.pattern_count() > 0;
    let parts = if collection == NAMESPACES { None } else { split_folder(folder) };
    let Some((typed, _)) = parts else {
        let may_create = writes_anywhere && collection == CONFIGURATIONS;
        let tasks = names(&[(&details::CREATE, may_create), (&namespace::CREATE, is_administrator)]);
        return Folder { tasks, is_read_only: !may_create, notices: Vec::new() };
    };

    let id = namespaces::resolve(state, typed);
    let reads = reading.reaches(&id);
    let writes = writing.reaches(&id);
    let exists = namespaces::exists(state, &id);

    let tasks = names(&[
        (&details::CREATE, writes),
        (&copy::IMPORT, writes && exists),
        (&copy::CLONE, reads && writes_anywhere),
        (&selection::EXPORT, reads),
        (&selection::DELETE, writes),
        (&compare::COMPARE, reads),
        (&namespace::CREATE, is_administrator && !exists),
    ]);
    Folder { tasks, is_read_only: !writes, notices: namespaces::notices(state, typed) }
}

/// The tasks of a configuration that the caller may write. `config` is its variant, if that exists.
pub(super) fn offers(variant: &Variant, config: Option<&Config>, checksums: &Checksums) -> Vec<Offer> {
    let has_beta = checksums.named(&Variant::Beta.name()).is_some() && !matches!(variant, Variant::Tag(_));
    let is_formal = *variant == Variant::Formal && config.is_some();
    let is_plain = !config.is_some_and(configs::is_encrypted);
    let offers = [
        (&details::EDIT, is_formal),
        (&gray::START, is_formal && is_plain && !has_beta),
        (&gray::CHANGE, has_beta && is_plain),
        (&gray::PROMOTE, has_beta),
        (&gray::STOP, has_beta),
    ];
    offers.into_iter().filter(|offer| offer.1).map(|offer| offer.0.into()).collect()
}

pub(super) fn inputs(shared: &Shared, caller: &Caller, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
    let view = caller.member.view();
    let step = Step { shared, caller, state: &view, request };
    match request.task {
        "create" => details::creation_inputs(step),
        "edit_details" => details::inputs(step),
        "clone" => copy::clone_inputs(step),
        "import" => copy::import_inputs(step),
        "export" => step.reachable(Action::Read).map(|_| Vec::new()),
        "delete_selection" => step.reachable(Action::Write).map(|_| Vec::new()),
        "compare" => compare::inputs(step),
        "start_gray" | "change_gray" | "promote_gray" | "stop_gray" => gray::inputs(step),
        "create_namespace" | "rename_namespace" | "delete_namespace" => namespace::inputs(step),
        _ => Err(BrowseError::not_found("task")),
    }
}

pub(super) fn preview(shared: &Shared, caller: &Caller, request: &TaskRequest) -> BrowseResult<Preview> {
    let view = caller.member.view();
    let step = Step { shared, caller, state: &view, request };
    match request.task {
        "create" | "edit_details" => Ok(details::plan(step)?.0),
        "clone" | "import" => Ok(copy::plan(step)?.0),
        "export" => selection::export_preview(step),
        "delete_selection" => Ok(selection::deletion_plan(step)?.0),
        "compare" => compare::report(step),
        "start_gray" | "change_gray" | "promote_gray" | "stop_gray" => Ok(gray::plan(step)?.0),
        "create_namespace" | "rename_namespace" | "delete_namespace" => namespace::preview(step),
        _ => Err(BrowseError::not_found("task")),
    }
}

pub(super) async fn run(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    match request.task {
        "create" | "edit_details" => details::run(shared, caller, request).await,
        "clone" | "import" => copy::run(shared, caller, request).await,
        // Like the port's export, it needs no quorum.
        "export" => aside(shared, caller, config::newest_view(shared).await, request, selection::export).await,
        "delete_selection" => selection::delete(shared, caller, request).await,
        "start_gray" | "change_gray" | "promote_gray" | "stop_gray" => gray::run(shared, caller, request).await,
        "create_namespace" | "rename_namespace" | "delete_namespace" => namespace::run(shared, caller, request).await,
        _ => Err(BrowseError::not_found("task")),
    }
}

/// Does a step on a blocking thread, so that beats and pushes go on.
async fn aside<T: Send + 'static>(
    shared: &Shared,
    caller: &Caller,
    view: std::sync::Arc<node::View>,
    request: TaskRequest,
    work: impl FnOnce(Step<'_>) -> BrowseResult<T> + Send + 'static,
) -> BrowseResult<T> {
    let owner = shared.this.upgrade().expect("the caller holds a reference");
    let caller = caller.clone();
    shared.passes.run(move || work(Step { shared: &owner, caller: &caller, state: &view, request: &request })).await?
}

/// The plan on the newest state, if the user has confirmed just that one.
async fn confirmed<T: Send + 'static>(
    shared: &Shared,
    caller: &Caller,
    request: TaskRequest,
    plan: fn(Step<'_>) -> BrowseResult<(Preview, T)>,
) -> BrowseResult<T> {
    let view = frontend::view::browser::newest_state(&caller.member).await?;
    let checked = move |step: Step<'_>| {
        let (preview, plan) = plan(step)?;
        step.request.check_token(&preview.token)?;
        preview.refusal.map_or(Ok(plan), |refusal| Err(conflict(&refusal.english)))
    };
    aside(shared, caller, view, request, checked).await
}

/// The namespace as it is typed, and the group or the empty text.
fn split_folder(folder: &[u8]) -> Option<(&str, &str)> {
    let (namespace, rest) = std::str::from_utf8(folder).ok()?.split_once('/')?;
    Some((namespace, rest.strip_suffix('/').unwrap_or(rest)))
}

impl<'a> Step<'a> {
    /// The ID of the folder's namespace, and its group or the empty text.
    fn folder(self) -> BrowseResult<(String, &'a str)> {
        let (typed, group) = split_folder(&self.request.folder).ok_or_else(|| invalid("open a namespace first"))?;
        let id = namespaces::resolve(self.state, typed);
        // Each name is valid as a data ID, so this checks the other two.
        config::check_key(&ConfigKey::new(&id, if group.is_empty() { "-" } else { group }, "-"))?;
        Ok((id, group))
    }

    /// The same, if the caller has this right to anything in the namespace.
    fn reachable(self, action: Action) -> BrowseResult<(String, &'a str)> {
        let (id, group) = self.folder()?;
        if !self.rights(action).reaches(&id) {
            self.authorize_all(action, &id, group)?;
        }
        Ok((id, group))
    }

    fn rights(self, action: Action) -> ReadRights {
        let user = self.caller.user.as_deref();
        if action == Action::Read {
            ReadRights::of(self.state, user)
        } else {
            ReadRights::for_writing(self.state, user)
        }
    }

    /// Checks the right to a whole namespace, or to a whole group if that is not empty.
    fn authorize_all(self, action: Action, namespace: &str, group: &str) -> BrowseResult<()> {
        Ok(authorize(self.shared, self.caller, action, Resource::Config { namespace, group, name: "" })?)
    }

    /// The configuration of an item's task. The caller must read and write it, because the preview shows it.
    fn item(self) -> BrowseResult<ConfigKey> {
        let (key, _) = configs::readable(self.shared, self.caller, self.request.name())?;
        config::admit(self.shared, self.caller, Action::Write, &key)?;
        Ok(key)
    }

    /// A choice among the namespaces in which the caller has this right. None is chosen at first.
    fn namespace_input(self, title: Text, action: Action) -> BrowseResult<Input> {
        let rights = self.rights(action);
        if rights.pattern_count() == 0 {
            self.authorize_all(action, "*", "")?;
        }
        let known = namespaces::titles(self.state).into_iter().filter(|(id, _)| rights.reaches(id));
        let none = (String::new(), Sentence::new("Choose a namespace", "请选择命名空间"));
        let choices = std::iter::once(none).chain(known.map(|(id, title)| (id, Sentence::name(&title))));
        Ok(Input::new("namespace", title, InputKind::Choice(choices.collect())).required().logged())
    }

    /// The ID that [`Step::namespace_input`] has given.
    fn chosen_namespace(self) -> BrowseResult<&'a str> {
        let id = self.request.text("namespace");
        config::check_namespace(id)?;
        if id.is_empty() { Err(invalid("choose a namespace")) } else { Ok(id) }
    }

    /// Adds a variant to a token: its key, and a digest of its content, details and time. Its row has no revision.
    /// The random number keeps a caller that may only write from testing guesses of the content against the token's hash.
    fn note(self, token: &mut Vec<u8>, key: &ConfigKey, variant: &Variant) {
        let (table, row_key) = place(&key.encode(), &variant.name());
        let head = self.state.get(table, &row_key).map(|row| decode::<Head>(row).encode_to_vec()).unwrap_or_default();
        token.extend_from_slice(&row_key);
        token.extend_from_slice(&Md5::new_with_prefix(self.shared.run.to_be_bytes()).chain_update(head).finalize());
    }
}

fn resource(key: &ConfigKey) -> Resource<'_> {
    Resource::Config { namespace: &key.namespace, group: &key.group, name: &key.data_id }
}

/// The name of a configuration within its namespace.
fn short_name(key: &ConfigKey) -> String {
    format!("{}/{}", key.group, key.data_id)
}

/// A result that leads to a configuration.
fn leading_to(key: &ConfigKey) -> TaskResult {
    TaskResult {
        next: Some(Link { collection: CONFIGURATIONS, name: configs::name_of(key).into() }),
        ..TaskResult::default()
    }
}

fn invalid(message: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Invalid, message)
}

fn conflict(message: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Conflict, message)
}
