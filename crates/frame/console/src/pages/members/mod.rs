//! The page Members, and the orders that change the members. Each order has a preview, and is confirmed by the member's name.
//!
//! | module | job |
//! |---|---|
//! | `list` | the quorum and the table of members |
//! | `recovery` | the way out of a lost quorum |
//! | `order` | an order in a query, and the sentence of its refusal |
//! | `add` | the form for a new member, and its configuration file |
//! | `confirm` | the preview of an order, and its execution |

mod add;
mod confirm;
mod list;
mod order;
mod recovery;
#[cfg(test)]
mod tests;

use admin::Report;
use maud::{Markup, html};

use crate::cluster::Snapshot;
use crate::words::members as words;
use crate::{Context, Need, Refusal, Routes};

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("members", Need::Monitor, list::show);
    routes.page("member-add", Need::Operator, add::show);
    routes.page("member-file", Need::Operator, add::show_file);
    routes.page("member-preview", Need::Operator, confirm::show);
    routes.change("member-confirmed", Need::Operator, confirm::carry_out);
}

/// The status of the most current member: the leader's, if that answers.
fn status(snapshot: &Snapshot) -> Result<&Report, Refusal> {
    snapshot.current().ok_or(Refusal::Starting)
}

/// The reason why a page has no buttons. In read-only mode the layout gives it.
pub(super) fn session_note(context: &Context) -> Markup {
    html! {
        @if !context.is_read_only() && !context.may_change(None) {
            p.note id="needs-operator" { (context.language.of(words::NEEDS_OPERATOR)) }
        }
    }
}
