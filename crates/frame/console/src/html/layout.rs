//! Layout around each page: the menu, the login, the switches of language and theme, and the texts that the script needs.

use maud::{DOCTYPE, Markup, html};

use super::figures::{PLACEHOLDER, age_patterns};
use super::{Page, form, text, visible};
use crate::assets::{ICON, SCRIPT, STYLE};
use crate::preferences::{self, Theme};
use crate::query::Link;
use crate::words::{Language, Text, shell as words};
use crate::zone::Zone;

/// The entry of the menu to which a page belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Overview,
    Why,
    Timeline,
    Data,
    Clients,
    Slow,
    Members,
    Backups,
    Accounts,
    /// No entry.
    Other,
}

/// The entries of the menu, each with its page and its title. The keys `g` and the page's first letter open it.
const MENU: [(Section, &str, Text); 9] = [
    (Section::Overview, "overview", words::OVERVIEW),
    (Section::Why, "why", words::WHY),
    (Section::Timeline, "timeline", crate::words::timeline::TITLE),
    (Section::Data, "data", words::DATA),
    (Section::Clients, "clients", words::CLIENTS),
    (Section::Slow, "slow", words::SLOW),
    (Section::Members, "members", words::MEMBERS),
    (Section::Backups, "backups", words::BACKUPS),
    (Section::Accounts, "accounts", crate::words::accounts::OPERATORS),
];

/// The facts of a request that the layout shows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Viewer {
    pub(crate) language: Language,
    pub(crate) theme: Theme,
    pub(crate) ensemble: String,
    /// The member that answers.
    pub(crate) member: String,
    pub(crate) is_read_only: bool,
    /// The entries of the menu that the user may not open.
    pub(crate) closed: Vec<Section>,
    /// The logins of the session.
    pub(crate) users: Vec<String>,
    pub(crate) form_token: Option<String>,
    /// The page to which the switches and the login return.
    pub(crate) here: Link,
    /// The names of the other members, and the URLs of their consoles. Only a live page has them.
    pub(crate) other_consoles: Vec<(String, String)>,
}

impl Viewer {
    fn menu(&self) -> impl Iterator<Item = (Section, &'static str, Text)> {
        MENU.into_iter().filter(|(section, ..)| !self.closed.contains(section))
    }

    /// The current page, without a choice of language or theme that would undo a later one.
    fn return_link(&self) -> Link {
        self.here.clone().without(preferences::LANGUAGE).without(preferences::THEME).without(preferences::ZONE)
    }
}

pub(super) fn document(page: &Page, viewer: &Viewer) -> Markup {
    let language = viewer.language;
    html! {
        (DOCTYPE)
        html lang=(language.tag()) data-theme=(viewer.theme.code()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (visible(&page.title)) " · " (visible(&viewer.ensemble)) " · Conclave" }
                link rel="icon" href=(ICON.link());
                link rel="stylesheet" href=(STYLE.link());
                script type="module" src=(SCRIPT.link()) {}
            }
            body data-ages=(age_patterns(language)) data-copied=(language.of(words::COPIED)) {
                a.skip href="#content" { (language.of(words::SKIP)) }
                (header(page, viewer))
                main id="content" {
                    @if page.is_live() { (outage(viewer)) }
                    (page.body)
                }
                (footer(viewer))
                (shortcuts(viewer))
            }
        }
    }
}

/// The hidden notice of a live page that gets no updates.
fn outage(viewer: &Viewer) -> Markup {
    let language = viewer.language;
    html! {
        p.notice id="stale" data-tone="warning" role="alert" hidden data-text=(words::no_answer_since(language, PLACEHOLDER))
            data-silent=(words::silent(language, visible(&viewer.member))) {}
        @if !viewer.other_consoles.is_empty() {
            p.row id="other-consoles" hidden {
                (language.of(words::OTHER_CONSOLES))
                @for (member, url) in &viewer.other_consoles { a href=(url) { (text(member)) } }
            }
        }
    }
}

