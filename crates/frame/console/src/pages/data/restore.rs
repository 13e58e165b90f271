//! Restore of a folder from the history: the form, the preview and the writes. The server keeps nothing between the steps.
//!
//! The page never overwrites. So its writes need no token of the preview: an item that a client has written since then stays.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use admin::time_format;
use frontend::view::browser::restore::{self, Effect, Moment, Present, Saved, SavedPage, SavedQuery, Written};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller};
use maud::{Markup, html};

use super::commands::messages::parse_moment;
use super::confirm::Question;
use super::place::Place;
use crate::html::{self, Tone};
use crate::words::data as words;
use crate::{Answer, Context, Refusal};

/// The names that a preview shows.
const NAMES_MAX: usize = 50;
/// One call of the protocol begins no further write after this time.
const WRITE_TIME: Duration = Duration::from_secs(5);

/// One page of the history. The error for a moment that is gone names the member's backup.
pub(super) async fn saved(
    place: &Place,
    caller: &Caller,
    moment: Moment,
    query: SavedQuery,
) -> BrowseResult<SavedPage> {
    let caller = caller.clone();
    let turn = place.turn().await?;
    let page = place.call(move |browser, _| {
        let _turn = turn;
        browser.saved(&caller, moment, &query)
    });
    match page.await {
        Err(error) if error.kind == BrowseErrorKind::Compacted => {
            let remedy = match place.context().admin().archive().await.archive {
                Some(archive) => format!("Use the continuous backup: conclave data restore --from {}", archive.folder),
                None => "Use a backup: conclave data restore --from FILE".to_owned(),
            };
            Err(BrowseError::new(error.kind, format_args!("{error}. {remedy}")))
        }
        page => page,
    }
}

pub(super) async fn compare(place: &Place, caller: &Caller, items: Vec<Saved>) -> BrowseResult<Vec<(Saved, Present)>> {
    let caller = caller.clone();
    let compared = place.call(move |browser, _| Ok((browser.compare(&caller, &items)?, items)));
    compared.await.map(|(present, items)| items.into_iter().zip(present).collect())
}

/// Writes the first items, and one line in the log. The line names the prefix that all items have, whatever folder the client has named.
pub(super) async fn write(place: &Place, caller: &Caller, items: Vec<Saved>) -> BrowseResult<Written> {
    let caller = caller.clone();
    let deadline = Instant::now() + WRITE_TIME;
    let first = items.first().map(|item| item.name.to_vec()).unwrap_or_default();
    let shared = |item: &Saved| first.iter().zip(item.name.iter()).take_while(|(one, other)| one == other).count();
    let prefix = &first[..items.iter().map(shared).min().unwrap_or(0)];
    let outcome = place.run(|browser, _| async move { restore::write_all(&*browser, &caller, &items, deadline).await });
    let outcome = outcome.await;

    let count = outcome.as_ref().map_or(String::new(), |written| format!("{} items ", written.restored));
    let subject = [place.collection.name.as_bytes(), b" ", prefix, b": ", count.as_bytes(), b"from ", &first].concat();
    let protocol = place.protocol.name();
    match &outcome {
        Ok(_) => place.context().log_change("restore folder", Some(protocol), &subject, Ok(())),
        Err(error) => place.context().log_failure("restore folder", protocol, &subject, error),
    }
    outcome
}

/// The effects on all pages of a folder.
#[derive(Default)]
struct Tally {
    effects: BTreeMap<Effect, usize>,
    leased: u64,
    /// The first items that come back.
    names: Vec<Vec<u8>>,
}

