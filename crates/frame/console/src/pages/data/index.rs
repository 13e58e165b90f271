//! Index of the data: the protocols that this member serves, each with its lists.

use maud::{Markup, html};

use super::protocol::Protocol;
use crate::html::{self, Page, Section, Table, Tone};
use crate::words::{data as words, shell};
use crate::{Answer, Context};

pub(super) fn show(context: &Context) -> Answer {
    let say = |text| context.language.of(text);
    let mut table = Table::new("protocols").column(say(words::PROTOCOL)).column(say(words::LISTS));
    for protocol in Protocol::all(context) {
        table.row([html! { a href=(protocol.link("data")) { (protocol.component.title) } }, lists(&protocol)]);
    }
    let body = html! {
        (html::heading(say(shell::DATA), html! {}))
        @if table.is_empty() { (html::empty(say(words::NO_PROTOCOLS))) } @else { (table) }
    };
    context.show(Page::new(Section::Data, say(shell::DATA), body))
}

fn lists(protocol: &Protocol) -> Markup {
    let Ok(Some(browser)) = protocol.context.admin().browser(protocol.name()) else {
        return html::badge(Tone::Unknown, protocol.say(words::PORTS_CLOSED));
    };
    let lists = protocol.open_lists(&*browser);
    let base = protocol.base();
    html! {
        div.row {
            @if lists.is_empty() && browser.has_login() {
                a href=(protocol.context.login_link(Some(base.name))) { (words::log_in_to(protocol.context.language, base.title)) }
            }
            @for list in lists { a href=(protocol.link("data").with("collection", list.name)) { (protocol.say(list.title)) } }
        }
    }
}
