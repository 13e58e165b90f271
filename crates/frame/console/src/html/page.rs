//! A page before it has its layout, and its response.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{Html, IntoResponse as _, Response};
use maud::{Markup, html};
use tokio::sync::watch;

use super::{Section, Tone, Viewer, heading, layout, notice, regions, text};
use crate::live::{Schedule, Update};

/// The content of a page.
pub(crate) struct Page {
    pub(super) section: Section,
    pub(super) title: String,
    pub(super) body: Markup,
    pub(super) schedule: Option<Schedule>,
    status: StatusCode,
}

impl Page {
    /// `title` names the browser's tab. The body has its own heading.
    pub(crate) fn new(section: Section, title: impl Into<String>, body: Markup) -> Page {
        Page { section, title: title.into(), body, schedule: None, status: StatusCode::OK }
    }

    /// The page of a failed request. The sentence may hold users' text.
    pub(crate) fn error(status: StatusCode, title: &str, sentence: &str) -> Page {
        let tone = if status.is_server_error() { Tone::Failure } else { Tone::Warning };
        let body = html! { (heading(title, html! {})) (notice(tone, html! { p id="error" { (text(sentence)) } })) };
        Page::new(Section::Other, title, body).status(status)
    }

    pub(crate) fn status(self, status: StatusCode) -> Page {
        Page { status, ..self }
    }

    /// Adds markup at the end of the body.
    #[allow(clippy::needless_pass_by_value, reason = "callers write the markup in place")]
    pub(crate) fn append(self, more: Markup) -> Page {
        Page { body: html! { (self.body) (more) }, ..self }
    }

    /// Renders the page again at this interval while a browser shows it, and sends the regions that have changed.
    pub(crate) fn live(self, every: Duration) -> Page {
        Page { schedule: Some(Schedule::new(every, None)), ..self }
    }

    /// As [`Page::live`], and also at each change of `wake_up`.
    pub(crate) fn live_at(self, every: Duration, wake_up: watch::Receiver<()>) -> Page {
        Page { schedule: Some(Schedule::new(every, Some(wake_up))), ..self }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.schedule.is_some()
    }

    pub(crate) fn respond(self, viewer: &Viewer) -> Response {
        let document = layout::document(&self, viewer).into_string();
        let update = self.schedule.map(|schedule| Update { schedule, regions: regions::find(&document) });
        let mut response = (self.status, Html(document)).into_response();
        if let Some(update) = update {
            response.extensions_mut().insert(update);
        }
        response
    }
}
