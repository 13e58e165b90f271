//! Editor of a value: the form, the preview of its differences, and the write with compare-and-set.
//!
//! The server keeps no draft: the browser does. Each form carries the value, and the version that it replaces.
//! A refused draft returns in its editor with the status 200, because a proxy may replace the body of an error.

use axum::http::{Method, StatusCode};
use frontend::view::browser::{BrowseError, BrowseErrorKind, Caller, Change, Entry};
use maud::{Markup, html};

use super::encoding::{Draft, Format};
use super::place::{Done, NAME_BYTES_MAX, Place};
use super::syntax::{self, ANYWAY_FIELD, Syntax};
use super::{editor, notation, value};
use crate::html::{self, Tone};
use crate::query::Link;
use crate::words::login::LOG_IN;
use crate::words::{Text, data as words, editor as editor_words};
use crate::{Answer, Context, Refusal};

/// The choice of a syntax that turns the check off.
const PLAIN: &str = "text";

/// The item of an editor.
#[derive(Clone)]
struct Editor<'a> {
    place: &'a Place,
    name: Vec<u8>,
    /// The version that the draft replaces. `None` for a new item.
    expected: Option<String>,
    /// The folder of a new item. The user can change the rest of its name.
    folder: Option<&'a [u8]>,
    /// The name of the chosen syntax, or [`PLAIN`]. If it is empty, the item decides.
    syntax: &'a str,
}

pub(super) async fn edit(context: Context) -> Answer {
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.changing_caller()?;
    let entry = match place.read(&caller, name).await {
        // The browser may still have a draft of a deleted item.
        Err(_) if place.collection.create_hint.is_some() && matches!(place.find(&caller, name).await, Ok(None)) => {
            return edit_missing(&place, &caller, name).await;
        }
        read => read?,
    };
    if !entry.can_put {
        return Err(Refusal::new(StatusCode::FORBIDDEN, place.say(words::NOT_EDITABLE)));
    }
    let value = entry.value.as_deref().unwrap_or_default();
    check_size(&place, value).map_err(|error| place.refusal(&error))?;
    let holds_json = || notation::indented_json(value).is_some();
    let syntax =
        syntax_name(syntax_of(name, entry.value_type.as_deref()).or_else(|| holds_json().then_some(Syntax::Json)));
    let editor = Editor { place: &place, name: name.to_vec(), expected: Some(entry.version), folder: None, syntax };
    editor.page(words::EDIT, &html! { (place.notices(&entry.notices)) (editor.form(&Draft::of(value))) })
}

async fn edit_missing(place: &Place, caller: &Caller, name: &[u8]) -> Answer {
    let entry = place.new_item(caller, name).await.map_err(|error| place.refusal(&error))?;
    let syntax = syntax_name(syntax_of(name, entry.value_type.as_deref()));
    let editor = Editor { place, name: name.to_vec(), expected: None, folder: None, syntax };
    let missing = html::notice(Tone::Warning, html! { p id="missing" { (place.say(editor_words::SAVING_CREATES)) } });
    editor.page(words::EDIT, &html! { (missing) (place.notices(&entry.notices)) (editor.form(&Draft::of(b""))) })
}

pub(super) async fn create(context: Context) -> Answer {
    let place = Place::of(context)?;
    place.changing_caller()?;
    if place.collection.create_hint.is_none() {
        return Err(place.refusal(&BrowseError::unsupported("creating an item")));
    }
    let folder = place.folder()?;
    let editor = Editor { place: &place, name: folder.to_vec(), expected: None, folder: Some(folder), syntax: "" };
    editor.page(words::CREATE, &editor.form(&Draft::of(b"")))
}

pub(super) async fn preview(context: Context) -> Answer {
    let place = Place::of(context)?;
    let editor = Editor::of(&place)?;
    let caller = place.changing_caller()?;
    let form = &place.context().form;
    let format = Format::ALL.into_iter().find(|format| form.text("format") == Some(format.name()));
    let (Some(format), Some(text)) = (format, form.text("value")) else {
        return Err(Refusal::invalid(place.say(words::INVALID_FORM)));
    };
    let draft = Draft { format, text: text.replace("\r\n", "\n") };
    editor.preview(&caller, &draft).await.unwrap_or_else(|error| editor.refused(&error, &draft))
}

