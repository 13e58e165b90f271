//! Tasks of a protocol: the form, the preview and the run. The server keeps nothing between the steps.
//!
//! A run has the names, the inputs and the protocol's token that the user saw in the preview: its form carries their hash.
//! Only a task with a password runs without a preview, because no page may carry that.

mod inputs;
mod pages;

use std::fmt::Display;

use axum::http::{Method, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use frontend::security::audit::{Kind, Outcome};
use frontend::view::browser::accounts::{CURRENT_PASSWORD, wrong_password};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, Caller, Input, InputKind, Offer, Preview, SELECTION_MAX, Scope, Task, TaskKind,
    TaskRequest, TaskResult,
};
use maud::{Markup, html};
use ring::digest;

pub(super) use self::pages::compare;
use super::item;
use super::place::{Done, NAME_BYTES_MAX, Place};
use super::syntax::ANYWAY_FIELD;
use super::undo::Deletion;
use crate::html;
use crate::login::{give_back_attempt, take_attempt};
use crate::query::{Link, Query};
use crate::words::{login, tasks as words};
use crate::{Answer, Context, Refusal};

/// The field of each selected row.
pub(super) const PICK: &str = "pick";
/// The field that marks a form with inputs.
const FILLED: &str = "filled";
/// The field with the hash of a preview.
const PREVIEWED: &str = "previewed";
/// The parameter with the hash of the values that a form has started with. A draft keeps it, as a part of the form's action.
const OPENED: &str = "opened";
/// The changed items in one line of the audit log, which cuts a line after 32 subjects.
const SUBJECTS_MAX: usize = 30;

fn changes(task: &Task) -> bool {
    matches!(task.kind, TaskKind::Change | TaskKind::Danger)
}

/// The task of this name, if the console lets the user run it.
pub(super) fn allowed(place: &Place, name: &str) -> Option<&'static Task> {
    let task = place.collection.tasks.iter().find(|task| task.name == name)?;
    (if changes(task) { place.may_change() } else { place.may_read_values() }).then_some(task)
}

/// The button that opens a task. `target` names its folder or its item.
pub(super) fn button(place: &Place, task: &Task, target: Link) -> Markup {
    html! { a.button data-task=(task.name) href=(target.with("task", task.name)) { (place.say(task.title)) } }
}

/// The buttons for the tasks of an item.
pub(super) fn buttons(place: &Place, name: &[u8], offers: &[Offer]) -> Markup {
    html! {
        @for offer in offers {
            @if let Some(task) = allowed(place, offer.task) {
                @let argument = Some(&offer.argument).filter(|argument| !argument.is_empty());
                (button(place, task, place.item_link("task", name).with_some("argument", argument)))
            }
        }
    }
}

/// The form of a task, or its preview. It changes nothing.
pub(super) async fn show(context: Context) -> Answer {
    let place = Place::of(context)?;
    let mut step = Step::of(&place).await?;
    // A link cannot fill in a change.
    let may_be_filled = place.context().method == Method::POST || step.task.kind == TaskKind::Report;
    let is_filled = may_be_filled && fields(&place).bytes(FILLED).is_some();
    if step.has_password() || !(is_filled || step.inputs.is_empty()) {
        return step.form_page(&html! {});
    }
    match step.preview().await {
        Ok(preview) => step.preview_page(&preview, false).await,
        Err(answer) => *answer,
    }
}

/// Runs a task that changes data.
pub(super) async fn confirmed(context: Context) -> Answer {
    run(context, true).await
}

/// Runs a task that only makes a file.
pub(super) async fn download(context: Context) -> Answer {
    run(context, false).await
}

async fn run(context: Context, may_change: bool) -> Answer {
    let place = Place::of(context)?;
    let mut step = Step::of(&place).await?;
    if step.task.kind != TaskKind::Download && !(may_change && changes(step.task)) {
        return Err(Refusal::not_found(place.say(words::NO_SUCH_TASK)));
    }

    let preview = match step.preview().await {
        Ok(preview) => preview,
        Err(answer) => return *answer,
    };
    let is_previewed = step.has_password() || fields(&place).text(PREVIEWED) == Some(&step.hash(&preview));
    if preview.refusal.is_some() || !is_previewed {
        return step.preview_page(&preview, true).await;
    }

    if fields(&place).bytes(ANYWAY_FIELD).is_none_or(<[u8]>::is_empty) {
        match step.syntax_warnings().await {
            Ok(warnings) if warnings.is_empty() => {}
            Ok(_) => return step.preview_page(&preview, false).await,
            Err(error) => return step.failed(&error),
        }
    }

    let is_guess = step.inputs.iter().any(|input| input.name == CURRENT_PASSWORD);
    if is_guess {
        take_attempt(place.context()).await?;
    }

    let caller = step.caller.clone();
    let request = TaskRequest { token: preview.token, ..step.request.clone() };
    let deletion = Deletion::begin(&place).await;
    let result = place.run(|browser, collection| async move { browser.run(&caller, collection, request).await }).await;

    if result.as_ref().err() == Some(&wrong_password()) {
        let audit = place.context().audit(Kind::Refusal).operation(step.task.name);
        audit.subject(place.protocol.name()).subject(step.subject()).end(Outcome::Denied);
        return step.failed(&wrong_password());
    }
    if is_guess {
        give_back_attempt(place.context());
    }

    step.log(result.as_ref());
    match result {
        Ok(result) => step.finish(result, deletion).await,
        Err(error) => step.failed(&error),
    }
}

