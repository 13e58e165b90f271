//! Forms and their controls. All work without the script.

#![allow(clippy::needless_pass_by_value, reason = "callers write the markup of a form in place")]

use maud::{Markup, html};

use super::Viewer;
use crate::preferences;
use crate::query::{Link, as_field};

/// The field that holds the session's token against requests from other sites.
pub(crate) const TOKEN_FIELD: &str = "token";

/// A form that changes something.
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
            (body)
        }
    }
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
