//! The page Timeline: elections, the decisions of all protocols, and administrative changes in one list. It needs no leader.
//!
//! | module | job | shown to |
//! |---|---|---|
//! | `filter`, `selection` | the query; one page of the events | |
//! | `folders` | the names of namespaces | users who may open that protocol's data |
//! | this one | the diaries, and the HTML | everybody |
//! | `decisions` | the decision logs | the role reader, and in part a protocol's login |
//! | `audit` | the members' administrative lines | the role operator |

mod audit;
mod decisions;
mod filter;
mod folders;
mod selection;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use admin::time_format::{self, time_of_day};
use admin::{AuditReport, Role, Unavailable};
use frontend::security::audit::AdminLine;
use maud::{Markup, html};
use node::{DiaryEntry, DiaryKind};

use self::decisions::Access;
use self::filter::{AUDIT, Filter, MEMBERS};
use self::folders::TopFolders;
use self::selection::{Position, Selection};
use super::load::answers::Answers;
use super::why::{sentences, tone};
use crate::cluster::Snapshot;
use crate::html::{self, Page, Section, Table, Tone, text};
use crate::query::Link;
use crate::words::{Language, shell, timeline as words, why};
use crate::zone::Zone;
use crate::{Answer, Context, Need, Refusal, Routes};

/// The numbers of the first sources of each kind. The election logs have 0.
const FIRST_LOG: usize = 1;
const FIRST_AUDIT: usize = 1000;
/// The operation of `conclave snapshot save` in the audit log.
const BACKUP_OPERATION: &str = "GET /snapshot";
/// The interval at which an open page reads the events again.
const REFRESH: Duration = Duration::from_secs(5);
/// The page waits this long for one of `console.scans`.
const TURN_TIMEOUT: Duration = Duration::from_secs(5);

/// The members' last administrative lines.
pub(crate) type AuditAnswers = Answers<AuditReport>;

