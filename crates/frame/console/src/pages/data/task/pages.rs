//! Pages of a task, and the comparison of two items. A refused form has the status 200, because a proxy may replace the body of an error.

use frontend::view::browser::{BrowseResult, InputKind, Preview, Row, Scope, Table, TaskKind, TaskResult};
use maud::{Markup, html};

use super::{FILLED, OPENED, PICK, PREVIEWED, Step, inputs};
use crate::html::{self, Tone};
use crate::pages::data::place::{NAME_BYTES_MAX, Place};
use crate::pages::data::syntax::{self, Syntax};
use crate::pages::data::{editor, item, value};
use crate::query::Link;
use crate::words::{data, tasks as words};
use crate::{Answer, Context};

/// The differences that a preview shows.
const DIFFERENCES_MAX: usize = 4;

pub(super) fn refusal(sentence: &Markup) -> Markup {
    html::notice(Tone::Failure, html! { p id="refusal" role="alert" { (sentence) } })
}

impl Step<'_> {
    fn page(&self, content: &Markup) -> Answer {
        let place = self.place;
        let subject = self.subject();
        let title = html! { (place.say(self.task.title)) @if !subject.is_empty() { " · " (place.title(subject)) } };
        let argument = &self.request.argument;
        let title = html! { (title) @if !argument.is_empty() { " › " (html::name(argument)) } };
        let body = html! { (html::heading(title, html! {})) (content) };
        place.context().show(place.page(&subject[..subject.len().min(NAME_BYTES_MAX)], &body))
    }

    fn selection(&self) -> &[Vec<u8>] {
        if self.task.scope == Scope::Item { &[] } else { &self.request.names }
    }

    fn picks(&self) -> Markup {
        html! { @for name in self.selection() { (html::hidden(PICK, name)) } }
    }

    fn effect(&self) -> Markup {
        let place = self.place;
        let selection = self.selection();
        html! {
            p id="effect" { (place.say(self.task.effect)) }
            @if !selection.is_empty() {
                details id="selection" {
                    summary { (words::selected(place.language(), selection.len())) }
                    ul { @for name in selection { li { (html::name(&name[self.request.folder.len()..])) } } }
                }
            }
        }
    }

    fn buttons(&self, main: &Markup) -> Markup {
        html! { div.row.buttons { (main) (self.place.button("cancel", &self.origin(), data::CANCEL)) } }
    }

    fn form(&self) -> Markup {
        let place = self.place;
        let is_report = self.task.kind == TaskKind::Report;
        let is_last = self.has_password() || is_report;
        let class = if is_last && self.task.kind == TaskKind::Danger { "danger" } else { "primary" };
        let title = place.say(if is_last { self.task.title } else { words::CONTINUE });

        let sent = |name| self.request.inputs.iter().find(|(other, _)| *other == name).map(|(_, bytes)| &bytes[..]);
        let has_draft = self.inputs.iter().any(|input| matches!(input.kind, InputKind::Value(_)));
        let controls = html! {
            (self.picks()) (html::hidden(FILLED, "1"))
            @if has_draft { (editor::draft_notices(place, self.step_link("task"))) }
            @for input in &self.inputs {
                (inputs::control(place, input, sent(input.name)))
                @if !is_report { (inputs::mark(input, sent(input.name).is_some_and(|sent| sent != input.initial.as_bytes()))) }
            }
            (self.buttons(&html! { button class=(class) id="next-step" type="submit" { (title) } }))
        };

        if is_report && self.selection().is_empty() {
            return html::search_form(&self.step_link("task"), html! { div { (controls) } });
        }

        let action = self.step_link(if self.has_password() { "task-confirmed" } else { "task-step" });
        let action = action.with_some(editor::DRAFT, (has_draft && self.selection().is_empty()).then_some("1"));
        let action = action.with_some(OPENED, self.opened_values().or_else(|| self.present_values()));
        let has_file = self.inputs.iter().any(|input| matches!(input.kind, InputKind::File(_)));
        if has_file {
            html::upload_form(&place.context().viewer(), &action, controls)
        } else {
            html::form(&place.context().viewer(), &action, controls)
        }
    }

    pub(super) fn form_page(&self, reason: &Markup) -> Answer {
        self.page(&html! { (self.effect()) (reason) (self.form()) })
    }

    /// `is_repeated` says that the user has confirmed an earlier preview.
    pub(super) async fn preview_page(&self, preview: &Preview, is_repeated: bool) -> Answer {
        let place = self.place;
        let mut differences = Vec::new();
        for difference in preview.differences.iter().take(DIFFERENCES_MAX) {
            match value::differences(place, &difference.old, &difference.new).await {
                Ok(lines) => differences.push(html! { section { h2 { (place.tell(&difference.title)) } (lines) } }),
                Err(error) => return self.failed(&error),
            }
        }
        let further = preview.differences.len() - differences.len();

        let found = html! {
            div id="preview" {
                (place.notices(&preview.notices))
                (tables(place, &preview.tables))
                @for difference in differences { (difference) }
                @if further > 0 { p.note { (words::more_differences(place.language(), further)) } }
            }
        };

        let reason = preview.refusal.as_ref().map(|sentence| refusal(&place.tell(sentence)));
        if reason.is_some() || self.task.kind == TaskKind::Report {
            let form =
                if self.inputs.is_empty() { place.button("cancel", &self.origin(), words::BACK) } else { self.form() };
            return self.page(&html! { (self.effect()) (reason.unwrap_or_default()) (form) (found) });
        }

        let warnings = match self.syntax_warnings().await {
            Ok(warnings) => warnings,
            Err(error) => return self.failed(&error),
        };

        let summary = self.inputs.iter().filter_map(|input| {
            Some((place.say(input.title), inputs::summary(place, input, self.request.bytes(input.name))?))
        });
        let is_stale = self.opened_values().is_some_and(|opened| Some(opened) != self.present_values());
        self.page(&html! {
            @if is_stale { (html::notice(Tone::Warning, html! { p id="stale" role="alert" { (place.say(words::CHANGED_SINCE_FORM)) } })) }
            @if is_repeated { (html::notice(Tone::Warning, html! { p id="changed" role="alert" { (place.say(words::CHANGED)) } })) }
            (self.effect())
            (html::facts(summary))
            (found)
            (self.confirmation(preview, &warnings))
            @if !self.inputs.is_empty() { details id="edit-again" { summary { (place.say(words::CHANGE_INPUTS)) } (self.form()) } }
        })
    }

    pub(super) async fn syntax_warnings(&self) -> BrowseResult<Vec<Markup>> {
        if !self.inputs.iter().any(|input| matches!(input.kind, InputKind::Value(_))) {
            return Ok(Vec::new());
        }
        // The type of a value can depend on another input.
        let caller = self.caller.clone();
        let request = self.request.clone();
        let mut warnings = Vec::new();
        for input in self.place.call(move |browser, collection| browser.inputs(&caller, collection, &request)).await? {
            // An empty optional input stands for no value.
            if let InputKind::Value(Some(value_type)) = &input.kind
                && !self.request.bytes(input.name).trim_ascii().is_empty()
            {
                warnings.extend(
                    syntax::warning(self.place, Syntax::named(value_type), self.request.bytes(input.name)).await?,
                );
            }
        }
        Ok(warnings)
    }

    fn confirmation(&self, preview: &Preview, warnings: &[Markup]) -> Markup {
        let title = self.place.say(self.task.title);
        let kind = self.task.kind;
        let button = if kind == TaskKind::Danger { html::danger_button(title) } else { html::button(title) };
        let controls = html! {
            (self.picks()) (html::hidden(PREVIEWED, self.hash(preview)))
            @for input in &self.inputs { (inputs::carried(input, self.request.bytes(input.name))) }
            @for warning in warnings { (warning) }
            div id="confirm" { (self.buttons(&button)) }
        };
        let action = self.step_link(if kind == TaskKind::Download { "task-download" } else { "task-confirmed" });
        html::form(&self.place.context().viewer(), &action, controls)
    }

    pub(super) fn result_page(&self, result: &TaskResult, next: &Link) -> Answer {
        let place = self.place;
        self.page(&html! {
            div id="result" {
                @if let Some(error) = &result.failure {
                    (refusal(&html::text(place.sentence(error))))
                } @else {
                    (html::notice(Tone::Well, html! { p role="status" { (place.say(words::FINISHED)) } }))
                }
                (place.notices(&result.notices))
                (tables(place, &result.tables))
            }
            div.row.buttons { (place.button("back", next, words::BACK)) }
        })
    }
}

