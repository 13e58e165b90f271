//! Forms and their controls. All work without the script.

#![allow(clippy::needless_pass_by_value, reason = "callers write the markup of a form in place")]

use maud::{Markup, html};

use super::{Viewer, section};
use crate::preferences;
use crate::query::{Link, Query, as_field};
use crate::words::{Language, shell as words};

/// The field that holds the session's token against requests from other sites.
pub(crate) const TOKEN_FIELD: &str = "token";
/// The field that tells one rendering of a form from the next.
pub(crate) const ONCE_FIELD: &str = "once";
/// The fields that name the fields with typed text.
const TYPED_FIELD: &str = "typed";

/// A form that changes something. It acts once, however often it is sent.
pub(crate) fn form(viewer: &Viewer, action: &Link, body: Markup) -> Markup {
    posted(viewer, action, None, body)
}

/// The same with a file.
pub(crate) fn upload_form(viewer: &Viewer, action: &Link, body: Markup) -> Markup {
    posted(viewer, action, Some("multipart/form-data"), body)
}

fn posted(viewer: &Viewer, action: &Link, encoding: Option<&str>, body: Markup) -> Markup {
    html! {
        form method="post" action=(action) enctype=[encoding] {
            @if let Some(token) = &viewer.form_token { (hidden(TOKEN_FIELD, token)) }
            (hidden(ONCE_FIELD, crate::login::random_password()))
            (body)
        }
    }
}

/// Marks a field whose text must not get lost: the script asks before the page is left, and a refusal shows the text.
/// With `is_sent`, the field holds the user's text from the start. Never mark a password.
pub(crate) fn typed(name: &str, is_sent: bool) -> Markup {
    html! { input type="hidden" name=(TYPED_FIELD) value=(name) data-sent[is_sent]; }
}

/// The texts of the marked fields of a refused form. With `has_draft`, the script has kept them.
pub(crate) fn typed_texts(language: Language, form: &Query, has_draft: bool) -> Markup {
    let is_marked = |name: &str| form.iter().any(|pair| pair == (TYPED_FIELD, name.as_bytes()));
    let texts = form.iter().filter(|(name, text)| !text.is_empty() && is_marked(name));
    let texts: Vec<String> = texts.map(|(_, text)| String::from_utf8_lossy(text).replace("\r\n", "\n")).collect();
    if texts.is_empty() {
        return html! {};
    }

    let body = html! {
        p { (language.of(words::COPY_TYPED)) }
        @for text in &texts { textarea readonly rows=(text.lines().count().min(18)) aria-label=(language.of(words::TYPED)) { "\n" (text) } }
    };
    let section = section("typed", language.of(words::TYPED), body);
    html! { @if has_draft { noscript { (section) } } @else { (section) (typed("", true)) } }
}

/// A form whose fields become the query. A browser drops the query of its action, so that of `target` becomes hidden fields.
pub(crate) fn search_form(target: &Link, body: Markup) -> Markup {
    let kept = target
        .query()
        .iter()
        .filter(|(name, _)| ![preferences::LANGUAGE, preferences::THEME, preferences::ZONE].contains(name));
    html! {
        form.row role="search" action=(target.page()) {
            @for (name, value) in kept { (hidden(name, value)) }
            (body)
        }
    }
}

/// A hidden field. [`crate::query::Query`] reads the same bytes back.
pub(crate) fn hidden(name: &str, value: impl AsRef<[u8]>) -> Markup {
    let (name, value) = as_field(name, value.as_ref());
    html! { input type="hidden" name=(name) value=(value); }
}

/// A control with its label.
pub(crate) fn field(label: &str, control: Markup) -> Markup {
    html! { label.field { span { (label) } (control) } }
}

/// The main button of a form.
pub(crate) fn button(label: &str) -> Markup {
    html! { button.primary type="submit" { (label) } }
}

/// The button of a form that deletes or removes something.
pub(crate) fn danger_button(label: &str) -> Markup {
    html! { button.danger type="submit" { (label) } }
}
