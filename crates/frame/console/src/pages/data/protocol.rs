//! Protocol of a request, and the parts that all of its pages have.

use frontend::FrontEnd;
use maud::{Markup, html};

use crate::html::{self, Page, Section, Tone};
use crate::query::Link;
use crate::words::{Text, data as words};
use crate::{Context, Refusal};

/// A request for the data of one served protocol.
#[derive(Clone)]
pub(super) struct Protocol {
    pub(super) context: Context,
    pub(super) front_end: &'static dyn FrontEnd,
}

impl Protocol {
    /// The protocols that this member serves.
    pub(super) fn all(context: &Context) -> impl Iterator<Item = Protocol> {
        context.admin().protocols().map(|options| Protocol { context: context.clone(), front_end: options.front_end })
    }

    /// The protocol that the query names.
    pub(super) fn of(context: Context) -> Result<Protocol, Refusal> {
        let name = context.query.required("protocol")?;
        let found = context.admin().protocols().find(|options| options.front_end.name().as_bytes() == name);
        let unknown = || Refusal::not_found(words::unknown_protocol(context.language, html::visible(name)));
        let front_end = found.ok_or_else(unknown)?.front_end;
        Ok(Protocol { context, front_end })
    }

    pub(super) fn name(&self) -> &'static str {
        self.front_end.name()
    }

    /// The text in the language of the request.
    pub(super) fn say(&self, text: Text) -> &'static str {
        self.context.language.of(text)
    }

    /// A link to a page of this protocol.
    pub(super) fn link(&self, page: &'static str) -> Link {
        Link::to(page).with("protocol", self.name())
    }

    /// A page below the links to all protocols and to this one's lists. Each list has a name and a title.
    pub(super) fn page(
        &self,
        lists: impl IntoIterator<Item = (&'static str, &'static str)>,
        current: &str,
        title: String,
        body: &Markup,
    ) -> Page {
        let protocols = self.context.admin().protocols().map(|options| {
            let name = options.front_end.name();
            (Link::to("data").with("protocol", name), options.front_end.title().to_owned(), name == self.name())
        });
        let lists = lists
            .into_iter()
            .map(|(name, title)| (self.link("data").with("collection", name), title.to_owned(), name == current));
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
        Refusal::not_found(words::unknown_list(self.context.language, self.front_end.title(), name))
    }
}