fn tables(place: &Place, tables: &[Table]) -> Markup {
    let comparison = |row: &Row| {
        let names = row.comparison.as_deref().filter(|names| names.iter().all(|name| name.len() <= NAME_BYTES_MAX));
        let Some([old, new]) = names else { return html! {} };
        html! { a.compare href=(place.item_link("compare", old).with("other", new)) { (place.say(words::COMPARE)) } }
    };
    html! { @for table in tables { (item::related(place, table, comparison)) } }
}

/// The differences between the values of two items. An item that does not exist counts as empty.
pub(in crate::pages::data) async fn compare(context: Context) -> Answer {
    let place = Place::of(context)?;
    let names = [place.name()?, place.context().query.required("other")?];
    let caller = place.value_caller()?;
    let mut values = Vec::new();
    let mut sides = Vec::new();
    for (name, title) in names.into_iter().zip([words::FIRST_VALUE, words::SECOND_VALUE]) {
        let entry = place.find(&caller, name).await.map_err(|error| place.refusal(&error))?;
        let side = html! {
            span.row { a href=(place.item_link("item", name)) { (place.title(name)) } }
            @if entry.is_none() { span.note { (place.say(data::MISSING)) } }
        };
        sides.push((place.say(title), side));
        values.push(entry.and_then(|entry| entry.value).unwrap_or_default());
    }
    let lines = value::differences(&place, &values[0], &values[1]).await.map_err(|error| place.refusal(&error))?;
    let body = html! { (html::heading(place.say(words::COMPARISON), html! {})) (html::facts(sides)) (lines) };
    place.context().show(place.page(names[0], &body))
}