enum Event {
    Diary(Box<DiaryEntry>),
    /// The name and the title of its log; its subject, action, cause and evidence.
    Decision {
        source: (&'static str, &'static str),
        texts: [String; 4],
    },
    /// The service's title, and a line of its explanation.
    OfService(&'static str, String),
    /// The member, and its line.
    Audit(String, AdminLine),
}

/// The content of one page.
struct Found {
    language: Language,
    /// The start of the chosen span, in milliseconds since 1970.
    start: u64,
    events: Selection<Event>,
    /// The sentences of `conclave why` about the searched subject.
    answer: Vec<String>,
    /// Sentences about sources that fail now.
    gaps: Vec<String>,
    /// Sentences about events that the sources do not keep.
    limits: Vec<String>,
    /// The titles of the full logs, each with the time from which it is complete.
    evicted: Vec<(&'static str, u64)>,
}

impl Found {
    fn new(language: Language, filter: &Filter, now: u64) -> Found {
        let span = filter.span(now);
        let (answer, gaps, limits, evicted) = Default::default();
        let events = Selection::new(&span, filter.before);
        Found { language, start: *span.start(), events, answer, gaps, limits, evicted }
    }
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("timeline", Need::Monitor, show);
}

/// The timeline of a protocol or service, with a search for a subject or the name of an item.
pub(crate) fn link(source: &str, subject: impl AsRef<[u8]>) -> Link {
    Link::to("timeline").with("source", source).with("find", subject)
}

async fn show(context: Context) -> Answer {
    let language = context.language;
    let admin = context.admin();
    let filter = Filter::of(language, &context.query)?;

    let mut sources = vec![(MEMBERS, language.of(words::MEMBERS)), (AUDIT, language.of(words::AUDIT))];
    sources.extend(admin.components().map(|component| (component.name, component.title)));
    let shared = frontend::shared_protocols(&Vec::from_iter(admin.front_ends()));
    sources.extend(shared.iter().map(|shared| (shared.name, shared.title)));
    if let Some(unknown) = filter.source.as_ref().filter(|chosen| sources.iter().all(|(name, _)| name != chosen)) {
        return Err(Refusal::not_found(words::unknown_source(language, html::visible(unknown))));
    }

    let mut found = Found::new(language, &filter, time_format::now());
    let mut hidden = Vec::new();
    if filter.has(MEMBERS) {
        gather_diaries(&mut found, &context.console.cluster.look_with_diaries().await, &filter);
    }

    let is_only = |source| filter.source.as_deref() == Some(source);
    if admin.handle().is_none() {
        found.gaps.push(language.of(words::STARTING).to_owned());
    }
    if !is_only(MEMBERS) && !is_only(AUDIT) {
        if !context.allows(Need::Reader) {
            hidden.push(words::NEEDS_READER);
        }
        found = with_decisions(&context, &filter, found).await?;
    }

    if context.role() < Role::Operator {
        if filter.has(AUDIT) {
            hidden.push(words::NEEDS_OPERATOR);
        }
    } else if !is_only(MEMBERS) && admin.handle().is_some() {
        let own = Arc::clone(admin);
        let answers = context.console.audit.of_all(&context, "/audit", async move { Some(AuditReport::of(&own)) });
        audit::gather(&mut found, &answers.await?, &filter);
    }

    let body = html! {
        (html::heading(language.of(words::TITLE), html! { span.note { (language.of(words::ABOUT)) } }))
        (filter.form(language, &sources))
        @if !hidden.is_empty() {
            (html::notice(Tone::Unknown, html! {
                p id="hidden" {
                    @for sentence in hidden { (language.of(sentence)) " " }
                    a href=(context.login_link(None)) { (language.of(shell::LOG_IN)) }
                }
            }))
        }
        (html::live_list("events", results(found, &filter, &TopFolders::of(&context))))
    };
    context.show(Page::new(Section::Timeline, language.of(words::TITLE), body).live(REFRESH))
}

/// The steps of an election are on the page Why.
fn gather_diaries(found: &mut Found, snapshot: &Snapshot, filter: &Filter) {
    use DiaryKind as Kind;
    let is_step = |kind| {
        matches!(kind, Kind::Campaign | Kind::Tally | Kind::Vote | Kind::Refusal | Kind::PreVoteFailed | Kind::Follower)
            || matches!(kind, Kind::Connected | Kind::Readiness | Kind::Snapshot)
    };
    let language = found.language;
    let entries = snapshot.timeline.entries.iter().filter(|entry| !is_step(entry.kind));
    let mut entries: Vec<_> = entries.map(|entry| (entry.unix_milliseconds, entry)).collect();
    // A clock may have been set back.
    entries.sort_by_key(|(time, _)| *time);
    let is_chosen = |entry: &&DiaryEntry| {
        let kind = language.of(why::kind(entry.kind));
        let told = sentences::entry(language, entry);
        filter.search.matches(&[&entry.member, kind, &told, &entry.text])
    };
    found.events.offer(0, entries.into_iter().rev(), is_chosen, |entry| Event::Diary(Box::new(entry.clone())));
    for member in &snapshot.members {
        if !member.is_diary_asked(snapshot.now) || member.diary_error.is_some() {
            found.gaps.push(words::diary_missing(language, &member.name));
        }
    }
}

async fn with_decisions(context: &Context, filter: &Filter, mut found: Found) -> Result<Found, Refusal> {
    let language = context.language;
    let access = Access::of(context);
    let admin = Arc::clone(context.admin());
    if access.is_none() {
        return Ok(found);
    }
    let Some(member) = admin.handle().cloned() else { return Ok(found) };

    if !member.has_caught_up() || member.status().leader.is_none() {
        found.gaps.push(language.of(words::OUTDATED).to_owned());
    }
    let note = if filter.has_routine() { words::NO_WRITES } else { words::ROUTINE_HIDDEN };
    found.limits.push(language.of(note).to_owned());
    let turn = tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&context.console.scans).acquire_owned()).await;
    let Ok(Ok(turn)) = turn else {
        let sentence = crate::words::data::too_many_scans(language, context.console.settings.scans);
        return Err(Refusal::new(axum::http::StatusCode::SERVICE_UNAVAILABLE, sentence));
    };
    let filter = filter.clone();
    let gather = move || {
        let _turn = turn;
        decisions::gather(&mut found, &admin, &member, &access, &filter);
        found
    };
    Ok(tokio::task::spawn_blocking(gather).await.map_err(Unavailable::from)?)
}

