//! Choice of a moment, and the `conclave restore` command for it. A restore is for stopped members, so it has no button.

use std::cmp::Ordering;

use admin::archive::{Archive, Moment, Span};
use admin::{shell_word, time_format};
use maud::{Markup, html};

use crate::html::{Tone, button, command, field, notice, section, text, time, visible};
use crate::query::{Link, Query};
use crate::words::{Language, backups as words};
use crate::zone::Zone;

/// The moment that a user asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    Newest,
    Revision(u64),
    UnixMilliseconds(u64),
}

impl Wanted {
    /// Takes all that `--at` takes, and a time without an offset, as the pages show it.
    fn read(text: &str) -> Option<Wanted> {
        if text.is_empty() {
            return Some(Wanted::Newest);
        }
        let time = Zone::current().read(text);
        text.parse().ok().map(Wanted::Revision).or(time.map(Wanted::UnixMilliseconds))
    }

    /// The place of `moment` in relation to the wanted one.
    fn compare(self, moment: Moment) -> Ordering {
        match self {
            Wanted::Newest => Ordering::Less,
            Wanted::Revision(revision) => moment.revision.cmp(&revision),
            Wanted::UnixMilliseconds(time) => moment.unix_milliseconds.cmp(&time),
        }
    }

    /// The value of `--at`, if the span holds this moment.
    fn argument(self, span: &Span) -> Option<String> {
        let is_inside = self.compare(span.start).is_le() && self.compare(span.end).is_ge();
        match self {
            // A fixed revision gives every member the same state.
            Wanted::Newest => Some(span.end.revision.to_string()),
            _ if !is_inside => None,
            Wanted::Revision(revision) => Some(revision.to_string()),
            // The command refuses the time of the last change before a gap.
            Wanted::UnixMilliseconds(time) if time == span.end.unix_milliseconds => Some(span.end.revision.to_string()),
            Wanted::UnixMilliseconds(time) => Some(time_format::date_and_time(time)),
        }
    }
}

/// The page with the command for one end of a span.
pub(super) fn link(member: &str, span: &Span, moment: Moment) -> Link {
    Link::to("backups")
        .with("member", member)
        .with("cluster", &span.ensemble_id)
        .with("at", moment.revision.to_string())
}

/// It is empty while no member keeps a backup. It has no figure that changes, so a live page keeps the user's entries.
pub(super) fn form(language: Language, query: &Query, archives: &[(&str, &Archive)]) -> Markup {
    if archives.is_empty() {
        return Markup::default();
    }
    let members = html! {
        select id="source" name="member" {
            @for (member, _) in archives {
                option value=(member) selected[query.text("member") == Some(*member)] { (visible(member)) }
            }
        }
    };
    let at = html! {
        input id="at" name="at" value=[query.bytes("at").map(visible)] placeholder="2026-03-01 12:30:00" autocomplete="off";
    };
    let form = html! {
        form.row action=(Link::to("backups")) {
            (field(language.of(words::SOURCE), members))
            (field(&words::moment(language, Zone::current()), at))
            (button(language.of(words::SHOW_COMMAND)))
        }
    };
    section("restore", language.of(words::RESTORE), form)
}

/// The command for the moment in the query, or the reason why there is none.
pub(super) fn answer(language: Language, query: &Query, archives: &[(&str, &Archive)]) -> Markup {
    let Some(member) = query.bytes("member").map(String::from_utf8_lossy) else { return Markup::default() };
    let refusal =
        |sentence: &str, more: Markup| notice(Tone::Warning, html! { p id="error" { (text(sentence)) } (more) });

    let at = String::from_utf8_lossy(query.bytes("at").unwrap_or_default());
    let Some(wanted) = Wanted::read(at.trim()) else {
        return refusal(&words::invalid_moment(language, &at), Markup::default());
    };

    let archive = archives.iter().find(|(name, _)| *name == member).map(|(_, archive)| *archive);
    let all = archive.and_then(|archive| archive.content.as_ref()).into_iter().flat_map(|content| &content.spans);
    let spans: Vec<&Span> = all.filter(|span| query.text("cluster").is_none_or(|id| id == span.ensemble_id)).collect();
    let archive = match archive {
        Some(archive) if !spans.is_empty() => archive,
        _ => return refusal(&words::no_backup(language, &member), Markup::default()),
    };

    let held = spans.iter().filter_map(|span| Some((span, wanted.argument(span)?)));
    let Some((span, at)) = held.max_by_key(|(span, _)| span.end.unix_milliseconds) else {
        return refusal(language.of(words::NOT_HELD), nearest(language, &member, &spans, wanted));
    };

    let folder = shell_word(&archive.folder);
    let cluster = shell_word(&span.ensemble_id);
    let line = format!("conclave restore --from {folder} --ensemble {cluster} --at {at} --config MEMBER.toml");
    html! {
        div id="restore-command" { (command(language, &line)) }
        p { (text(words::restore_steps(language, &member))) " " (language.of(words::NEW_CLUSTER)) }
    }
}

/// Links to the moments on both sides of one that no span holds.
fn nearest(language: Language, member: &str, spans: &[&Span], wanted: Wanted) -> Markup {
    let offer = |id: &str, span: &Span, moment: Moment, sentence: String| {
        html! {
            p {
                a id=(id) href=(link(member, span, moment)) { (sentence) }
                @if moment.unix_milliseconds > 0 { " " span.quiet { (time(moment.unix_milliseconds)) } }
            }
        }
    };
    html! {
        @if let Some(span) = spans.iter().rfind(|span| wanted.compare(span.end).is_lt()) {
            (offer("before", span, span.end, words::moment_before(language, span.end.revision)))
        }
        @if let Some(span) = spans.iter().find(|span| wanted.compare(span.start).is_gt()) {
            (offer("after", span, span.start, words::moment_after(language, span.start.revision)))
        }
    }
}