pub(super) async fn save(context: Context) -> Answer {
    let place = Place::of(context)?;
    let editor = Editor::of(&place)?;
    let caller = place.changing_caller()?;
    let value = place.context().form.required("value")?;
    check_size(&place, value).and_then(|()| editor.check_name()).map_err(|error| place.refusal(&error))?;

    if place.context().form.bytes(ANYWAY_FIELD).is_none_or(<[u8]>::is_empty) {
        let draft = Draft::of(value);
        match syntax::warning(&place, editor.syntax(&Entry::default()), value).await {
            Ok(None) => {}
            Ok(Some(_)) => {
                return editor.preview(&caller, &draft).await.unwrap_or_else(|error| editor.refused(&error, &draft));
            }
            Err(error) => return editor.refused(&error, &draft),
        }
    }

    let action = if editor.expected.is_some() { "edit" } else { "create" };
    let change = Change::Put { name: editor.name.clone(), value: value.to_vec(), expected: editor.expected.clone() };
    let Err(error) = place.change(caller.clone(), action, &editor.name, change).await else {
        return Ok(Done::Saved.redirect(place.item_link("item", &editor.name)));
    };

    let draft = Draft::of(value);
    if error.kind == BrowseErrorKind::Conflict || (error.kind == BrowseErrorKind::NotFound && editor.expected.is_some())
    {
        // This member may not have the other change yet. The plain refusal is then all that it can show.
        if let Ok(current) = place.find(&caller, &editor.name).await
            && !editor.expects(current.as_ref())
            && let Ok(page) = editor.conflict(current, value, &draft).await
        {
            return page;
        }
    }
    editor.refused(&error, &draft)
}

/// The name of a new item. A typed name that starts with the separator is a whole path, as in the hints of the protocols.
fn whole_name(place: &Place, folder: &[u8], typed: &[u8]) -> Vec<u8> {
    match place.collection.separator {
        Some(separator) if typed.first() == Some(&separator) => typed.to_vec(),
        Some(separator) if folder.is_empty() && place.collection.is_rooted => [&[separator], typed].concat(),
        _ => [folder, typed].concat(),
    }
}

/// The syntax of a value's type, or else that of its item's name.
pub(super) fn syntax_of(name: &[u8], value_type: Option<&str>) -> Option<Syntax> {
    value_type.and_then(Syntax::named).or_else(|| Syntax::of_name(name))
}

fn syntax_name(syntax: Option<Syntax>) -> &'static str {
    syntax.map_or(PLAIN, |syntax| syntax.texts().0)
}

fn check_size(place: &Place, value: &[u8]) -> Result<(), BrowseError> {
    let limit = place.context().console.settings.edit_bytes;
    if value.len() <= limit {
        return Ok(());
    }
    let sentence =
        words::too_large_to_edit(place.language(), html::count(value.len() as u64), html::count(limit as u64));
    Err(BrowseError::new(BrowseErrorKind::TooLarge, sentence))
}

/// The version that the query expects. Without one, the item must not exist.
pub(super) fn expected(place: &Place) -> Option<String> {
    place.context().query.bytes("expected").map(|version| String::from_utf8_lossy(version).into_owned())
}

