//! Regions of a live page: the `<c-live>` elements that the script replaces.
//!
//! Regions are not nested, and each rendering of a page has the same ones. A region stands still while it holds a selection or a focused field.

#![allow(clippy::needless_pass_by_value, reason = "callers write the markup of a region in place")]

use std::fmt::Display;

use maud::{Markup, html};

const START: &str = "<c-live ";
const END: &str = "</c-live>";

/// A region that follows each change.
pub(crate) fn live(id: &str, content: Markup) -> Markup {
    html! { c-live id=(id) { (content) } }
}

/// A region that also stands still while the pointer or the focus is in it.
pub(crate) fn live_list(id: &str, content: Markup) -> Markup {
    html! { c-live id=(id) data-hold="pointer" { (content) } }
}

/// A region that changes only on request. When `version` changes, it shows a button with the text `offer`.
pub(crate) fn live_on_request(id: &str, version: impl Display, offer: &str, content: Markup) -> Markup {
    html! {
        c-live id=(id) data-version=(version.to_string()) tabindex="-1" {
            button.offer type="button" hidden { (offer) }
            (content)
        }
    }
}

/// The regions of a page. Users' text is escaped, so it cannot start or end one.
pub(super) fn find(page: &str) -> Vec<String> {
    let pieces = page.split_inclusive(END);
    pieces.filter_map(|piece| Some(piece[piece.find(START)?..].to_owned())).collect()
}