fn results(found: Found, filter: &Filter, folders: &TopFolders) -> Markup {
    let Found { language, start, events, answer, gaps, mut limits, evicted } = found;
    limits.extend(evicted.into_iter().filter(|(_, oldest)| *oldest >= start).map(|(title, oldest)| {
        words::evicted(language, title, format!("{} {}", html::date(oldest), html::clock(oldest)))
    }));

    let (events, next) = events.finish();
    let titles = [words::TIME, words::SOURCE, words::EVENT];
    let mut table = titles.into_iter().fold(Table::new("timeline"), |table, title| table.column(language.of(title)));
    for (Position { unix_milliseconds: time, .. }, event) in &events {
        let time =
            html! { time { span.quiet { (html::date(*time)) } " " (time_of_day(Zone::current().shift(*time))) } };
        table.row([time].into_iter().chain(cells(language, event, folders)));
    }

    html! {
        @if !gaps.is_empty() {
            (html::notice(Tone::Warning, html! { div id="gaps" { @for gap in &gaps { div { (text(gap)) } } } }))
        }
        @if let Some((first, rest)) = answer.split_first() {
            div id="explanation" lang="en" { p.lead { (text(first)) } p.quiet { @for sentence in rest { (text(sentence)) " " } } }
        }
        @if table.is_empty() { (html::empty(language.of(words::NOTHING))) } @else { (table) }
        p.row {
            @if filter.before.is_some() { a.button href=(filter.link()) { (language.of(why::NEWEST)) } }
            @if let Some(next) = next {
                a.button id="older" href=(filter.link().with("before", next.to_string())) { (language.of(why::OLDER)) }
            }
        }
        @if !limits.is_empty() {
            ul.plain.note id="limits" aria-label=(language.of(words::LIMITS)) { @for limit in &limits { li { (text(limit)) } } }
        }
    }
}

/// The source of an event, and its text.
fn cells(language: Language, event: &Event, folders: &TopFolders) -> [Markup; 2] {
    let (source, content) = match event {
        Event::Diary(entry) => {
            let kind = language.of(why::kind(entry.kind));
            let content = html! {
                @if let Some(tone) = tone(entry.kind) { (html::badge(tone, kind)) } @else { span.quiet { (kind) } }
                " · " (text(sentences::entry(language, entry)))
            };
            (entry.member.as_str(), content)
        }
        Event::Decision { source: (name, title), texts: [subject, action, cause, evidence] } => {
            let content = html! {
                (folders.tag(name, subject)) a href=(link(name, subject)) { (html::name(subject)) } " " span lang="en" { (text(action)) }
                div.note {
                    (language.of(words::CAUSE)) span lang="en" { (text(cause)) ". " }
                    @if !evidence.is_empty() { (language.of(words::EVIDENCE)) span lang="en" { (text(evidence)) "." } }
                }
            };
            (*title, content)
        }
        Event::OfService(title, line) => (*title, html! { span lang="en" { (text(line)) } }),
        Event::Audit(member, line) => (language.of(words::AUDIT), audit_line(language, member, line, folders)),
    };
    [html! { span.nowrap { (text(source)) } }, content]
}

fn audit_line(language: Language, member: &str, line: &AdminLine, folders: &TopFolders) -> Markup {
    let outcome = match line.outcome.as_str() {
        "ok" => None,
        "partial" => Some(words::PARTIAL),
        "failed" if line.protocol == "console" && matches!(line.operation.as_str(), "edit" | "create") => {
            Some(words::NOT_SAVED)
        }
        "failed" => Some(words::FAILED),
        _ => Some(words::UNKNOWN),
    };

    let author = match line.user.as_str() {
        "" => words::by_nobody(language, &line.address, member),
        user => words::by(language, user, &line.address, member),
    };
    let operation = if line.operation == BACKUP_OPERATION { "save a backup" } else { &line.operation };

    html! {
        span lang="en" { span.quiet { (text(&line.protocol)) } " · " (text(operation)) }
        @for (number, subject) in line.subjects.iter().enumerate() {
            // A change through the console has its protocol as the first subject.
            (if number == 0 { ": " } else { ", " }) (folders.tag(&line.subjects[0], subject)) (html::name(subject))
        }
        @if line.more_subjects > 0 { " " (words::more_subjects(language, line.more_subjects)) }
        @if let Some(outcome) = outcome { " " (html::badge(Tone::Warning, language.of(outcome))) }
        div.note { (text(author)) }
    }
}