fn hash_of<'a>(parts: impl Iterator<Item = &'a [u8]>) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    for part in parts {
        hash.update(&part.len().to_be_bytes());
        hash.update(part);
    }
    URL_SAFE_NO_PAD.encode(hash.finish())
}

/// The fields that hold the selection and the inputs.
fn fields(place: &Place) -> &Query {
    let context = place.context();
    if context.method == Method::POST { &context.form } else { &context.query }
}

/// The items of a request.
fn names(place: &Place, scope: Scope, folder: &[u8]) -> Result<Vec<Vec<u8>>, Refusal> {
    let picked = fields(place).iter().filter(|(field, _)| *field == PICK).map(|(_, name)| name.to_vec());
    let mut names: Vec<Vec<u8>> = match scope {
        Scope::Folder => return Ok(Vec::new()),
        Scope::Item => return Ok(vec![place.name()?.to_vec()]),
        Scope::Selection | Scope::SelectionOrFolder => picked.collect(),
    };
    if names.len() > SELECTION_MAX {
        return Err(Refusal::invalid(words::too_many_selected(place.language(), SELECTION_MAX)));
    }
    if names.is_empty() && scope == Scope::Selection {
        return Err(Refusal::invalid(place.say(words::NOTHING_SELECTED)));
    }
    if names.iter().any(|name| !name.starts_with(folder) || name.len() > NAME_BYTES_MAX) {
        return Err(Refusal::invalid(place.say(words::OUTSIDE_FOLDER)));
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// One request for a task that the console and the protocol let the user open.
struct Step<'a> {
    place: &'a Place,
    task: &'static Task,
    caller: Caller,
    inputs: Vec<Input>,
    /// It has the user's inputs after [`Step::preview`].
    request: TaskRequest,
}

impl<'a> Step<'a> {
    async fn of(place: &'a Place) -> Result<Step<'a>, Refusal> {
        let query = &place.context().query;
        let task = place.collection.tasks.iter().find(|task| query.text("task") == Some(task.name));
        let task = task.ok_or_else(|| Refusal::not_found(place.say(words::NO_SUCH_TASK)))?;
        let caller = if changes(task) { place.changing_caller()? } else { place.value_caller()? };
        let folder = if task.scope == Scope::Item { &[] } else { place.folder()? };
        let request = TaskRequest {
            task: task.name,
            folder: folder.to_vec(),
            names: names(place, task.scope, folder)?,
            argument: query.bytes("argument").unwrap_or_default().to_vec(),
            ..TaskRequest::default()
        };
        let asker = caller.clone();
        let asked = request.clone();
        let inputs = place.call(move |browser, collection| browser.inputs(&asker, collection, &asked)).await;
        let step = Step { place, task, caller, inputs: inputs.map_err(|error| place.refusal(&error))?, request };
        if step.has_password() && !place.context().client.is_confidential {
            return Err(Refusal::new(StatusCode::FORBIDDEN, place.say(login::NOT_ENCRYPTED)));
        }
        Ok(step)
    }

    fn has_password(&self) -> bool {
        self.inputs.iter().any(|input| input.kind == InputKind::Password)
    }

    /// The item, or the folder.
    fn subject(&self) -> &[u8] {
        if self.task.scope == Scope::Item { self.request.name() } else { &self.request.folder }
    }

    /// The page of that item or folder, or a step of this task.
    fn link(&self, page: &'static str) -> Link {
        let place = self.place;
        let subject = self.subject();
        if self.task.scope == Scope::Item { place.item_link(page, subject) } else { place.folder_link(page, subject) }
    }

    fn origin(&self) -> Link {
        self.link(if self.task.scope == Scope::Item { "item" } else { "data" })
    }

    fn step_link(&self, page: &'static str) -> Link {
        let argument = Some(&self.request.argument).filter(|argument| !argument.is_empty());
        self.link(page).with("task", self.task.name).with_some("argument", argument)
    }

    /// Reads and checks the inputs, and asks the protocol. The error is the page with the reason.
    async fn preview(&mut self) -> Result<Preview, Box<Answer>> {
        let place = self.place;
        self.request.inputs =
            self.inputs.iter().map(|input| (input.name, inputs::read(input, fields(place)))).collect();
        let objection = |input| inputs::objection(place, input, self.request.bytes(input.name));
        if let Some(sentence) = self.inputs.iter().find_map(objection) {
            return Err(Box::new(self.form_page(&pages::refusal(&html::text(sentence)))));
        }
        let caller = self.caller.clone();
        let request = self.request.clone();
        let turn = place.turn().await.map_err(|error| Box::new(self.failed(&error)))?;
        let preview = place.call(move |browser, collection| {
            let _turn = turn;
            browser.preview(&caller, collection, &request)
        });
        preview.await.map_err(|error| Box::new(self.failed(&error)))
    }

    fn hash(&self, preview: &Preview) -> String {
        let TaskRequest { task, folder, names, argument, inputs, .. } = &self.request;
        let own = [task.as_bytes(), &folder[..], &argument[..], &preview.token[..]];
        hash_of(own.into_iter().chain(inputs.iter().map(|(_, bytes)| bytes).chain(names).map(Vec::as_slice)))
    }

    /// The hash of the values that the form would start with now. `None` unless it edits an item.
    fn present_values(&self) -> Option<String> {
        let edits = self.task.scope == Scope::Item && !self.has_password();
        edits.then(|| hash_of(self.inputs.iter().map(|input| input.initial.as_bytes())))
    }

    /// That hash at the time when the user opened the form which has sent this request.
    fn opened_values(&self) -> Option<String> {
        let context = self.place.context();
        if context.method == Method::POST { context.query.text(OPENED).map(str::to_owned) } else { None }
    }

    /// The form keeps the user's inputs, unless the user lacks the right.
    fn failed(&self, error: &BrowseError) -> Answer {
        if self.inputs.is_empty() || matches!(error.kind, BrowseErrorKind::LoginNeeded | BrowseErrorKind::NotAllowed) {
            return Err(self.place.refusal(error));
        }
        self.form_page(&pages::refusal(&html::text(self.place.sentence(error))))
    }

    fn log(&self, result: Result<&TaskResult, &BrowseError>) {
        let place = self.place;
        let request = &self.request;
        let context = place.context();
        let protocol = place.protocol.name();
        let collection = place.collection.name.as_bytes();
        let mut parts = [collection, self.subject(), &request.argument[..]].map(<[u8]>::to_vec).to_vec();
        parts.extend(inputs::logged(&self.inputs, request));
        parts.retain(|part| !part.is_empty());
        let failure = result.map_or_else(Some, |result| result.failure.as_ref());
        let outcome = failure.map_or(Ok(()), |error| Err(error as &dyn Display));
        let failed = match failure {
            Some(error) if error.kind == BrowseErrorKind::OutcomeUnknown => Outcome::Unknown,
            _ if result.is_ok_and(|result| !result.changed.is_empty()) => Outcome::Partial,
            _ => Outcome::Failed,
        };
        context.log(request.task, Some(protocol), &parts.join(&b' '), outcome, failed);

        // A download changes nothing, so its lines name the selection.
        let is_exported = !changes(self.task) && self.task.scope != Scope::Item;
        let items = result.map_or(&[][..], |result| if is_exported { &request.names } else { &result.changed });
        for names in items.chunks(SUBJECTS_MAX) {
            let subjects = names.iter().map(|name| [collection, b" ", name].concat());
            let audit = context.audit(Kind::Admin).operation(request.task).subject(protocol).subjects(subjects);
            audit.end(if failure.is_none() { Outcome::Ok } else { Outcome::Unknown });
        }
    }

    async fn finish(&self, mut result: TaskResult, deletion: Deletion) -> Answer {
        let place = self.place;
        if let Some((name, bytes)) = result.file.take()
            && result.failure.is_none()
        {
            return Ok(item::attachment(name.as_bytes(), bytes));
        }
        let next = match &result.next {
            Some(next) => place.item_link("item", &next.name).with("collection", next.collection),
            // A task may remove its item.
            None if self.task.scope == Scope::Item
                && matches!(place.find(&self.caller, self.subject()).await, Ok(None)) =>
            {
                place.folder_link("data", place.parent(self.subject()))
            }
            None => self.origin(),
        };
        if result.notices.is_empty() && result.tables.is_empty() && result.failure.is_none() {
            // A dangerous task for selected rows deletes them.
            if self.task.kind == TaskKind::Danger && self.task.scope == Scope::Selection {
                return Ok(Done::Acted.redirect(deletion.offer(
                    place,
                    next,
                    self.origin(),
                    result.changed.len() as u64,
                )));
            }
            return Ok(Done::Acted.redirect(next));
        }
        self.result_page(&result, &next)
    }
}
