//! The page Overview: the state of the cluster in one sentence, the open problems, the members and the last hour. It needs no leader.
//!
//! | module | job |
//! |---|---|
//! | `verdict` | the first sentence, and the state of this member |
//! | `to_do` | the problems that need a person |
//! | `members` | the table of members |
//! | `figures` | the four large figures |
//! | `protocols` | the table of protocols, and the lines that connect a client |

mod figures;
mod members;
mod protocols;
#[cfg(test)]
mod tests;
mod to_do;
mod verdict;

use std::time::Duration;

use admin::Role;
use admin::why::{Statement, statements};
use frontend::{Component, FrontEnd};
use maud::{Markup, html};

use super::why::sentences;
use crate::charts::{Lanes, charts};
use crate::cluster::Snapshot;
use crate::html::{Page, Section, live, section, text, visible};
use crate::query::Link;
use crate::words::{Language, overview as words, shell};
use crate::{Answer, Context, Need, Routes};

/// The mark of a figure that is not known.
const NONE: &str = "–";
const HOUR_MILLISECONDS: u64 = 3_600_000;

/// All that the page shows, as plain values.
struct Input<'a> {
    language: Language,
    snapshot: &'a Snapshot,
    /// All protocols of the program.
    front_ends: &'a [&'static FrontEnd],
    /// The same, and the services.
    components: &'a [Component],
    /// The viewer may see the names of users' data.
    shows_names: bool,
    /// The role of a client of the admin address without a certificate.
    anonymous_role: Role,
    /// The start of this member, in milliseconds since 1970.
    started: u64,
}

impl Input<'_> {
    fn component(&self, name: &str) -> Option<Component> {
        self.components.iter().copied().find(|component| component.name == name)
    }

    /// Another member may have a protocol that this program lacks.
    fn title(&self, protocol: &str) -> String {
        let shared = || frontend::shared_protocols(self.front_ends).into_iter().find(|shared| shared.name == protocol);
        let title = self.component(protocol).map(|one| one.title).or_else(|| Some(shared()?.title));
        visible(title.unwrap_or(protocol))
    }
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("overview", Need::Monitor, show);
}

async fn show(context: Context) -> Answer {
    let cluster = &context.console.cluster;
    let admin = context.admin();
    let language = context.language;
    let changes = cluster.changes();
    let snapshot = cluster.look().await;
    let front_ends = Vec::from_iter(admin.front_ends());
    let components = Vec::from_iter(admin.components());
    let body = body(&Input {
        language,
        snapshot: &snapshot,
        front_ends: &front_ends,
        components: &components,
        shows_names: context.allows(Need::Reader),
        anonymous_role: admin.anonymous_role(),
        started: admin.started_unix_milliseconds(),
    });
    let page = Page::new(Section::Overview, language.of(shell::OVERVIEW), body);
    context.show(page.live_at(Duration::from_secs(1), changes))
}

fn body(input: &Input<'_>) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let tasks = to_do::tasks(input);
    let history = words::history_of(language, visible(&snapshot.own));
    html! {
        (live("state", html! { (verdict::markup(input, &tasks)) (to_do::markup(input, &tasks)) }))
        (live("member-list", members::markup(input)))
        (live("change", last_change(input)))
        (live("figures", figures::markup(input)))
        (section("history", &history, live("charts", charts(language, snapshot))))
        (live("protocol-list", protocols::table(input)))
        (protocols::examples(input))
    }
}

/// The first sentence of the page Why. Without a leader, also the last votes.
fn last_change(input: &Input<'_>) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let diaries = snapshot.diaries();
    let all = statements(&diaries, &snapshot.timeline.entries);
    let told = |statement: &Statement<'_>| text(sentences::statement(language, *statement, snapshot));
    let votes = all.iter().filter(|statement| matches!(statement, Statement::NotElected(_)));
    let content = html! {
        p id="last-change" {
            @if let Some(first) = all.first() { (told(first)) " " }
            a.nowrap href=(Link::to("why")) { (language.of(shell::WHY)) }
        }
        @for statement in votes { p.quiet { (told(statement)) } }
        (Lanes::new(language, snapshot, HOUR_MILLISECONDS).markup(false))
    };
    section("leaders", language.of(words::LAST_CHANGE), content)
}
