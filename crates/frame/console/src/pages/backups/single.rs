//! Download of a single backup. It holds all values, so it is a POST of an operator's session and has a line in the log.

use std::fmt::Display;

use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use maud::{Markup, html};

use crate::cluster::Snapshot;
use crate::html::{button, command, form, section};
use crate::pages::members::session_note;
use crate::query::Link;
use crate::words::backups as words;
use crate::{Answer, Context, Refusal};

const STALE: &str = "stale";

pub(super) fn markup(context: &Context, snapshot: &Snapshot) -> Markup {
    let language = context.language;
    let has_quorum = snapshot.reports().any(|report| report.name == snapshot.own && report.can_read);
    let controls = html! {
        @if !has_quorum {
            p { label { input id="accept-stale" name=(STALE) type="checkbox"; " " (language.of(words::STALE)) } }
        }
        (button(language.of(words::DOWNLOAD)))
    };
    let body = html! {
        p { (language.of(words::SINGLE_NOTE)) }
        @if context.may_change(None) {
            (form(&context.viewer(), &Link::to("backup-download"), controls))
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
    context.log_change("start a backup", None, admin.ensemble().as_bytes(), logged);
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
