//! Explanation of one item, as `conclave why` gives it: the causes of its state, from this member's own state.

use frontend::view::browser::{Caller, Entry};
use frontend::{ProtocolView, UnknownSubject};
use maud::{Markup, html};

use super::item::{Tab, tabs};
use super::place::Place;
use super::protocol::Protocol;
use crate::html::{self, Table};
use crate::query::Link;
use crate::words::data as words;
use crate::{Answer, Context, Need, Refusal};

pub(super) async fn show(context: Context) -> Answer {
    // The subject comes from the item, so the protocol has checked the caller.
    let place = Place::of(context)?;
    let name = place.name()?;
    let caller = place.caller()?;
    let Some(entry) = place.find(&caller, name).await.map_err(|error| place.refusal(&error))? else {
        return Ok(crate::redirect(&timeline_of_missing(&place, &caller, name).await));
    };
    let explanation = match subject(&place, &entry) {
        Some(subject) => explanation(&place.protocol, subject).await?,
        None => html::empty(place.say(words::NO_EXPLANATION)),
    };
    let body =
        html! { (html::heading(place.title(name), html! {})) (tabs(&place, name, true, Tab::Why)) (explanation) };
    place.context().show(place.page(name, &body))
}

/// The search of the timeline for an item that does not exist: for its subject if the protocol knows that, or else for its name.
pub(super) async fn timeline_of_missing(place: &Place, caller: &Caller, name: &[u8]) -> Link {
    let subject = place.new_item(caller, name).await.ok().and_then(|entry| entry.subject);
    crate::pages::timeline::link(place.protocol.name(), subject.as_ref().map_or(name, String::as_bytes))
}

/// The subject of an item, if the user may have it explained. The role reader gets any subject from `conclave why` too.
pub(super) fn subject<'a>(place: &Place, entry: &'a Entry) -> Option<&'a str> {
    let subject = entry.subject.as_deref()?;
    if entry.is_subject_hidden && !place.context().allows(Need::Reader) {
        return None;
    }
    Some(subject)
}

async fn explanation(protocol: &Protocol, subject: &str) -> Result<Markup, Refusal> {
    let admin = protocol.context.admin();
    let component = protocol.component;
    let subject = subject.to_owned();
    let member = admin.handle().cloned().ok_or(Refusal::Starting)?;
    let start = format!("{}{}: ", admin::LOCAL_SENTENCE, admin.member());
    let explain = move |view: &dyn ProtocolView| {
        let mut explanation = (component.explain)(&member.view(), &subject)?;
        explanation.answer.extend(view.explain_local(&subject).iter().map(|line| format!("{start}{line}")));
        Ok::<_, UnknownSubject>(explanation)
    };
    let Ok(explanation) = admin.call(protocol.name(), explain).await? else {
        return Ok(html::empty(protocol.say(words::NO_EXPLANATION)));
    };
    let mut events = Table::new("events").column(protocol.say(words::TIME)).column(protocol.say(words::EVENT));
    for event in explanation.events.iter().rev() {
        events.row([html::time(event.unix_milliseconds), html! { span lang="en" { (html::text(&event.text)) } }]);
    }
    Ok(html! {
        div id="explanation" lang="en" { @for sentence in &explanation.answer { p { (html::text(sentence)) } } }
        @if !events.is_empty() { (events) }
    })
}