fn header(page: &Page, viewer: &Viewer) -> Markup {
    let language = viewer.language;
    html! {
        header.top {
            a.brand href=(Link::default()) { img src=(ICON.link()) alt="Conclave" width="20" height="20"; (text(&viewer.ensemble)) }
            nav id="menu" aria-label=(language.of(words::MENU)) {
                @for (section, target, title) in viewer.menu() {
                    a href=(target) data-key=(&target[..1]) aria-current=[(section == page.section).then_some("page")] {
                        (language.of(title))
                    }
                }
            }
            div.row.note {
                @if let Some(schedule) = &page.schedule {
                    span.badge id="live" hidden data-every=(schedule.every.as_millis())
                        data-live=(language.of(words::LIVE)) data-paused=(language.of(words::PAUSED)) {}
                }
                @if viewer.is_read_only { span.tag id="read-only" { (language.of(words::READ_ONLY)) } }
                @for other in Language::ALL.into_iter().filter(|other| *other != language) {
                    a id="language" lang=(other.tag()) href=(viewer.return_link().with(preferences::LANGUAGE, other.code())) {
                        (other.of(words::LANGUAGE))
                    }
                }
                (session(viewer))
            }
        }
    }
}

fn session(viewer: &Viewer) -> Markup {
    let language = viewer.language;
    let login = Link::to("login");
    let here = viewer.return_link();
    let link = if here.page() == login.page() { here } else { login.with("next", here.to_string()) };
    if viewer.users.is_empty() {
        return html! { a id="log-in" href=(link) { (language.of(words::LOG_IN)) } };
    }
    html! {
        a id="user" href=(link) title=(visible(viewer.users.join(", "))) { (text(viewer.users.join(", "))) }
        (form(viewer, &Link::to("logout"), html! { button.link id="log-out" data-ask=(language.of(words::ASK_LOG_OUT)) { (language.of(words::LOG_OUT)) } }))
    }
}

fn footer(viewer: &Viewer) -> Markup {
    let language = viewer.language;
    let title = |theme| match theme {
        Theme::System => words::SYSTEM,
        Theme::Light => words::LIGHT,
        Theme::Dark => words::DARK,
    };
    html! {
        footer.bottom.row.note {
            p {
                (words::served_by(language, env!("CARGO_PKG_VERSION"), visible(&viewer.member), Zone::current()))
                @if viewer.is_read_only { " " (language.of(words::READ_ONLY_KEY)) }
            }
            button.link id="show-shortcuts" type="button" { (language.of(words::SHORTCUTS)) }
            nav.switch id="zones" data-zone=(Zone::current().code()) aria-label=(language.of(words::ZONE)) {
                @let is_utc = Zone::current() == Zone::default();
                a href=(viewer.return_link().with(preferences::ZONE, "0")) aria-current=[is_utc.then_some("true")] { "UTC" }
                // The script appends the browser's offset.
                a id="local-time" hidden href=(viewer.return_link().with(preferences::ZONE, ""))
                    aria-current=[(!is_utc).then_some("true")] { (language.of(words::LOCAL_TIME)) }
            }
            nav.switch id="themes" aria-label=(language.of(words::THEME)) {
                @for theme in Theme::ALL {
                    a href=(viewer.return_link().with(preferences::THEME, theme.code()))
                        aria-current=[(theme == viewer.theme).then_some("true")] { (language.of(title(theme))) }
                }
            }
        }
    }
}

fn shortcuts(viewer: &Viewer) -> Markup {
    let language = viewer.language;
    html! {
        dialog id="shortcuts" aria-labelledby="shortcuts-title" {
            h2 id="shortcuts-title" { (language.of(words::SHORTCUTS)) }
            dl.facts {
                @for (_, target, title) in viewer.menu() {
                    dt { kbd { "g" } " " kbd { (&target[..1]) } } dd { (language.of(title)) }
                }
                dt { kbd { "/" } } dd { (language.of(words::SEARCH)) }
                dt { kbd { "?" } } dd { (language.of(words::SHORTCUTS)) }
            }
            form method="dialog" { button { (language.of(words::CLOSE)) } }
        }
    }
}
