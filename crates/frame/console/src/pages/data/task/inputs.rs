//! Inputs of a task: their controls, their checks, and their way through a preview. No page holds a password.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use frontend::view::browser::{Input, InputKind, TaskRequest};
use maud::{Markup, html};

use crate::html;
use crate::pages::data::editor;
use crate::pages::data::place::Place;
use crate::query::Query;
use crate::words::tasks as words;

/// The longest line, password or choice.
const LINE_BYTES_MAX: usize = 4096;

/// The name of an input in a form, which has fields of its own.
fn field_name(input: &Input) -> String {
    format!("input-{}", input.name)
}

/// The name of the field in which a preview carries a file.
fn carried_name(input: &Input) -> String {
    format!("file-{}", input.name)
}

fn limit(place: &Place, input: &Input) -> usize {
    let settings = &place.context().console.settings;
    match input.kind {
        InputKind::File(_) => settings.upload_bytes(),
        InputKind::Lines | InputKind::Value(_) => settings.edit_bytes,
        _ => LINE_BYTES_MAX,
    }
}

/// The bytes of an input, not yet checked.
pub(super) fn read(input: &Input, fields: &Query) -> Vec<u8> {
    let sent = fields.bytes(&field_name(input)).unwrap_or_default();
    match (&input.kind, str::from_utf8(sent)) {
        (InputKind::File(_), _) => match fields.bytes(&carried_name(input)) {
            Some(carried) => URL_SAFE_NO_PAD.decode(carried).unwrap_or_default(),
            None => sent.to_vec(),
        },
        // A browser sends each line end as CR LF.
        (InputKind::Lines | InputKind::Value(_), Ok(text)) if !input.initial.contains("\r\n") => {
            text.replace("\r\n", "\n").into_bytes()
        }
        (InputKind::Flag, _) if !sent.is_empty() => b"yes".to_vec(),
        _ => sent.to_vec(),
    }
}

/// The reason for which the console refuses these bytes.
pub(super) fn objection(place: &Place, input: &Input, bytes: &[u8]) -> Option<String> {
    let language = place.language();
    let title = place.say(input.title);
    let limit = limit(place, input);
    if bytes.len() > limit {
        return Some(words::too_large(language, title, html::size(bytes.len() as u64), html::size(limit as u64)));
    }
    if bytes.is_empty() && input.is_required {
        return Some(words::required(language, title));
    }
    let is_valid = match (&input.kind, str::from_utf8(bytes)) {
        (InputKind::File(_), _) => true,
        (InputKind::Choice(choices), Ok(text)) => choices.iter().any(|(choice, _)| choice == text),
        (InputKind::Line, Ok(text)) => !text.contains(['\r', '\n']),
        (_, text) => text.is_ok(),
    };
    (!is_valid).then(|| words::invalid(language, title))
}

/// The inputs that name the subject of a task, for the log.
pub(super) fn logged(inputs: &[Input], request: &TaskRequest) -> impl Iterator<Item = Vec<u8>> {
    let is_plain = |input: &Input| matches!(input.kind, InputKind::Line | InputKind::Choice(_) | InputKind::Flag);
    let logged = inputs.iter().filter(move |input| input.is_logged && is_plain(input));
    logged.map(|input| [input.name.as_bytes(), b"=", request.bytes(input.name)].concat())
}

/// The field that takes an input from the preview to the run.
pub(super) fn carried(input: &Input, bytes: &[u8]) -> Markup {
    match input.kind {
        InputKind::Password => html! {},
        InputKind::File(_) => html::hidden(&carried_name(input), URL_SAFE_NO_PAD.encode(bytes)),
        _ => html! { (html::hidden(&field_name(input), bytes)) (mark(input, bytes != input.initial.as_bytes())) },
    }
}

/// Marks an input that holds typed text. With `is_sent`, the page has that text from a form before.
pub(super) fn mark(input: &Input, is_sent: bool) -> Markup {
    let is_text = matches!(input.kind, InputKind::Line | InputKind::Lines | InputKind::Value(_));
    html! { @if is_text { (html::typed(&field_name(input), is_sent)) } }
}

/// A short input as a preview repeats it.
pub(super) fn summary(place: &Place, input: &Input, bytes: &[u8]) -> Option<Markup> {
    match &input.kind {
        InputKind::Line if !bytes.is_empty() => Some(html::text(bytes)),
        InputKind::Choice(choices) => {
            choices.iter().find(|(choice, _)| choice.as_bytes() == bytes).map(|(_, title)| place.tell(title))
        }
        InputKind::Flag => Some(html::value(place.language(), &(!bytes.is_empty()).into())),
        InputKind::File(_) => Some(html! { (html::size(bytes.len() as u64)) }),
        _ => None,
    }
}

/// The control of an input, with the bytes that the user has sent before.
pub(super) fn control(place: &Place, input: &Input, sent: Option<&[u8]>) -> Markup {
    let name = field_name(input);
    let is_required = input.is_required;
    let language = place.language();
    let text = sent.map_or(input.initial.as_str().into(), String::from_utf8_lossy);
    let control = match &input.kind {
        InputKind::Line => html! {
            input id=(name) name=(name) value=(text) required[is_required] autocomplete="off" autocapitalize="off" spellcheck="false";
        },
        InputKind::Value(value_type) => editor::area(
            place,
            place.say(input.title),
            &name,
            &name,
            &text,
            Some(value_type.as_deref().unwrap_or("text")),
        ),
        // A browser drops the first line end in a `textarea`.
        InputKind::Lines => html! {
            textarea id=(name) name=(name) rows=(text.lines().count().clamp(5, 18)) wrap="off" required[is_required]
                autocomplete="off" autocapitalize="off" spellcheck="false" { "\n" (text) }
        },
        InputKind::Password => {
            html! { input id=(name) name=(name) type="password" required[is_required] autocomplete="new-password"; }
        }
        InputKind::Choice(choices) => html! {
            select id=(name) name=(name) {
                @for (choice, title) in choices {
                    option value=(choice) selected[*choice == text] { (html::visible(language.pick(&title.english, &title.chinese))) }
                }
            }
        },
        InputKind::Flag => html! { input id=(name) name=(name) type="checkbox" checked[!text.is_empty()]; },
        InputKind::File(ending) => {
            html! { input id=(name) name=(name) type="file" accept=(ending) required[is_required]; }
        }
    };

    html! {
        @if input.kind == InputKind::Flag {
            p { label { (control) " " (place.say(input.title)) } }
        } @else if let InputKind::Value(_) = input.kind {
            (control)
        } @else {
            (html::field(place.say(input.title), control))
        }
        @if let Some(hint) = input.hint { p.note.hint { (place.say(hint)) } }
        @if let InputKind::File(_) = input.kind {
            p.note.hint { (words::file_limit(language, html::size(limit(place, input) as u64))) }
        }
    }
}
