//! Parts of a form that `editor.js` brings to life: a text area with colours, and the notices of a draft.
//!
//! A draft lives in the browser, so it outlasts the session and the member's process.

use axum::http::Method;
use maud::{Markup, html};

use super::place::Place;
use super::syntax::Syntax;
use crate::assets::{CODEMIRROR, EDITOR};
use crate::html::{self, Tone};
use crate::query::{Link, Query};
use crate::words::editor as words;

/// The parameter by which an editor restores its draft at once.
pub(super) const DRAFT: &str = "draft";

/// A labelled text area that becomes an editor. A choice of the form, or the ending of a name in it, can choose the colours too.
pub(super) fn area(place: &Place, label: &str, id: &str, name: &str, text: &str, value_type: Option<&str>) -> Markup {
    // A browser drops the first line end in a `textarea`. It must not restore an older draft beside a newer version.
    let area = html! {
        textarea id=(id) name=(name) rows=(if value_type.is_some() { 10 } else { 18 }) wrap="off"
            spellcheck="false" autocapitalize="off" autocomplete="off" { "\n" (text) }
    };
    html! {
        (html::field(label, area))
        div.editor hidden {
            c-editor data-for=(id) data-syntax=[value_type] data-label=(label) data-check=(place.link("syntax"))
                data-control=(place.say(words::CONTROL_CHARACTER)) {}
            p.fault role="status" {}
            p.note { (place.say(words::KEYS)) }
        }
        (scripts())
    }
}

/// A shown value, which gets colours and line numbers if its type is a known syntax.
pub(super) fn coloured(value_type: Option<&str>, block: Markup) -> Markup {
    let Some((name, title)) = value_type.and_then(Syntax::named).map(Syntax::texts) else { return block };
    html! { c-code data-syntax=(name) data-label=(title) { (block) } (scripts()) }
}

fn scripts() -> Markup {
    html! {
        script defer src=(CODEMIRROR.link()) {}
        script type="module" src=(EDITOR.link()) {}
    }
}

/// The hidden notices about the draft of the editor at `link`. The answer to a form holds a draft itself.
pub(super) fn draft_notices(place: &Place, link: Link) -> Markup {
    let is_fresh = place.context().method != Method::POST;
    // Another user of the browser has other keys. The protocol's user counts, because a new session may lack the other logins.
    let session = place.context().session.as_deref();
    let login = session.and_then(|session| session.logins.get(place.protocol.base().name));
    let staff = session.and_then(|session| session.staff.as_ref());
    let staff_key = link.clone().with_some("staff", staff.map(|staff| &staff.name));
    let (key, earlier_key) = match login.filter(|login| login.is_verified) {
        // The same person may have typed a draft before the editor asked for this login.
        Some(login) => (link.with("user", &login.user), staff.map(|_| staff_key)),
        None => (staff_key, None),
    };

    let discard = html! { button.discard-draft type="button" { (place.say(words::DISCARD_DRAFT)) } };
    let restore = html! { button.primary id="restore-draft" type="button" { (place.say(words::RESTORE_DRAFT)) } };
    let notice = |id: &str, tone, text, buttons: Markup| {
        html! { div id=(id) hidden { (html::notice(tone, html! { div.row { span { (place.say(text)) } (buttons) } })) } }
    };
    html! {
        div id="draft" role="status" data-key=(key) data-earlier=[earlier_key] data-fresh[is_fresh] data-ask=(place.say(words::ASK_DISCARD)) {
            (notice("draft-found", Tone::Warning, words::DRAFT_FOUND, html! { (restore) (discard) }))
            (notice("draft-restored", Tone::Well, words::DRAFT_RESTORED, discard))
            (notice("draft-not-kept", Tone::Warning, words::DRAFT_NOT_KEPT, html! {}))
        }
    }
}

/// The editor that has sent a form to this page. It restores its draft at once.
pub(crate) fn sender(page: &str, query: &Query) -> Option<Link> {
    let editor = match page {
        "preview" | "save" if query.bytes("name").is_some() => "edit",
        "preview" | "save" => "create",
        "task-step" if query.bytes(DRAFT).is_some() => "task",
        _ => return None,
    };
    Some(Link::of(editor, query.clone()).without("expected").without(DRAFT).with(DRAFT, "1"))
}