/// Goes through the folder's history. With `writes`, each page is written before the next one is read.
async fn walk(place: &Place, moment: Moment, writes: bool) -> Result<Tally, Refusal> {
    let caller = place.changing_caller()?;
    let folder = place.folder()?;
    let refusal = |error| place.refusal(&error);
    let mut tally = Tally::default();
    let mut start = Some(Vec::new());
    while let Some(from) = start {
        let query = SavedQuery { prefix: folder.to_vec(), start: from, ..SavedQuery::default() };
        let page = saved(place, &caller, moment, query).await.map_err(refusal)?;
        start = page.next.map(|next| next.0);
        tally.leased += page.leased;

        let mut missing = Vec::new();
        for (mut item, present) in compare(place, &caller, page.items).await.map_err(refusal)? {
            match item.plan(present, false) {
                Some(Effect::Create) => missing.push(item),
                Some(effect) => *tally.effects.entry(effect).or_default() += 1,
                None => {}
            }
        }
        let room = NAMES_MAX - tally.names.len();
        tally.names.extend(missing.iter().take(room).map(|item| item.name.to_vec()));

        while !missing.is_empty() {
            let all = Written { restored: missing.len(), kept: 0 };
            let done = if writes { write(place, &caller, missing.clone()).await.map_err(refusal)? } else { all };
            *tally.effects.entry(Effect::Create).or_default() += done.restored;
            *tally.effects.entry(Effect::Keep).or_default() += done.kept;
            missing.drain(..done.restored + done.kept);
        }
    }
    Ok(tally)
}

impl Tally {
    fn facts(&self, place: &Place) -> Markup {
        let count = |effect| self.effects.get(&effect).map_or(0, |count| *count as u64);
        let facts = [
            (words::ITEMS_RESTORED, count(Effect::Create)),
            (words::ITEMS_KEPT, count(Effect::Keep)),
            (words::ITEMS_LEASED, self.leased),
        ];
        html! {
            div id="effects" { (html::facts(facts.map(|(title, count)| (place.say(title), html! { (html::count(count)) })))) }
            ul id="names" { @for name in &self.names { li { (html::name(name)) } } }
        }
    }
}

fn moment(place: &Place, text: &str) -> Result<Moment, Refusal> {
    parse_moment(text, time_format::now()).ok_or_else(|| Refusal::invalid(place.say(words::MOMENT_HINT)))
}

/// The form, or the preview of the moment that the query names.
pub(super) async fn ask(context: Context) -> Answer {
    let place = Place::of(context)?;
    let folder = place.folder()?;
    place.changing_caller()?;
    let Some(typed) = place.context().query.text("at") else { return form(&place, folder) };
    let moment = moment(&place, typed)?;
    let tally = walk(&place, moment, false).await?;

    // A span such as 10m must not move on while the user reads.
    let at = match moment {
        Moment::Revision(revision) => revision.to_string(),
        Moment::UnixMilliseconds(time) => time_format::date_and_time(time),
    };
    let content = html! { p { (place.say(words::RESTORE_FOLDER_EFFECT)) " " strong { (at) } } (tally.facts(&place)) };
    let action = place.folder_link("restore-folder-confirmed", folder).with("at", at);
    Question::new(words::RESTORE_FOLDER, content, action, place.folder_link("data", folder)).show(&place, folder)
}

fn form(place: &Place, folder: &[u8]) -> Answer {
    let input = html! { input id="at" name="at" value="10m" required spellcheck="false" autocomplete="off"; };
    let controls = html! { (html::field(place.say(words::MOMENT), input)) (html::button(place.say(words::PREVIEW))) };
    let body = html! {
        (html::heading(html! { (place.say(words::RESTORE_FOLDER)) " " (place.title(folder)) }, html! {}))
        p { (place.say(words::MOMENT_HINT)) }
        (html::search_form(&place.folder_link("restore-folder", folder), controls))
    };
    place.context().show(place.page(folder, &body))
}

pub(super) async fn confirmed(context: Context) -> Answer {
    let place = Place::of(context)?;
    let folder = place.folder()?;
    let moment = moment(&place, place.context().query.text("at").unwrap_or_default())?;
    let tally = walk(&place, moment, true).await?;
    let body = html! {
        (html::heading(html! { (place.say(words::RESTORE_FOLDER)) " " (place.title(folder)) }, html! {}))
        (html::notice(Tone::Well, html! { p id="done" role="status" { (place.say(words::FOLDER_RESTORED)) } }))
        (tally.facts(&place))
        div.row { (place.button("back", &place.folder_link("data", folder), crate::words::tasks::BACK)) }
    };
    place.context().show(place.page(folder, &body))
}
