//! Download of a single backup. It holds all values, so it is a POST of an operator's session and has a line in the log.

use std::fmt::Display;

use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use frontend::security::audit::Outcome;
use maud::{Markup, html};

use crate::html::{Page, Section, Tone, button, command, form, heading, live, notice, section, text};
use crate::pages::members::session_note;
use crate::query::Link;
use crate::words::backups as words;
use crate::{Answer, Context, Refusal};

const STALE: &str = "stale";

/// The backup that this member can give.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Offer {
    Current,
    /// It has no quorum, so only its own data.
    Stale,
    /// No leader has confirmed its data since its start.
    Nothing,
}

impl Offer {
    fn of(context: &Context) -> Offer {
        match context.admin().handle() {
            Some(member) if member.status().can_read => Offer::Current,
            Some(member) if member.has_caught_up() => Offer::Stale,
            _ => Offer::Nothing,
        }
    }
}

/// The form of the download, or the reason why there is none.
fn download_form(context: &Context, offer: Offer) -> Markup {
    let language = context.language;
    let warning = |id: &str, sentence: &str| notice(Tone::Warning, html! { p id=(id) { (text(sentence)) } });
    if offer == Offer::Nothing {
        return warning("unconfirmed", &words::unconfirmed(language, context.admin().member()));
    }

    let controls = html! {
        @if offer == Offer::Stale {
            (warning("no-quorum", &words::no_quorum(language, context.admin().member())))
            p { label { input id="accept-stale" name=(STALE) type="checkbox" required; " " (language.of(words::STALE)) } }
        }
        (button(language.of(words::DOWNLOAD)))
    };
    form(&context.viewer(), &Link::to("backup-download"), controls)
}

pub(super) fn markup(context: &Context) -> Markup {
    let language = context.language;
    let body = html! {
        p { (language.of(words::SINGLE_NOTE)) }
        @if context.may_change(None) {
            (live("download", download_form(context, Offer::of(context))))
            p { (language.of(words::VERIFY)) }
            (command(language, "conclave snapshot verify FILE"))
        } @else {
            p { (language.of(words::SAVE)) }
            (command(language, "conclave snapshot save --config MEMBER.toml FILE"))
            (session_note(context))
        }
    };
    section("single", language.of(words::SINGLE), body)
}

pub(super) async fn download(context: Context) -> Answer {
    let admin = context.admin();
    let is_stale = context.form.bytes(STALE).is_some();
    let taken = admin.snapshot(is_stale).await;
    let logged = taken.as_ref().map(drop).map_err(|why| why as &dyn Display);
    context.log("start a backup", None, admin.ensemble().as_bytes(), logged, Outcome::Failed);
    let offer = Offer::of(&context);
    if taken.is_err() && (offer == Offer::Nothing || (offer == Offer::Stale && !is_stale)) {
        // The quorum was lost after the page was shown.
        let title = context.language.of(words::SINGLE);
        let body = html! { (heading(title, html! {})) (download_form(&context, offer)) };
        return context.show(Page::new(Section::Backups, title, body));
    }

    let (revision, body) = taken.map_err(|why| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, why))?;
    let disposition = format!("attachment; filename=\"{}\"", file_name(admin.ensemble(), revision, is_stale));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream"), (header::CONTENT_DISPOSITION, &disposition)], body)
        .into_response())
}

/// A name that is safe in a header and in a shell.
pub(super) fn file_name(ensemble: &str, revision: u64, is_stale: bool) -> String {
    let plain = ensemble.chars().take(64).map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '-' });
    format!("conclave-{}-{revision}{}.snapshot", plain.collect::<String>(), if is_stale { "-stale" } else { "" })
}
