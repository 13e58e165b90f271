//! Protocol or service of a request, and the parts that all of its pages have.

use frontend::view::Browser;
use frontend::view::browser::Collection;
use frontend::{Component, FrontEnd};
use maud::{Markup, html};

use crate::html::{self, Page, Section, Tone};
use crate::query::Link;
use crate::words::{Text, data as words};
use crate::{Context, Refusal};

/// A request for the data of one served protocol or service.
#[derive(Clone)]
pub(super) struct Protocol {
    pub(super) context: Context,
    pub(super) component: Component,
}

/// The base of a service checks the console's users. So a service has pages only where its base is served.
fn served(context: &Context) -> impl Iterator<Item = Component> {
    let is_served = |name| context.admin().protocols().any(|options| options.front_end.name == name);
    context.admin().served_components().filter(move |component| is_served(component.base().name))
}

impl Protocol {
    /// The protocols that this member serves and the user may open, and the services on them.
    pub(super) fn all(context: &Context) -> impl Iterator<Item = Protocol> {
        let open = served(context).filter(|component| context.may_open(component.base().name));
        open.map(|component| Protocol { context: context.clone(), component })
    }

    /// The protocol that the query names.
    pub(super) fn of(context: Context) -> Result<Protocol, Refusal> {
        let name = context.query.required("protocol")?;
        let found = served(&context).find(|component| component.name.as_bytes() == name);
        let unknown = || Refusal::not_found(words::unknown_protocol(context.language, html::visible(name)));
        Ok(Protocol { component: found.ok_or_else(unknown)?, context })
    }

    pub(super) fn name(&self) -> &'static str {
        self.component.name
    }

    /// The protocol whose login counts.
    pub(super) fn base(&self) -> &'static FrontEnd {
        self.component.base()
    }

    /// The lists that the user may open.
    pub(super) fn open_lists(&self, browser: &dyn Browser) -> Vec<&'static Collection> {
        let base = self.base().name;
        let caller = self.context.caller(base).unwrap_or_else(|_| self.context.login_caller(base));
        browser.collections().iter().filter(|list| browser.may_open(&caller, list.name)).collect()
    }

    /// The text in the language of the request.
    pub(super) fn say(&self, text: Text) -> &'static str {
        self.context.language.of(text)
    }

    /// A link to a page of this protocol.
    pub(super) fn link(&self, page: &'static str) -> Link {
        Link::to(page).with("protocol", self.name())
    }

    /// A page below the links to all protocols and to this one's lists. Each list has a link and a title, and may be the current one.
    pub(super) fn page(
        &self,
        lists: impl IntoIterator<Item = (Link, String, bool)>,
        title: String,
        body: &Markup,
    ) -> Page {
        let protocols = Protocol::all(&self.context).map(|Protocol { component, .. }| {
            let name = component.name;
            (Link::to("data").with("protocol", name), component.title.to_owned(), name == self.name())
        });
        let body = html! {
            div.row.sources {
                (html::tabs(self.say(words::PROTOCOLS), protocols))
                (html::tabs(self.say(words::LISTS), lists))
            }
            (html::live("state", self.state_notice()))
            (body)
        };
        Page::new(Section::Data, title, body)
    }

    /// A warning if the member's state may be old. Without it, a list after a restart would look like lost data.
    fn state_notice(&self) -> Markup {
        let warning = match self.context.admin().handle() {
            Some(member) if !member.has_caught_up() => words::NOT_CAUGHT_UP,
            Some(member) if member.status().leader.is_none() => words::NO_LEADER_NOW,
            _ => return html! {},
        };
        html::notice(Tone::Warning, html! { p id="outdated" { (self.say(warning)) } })
    }

    /// The refusal of a list that the protocol does not have.
    pub(super) fn unknown_list(&self) -> Refusal {
        let name = html::visible(self.context.query.bytes("collection").unwrap_or_default());
        Refusal::not_found(words::unknown_list(self.context.language, self.component.title, name))
    }
}