impl<'a> Editor<'a> {
    /// The editor that has sent a form. Its query names the item, or the folder of a new item.
    fn of(place: &'a Place) -> Result<Editor<'a>, Refusal> {
        let syntax = place.context().form.text("syntax").unwrap_or_default();
        if let Some(name) = place.context().query.bytes("name") {
            return Ok(Editor { place, name: name.to_vec(), expected: expected(place), folder: None, syntax });
        }
        let folder = place.folder()?;
        let name = whole_name(place, folder, place.context().form.required("name")?);
        Ok(Editor { place, name, expected: None, folder: Some(folder), syntax })
    }

    fn syntax(&self, entry: &Entry) -> Option<Syntax> {
        if self.syntax.is_empty() {
            syntax_of(&self.name, entry.value_type.as_deref())
        } else {
            Syntax::named(self.syntax)
        }
    }

    fn expects(&self, current: Option<&Entry>) -> bool {
        current.map(|entry| &entry.version) == self.expected.as_ref()
    }

    fn check_name(&self) -> Result<(), BrowseError> {
        if self.name.len() <= NAME_BYTES_MAX {
            return Ok(());
        }
        let sentence = words::name_too_long(self.place.language(), self.name.len(), NAME_BYTES_MAX);
        Err(BrowseError::new(BrowseErrorKind::TooLarge, sentence))
    }

    /// A form that [`Editor::of`] reads back. `name` is the control for the name of a new item.
    fn post(&self, page: &'static str, name: impl FnOnce(&[u8]) -> Markup, controls: &Markup) -> Markup {
        let action = match self.folder {
            Some(folder) => self.place.folder_link(page, folder),
            None => self.place.item_link(page, &self.name).with_some("expected", self.expected.as_ref()),
        };
        let context = self.place.context();
        let is_sent = context.method == Method::POST;
        let fields = html! {
            @if self.folder.is_some() { (name(context.form.bytes("name").unwrap_or_default())) (html::typed("name", is_sent)) }
            (html::typed("value", is_sent))
            (controls)
        };
        html::form(&context.viewer(), &action, fields)
    }

    fn cancel_link(&self) -> Link {
        match self.folder {
            Some(folder) => self.place.folder_link("data", folder),
            None => self.place.item_link("item", &self.name),
        }
    }

    fn page(&self, title: Text, content: &Markup) -> Answer {
        let body = html! { (self.place.heading(title, &self.name)) (content) };
        // A name that is too long for a link must not get into the links of its path.
        self.place.context().show(self.place.page(&self.name[..self.name.len().min(NAME_BYTES_MAX)], &body))
    }

    fn form(&self, draft: &Draft) -> Markup {
        let place = self.place;
        let name = |name: &[u8]| {
            let input = html! {
                input.mono id="name" name="name" value=(String::from_utf8_lossy(name)) required spellcheck="false" autocapitalize="off";
            };
            let label = if self.folder.is_some_and(<[u8]>::is_empty) { words::NAME } else { words::NAME_IN_FOLDER };
            html! {
                (html::field(place.say(label), input))
                @if let Some(hint) = place.collection.create_hint { p.note { (place.say(hint)) } }
            }
        };

        let syntaxes = html! {
            select id="syntax" name="syntax" {
                @if self.folder.is_some() { option value="" { (place.say(editor_words::BY_NAME)) } }
                @for (name, title) in [(PLAIN, place.say(editor_words::PLAIN))].into_iter().chain(Syntax::ALL.map(Syntax::texts)) {
                    option value=(name) selected[name == self.syntax] { (title) }
                }
            }
        };
        let formats = html! {
            select id="format" name="format" {
                @for format in Format::ALL {
                    option value=(format.name()) selected[format == draft.format] { (place.say(format_title(format))) }
                }
            }
        };

        let controls = html! {
            (editor::draft_notices(place, self.cancel_link()))
            (editor::area(place, place.say(words::VALUE), "editor", "value", &draft.text, None))
            div.row.choices {
                (html::field(place.say(words::FORMAT), formats))
                (html::field(place.say(editor_words::SYNTAX), syntaxes))
            }
            @if draft.format == Format::Escapes { p.note id="escapes" { (place.say(words::ESCAPES_HELP)) } }
            div.row {
                button.primary id="preview" type="submit" { (place.say(words::PREVIEW)) }
                (place.button("cancel", &self.cancel_link(), words::CANCEL))
            }
        };
        self.post("preview", name, &controls)
    }

    /// The page that confirms a draft, or that of a conflict.
    async fn preview(&self, caller: &Caller, draft: &Draft) -> Result<Answer, BrowseError> {
        let place = self.place;
        let value = draft.format.decode(&draft.text).map_err(|escape| {
            BrowseError::new(BrowseErrorKind::Invalid, words::invalid_escape(place.language(), escape.line))
        })?;
        check_size(place, &value).and_then(|()| self.check_name())?;

        let current = match place.find(caller, &self.name).await {
            // A user may have the right to create an item without the right to read it.
            Err(error) if error.kind == BrowseErrorKind::NotAllowed && self.expected.is_none() => None,
            found => found?,
        };
        if !self.expects(current.as_ref()) {
            return self.conflict(current, &value, draft).await;
        }
        place.check_put(caller, &self.name, &value).await?;
        let entry = match current {
            Some(entry) => entry,
            None => place.new_item(caller, &self.name).await?,
        };
        let differences = value::differences(place, entry.value.as_deref().unwrap_or_default(), &value).await?;
        let syntax = self.syntax(&entry);
        let warning = syntax::warning(place, syntax, &value).await?;

        let controls = html! {
            (html::hidden("value", &value))
            (html::hidden("syntax", syntax_name(syntax)))
            @if let Some(warning) = &warning { (warning) }
            p.quiet { (place.say(if self.expected.is_some() { words::SAVE_IF_SAME } else { words::SAVE_IF_NEW })) }
            (differences)
            div.row {
                button.primary id="save" type="submit" { (place.say(words::SAVE)) }
                a.button id="cancel-preview" href=(self.cancel_link()) { (place.say(words::CANCEL)) }
            }
        };

        let content = html! {
            (place.notices(&entry.notices))
            (self.post("save", |name| html::hidden("name", name), &controls))
            details id="edit-again" open[warning.is_some()] { summary { (place.say(words::EDIT_AGAIN)) } (self.form(draft)) }
        };
        Ok(self.page(words::PREVIEW, &content))
    }

    /// The current value beside the draft. The new editor expects the current version, and leads to a further preview.
    async fn conflict(&self, current: Option<Entry>, value: &[u8], draft: &Draft) -> Result<Answer, BrowseError> {
        let place = self.place;
        // The other change may be the user's own, from a form that was sent before.
        if current.as_ref().and_then(|entry| entry.value.as_deref()) == Some(value) {
            return Ok(Ok(Done::Same.redirect(place.item_link("item", &self.name))));
        }

        let sentence = match (&current, &self.expected) {
            (None, _) => words::DELETED_MEANWHILE,
            (Some(_), None) => words::EXISTS_ALREADY,
            (Some(_), Some(_)) => words::CHANGED_MEANWHILE,
        };

        let notices = current.as_ref().map(|entry| place.notices(&entry.notices)).unwrap_or_default();
        let (expected, theirs) = current.map(|entry| (entry.version, entry.value.unwrap_or_default())).unzip();
        let differences = value::differences(place, theirs.as_deref().unwrap_or_default(), value).await?;
        let theirs = match theirs {
            Some(theirs) => value::text(place.language(), &theirs),
            None => html::empty(place.say(words::MISSING)),
        };

        // A new item keeps its field for the name, and never replaces the item that has this name.
        let expected = if self.folder.is_some() { None } else { expected };
        let editor = Editor { expected, ..self.clone() };
        let content = html! {
            (html::notice(Tone::Warning, html! { p id="conflict" role="alert" { (place.say(sentence)) } }))
            (notices)
            div.columns {
                (html::section("theirs", place.say(words::CURRENT_VALUE), theirs))
                (html::section("yours", place.say(words::YOUR_VALUE), editor.form(draft)))
            }
            (html::section("differences", place.say(words::FROM_CURRENT_TO_YOURS), differences))
        };
        Ok(self.page(words::EDIT, &content))
    }

    /// The editor with its draft, below the reason of a refusal.
    fn refused(&self, error: &BrowseError, draft: &Draft) -> Answer {
        let place = self.place;
        let reason = html! {
            p id="error" role="alert" { (html::text(place.sentence(error))) }
            @if place.needs_login(error) {
                noscript { p { (place.say(words::COPY_DRAFT)) } }
                p { (place.button("login-link", &place.context().login_link(Some(place.protocol.base().name)), LOG_IN)) }
            }
        };
        let title = if self.folder.is_some() { words::CREATE } else { words::EDIT };
        self.page(title, &html! { (html::notice(Tone::Failure, reason)) (self.form(draft)) })
    }
}

fn format_title(format: Format) -> Text {
    match format {
        Format::Lf => words::FORMAT_LF,
        Format::CrLf => words::FORMAT_CRLF,
        Format::Escapes => words::FORMAT_ESCAPES,
    }
}
