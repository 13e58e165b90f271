//! Pages for the data of the protocols: lists, items, histories and changes. They use only a protocol's typed view.
//!
//! | module | job |
//! |---|---|
//! | `protocol`, `place` | the protocol and the collection of a request: links, calls and errors |
//! | `index`, `list`, `choices`, `pager` | all protocols; a folder or a search; its top folder and its selected rows; its other pages |
//! | `item`, `history`, `explain` | one item, its versions, and the causes of its state |
//! | `clients`, `grid` | the clients of one item on all members; its nodes and replicas |
//! | `edit`, `confirm` | the editor; restores, deletions and actions |
//! | `sizes` | the sizes of folders |
//! | `undo`, `restore` | the undo of a deletion; the calls that it shares with `commands` |
//! | `commands` | the same reads and changes as JSON, for `conclave data` |
//! | `task` | the tasks of a protocol, with inputs and a preview |
//! | `editor`, `syntax` | colours and drafts in the browser; the checks of YAML, JSON, XML, TOML and properties |
//! | `rows`, `value` | tables of rows; values and their differences as HTML |
//! | `encoding`, `notation`, `diff` | the text of an editor; JSON and hex dumps; the comparison of two values |

mod choices;
mod clients;
pub(crate) mod commands;
mod confirm;
mod diff;
mod edit;
pub(crate) mod editor;
mod encoding;
mod explain;
mod grid;
mod history;
mod index;
mod item;
mod list;
mod notation;
mod pager;
mod place;
mod protocol;
mod restore;
pub(crate) mod rows;
mod sizes;
mod syntax;
mod task;
#[cfg(test)]
mod tests;
mod undo;
mod value;

pub(crate) use self::clients::ItemAnswers;
use crate::query::{Link, Query};
use crate::{Need, Routes};

/// The page of the item or the folder that a query names.
pub(crate) fn subject_link(query: &Query) -> Option<Link> {
    let page = if query.bytes("name").is_some() { "item" } else { "data" };
    let link = Link::to(page).with("protocol", query.bytes("protocol")?);
    Some(["collection", "name", "folder"].into_iter().fold(link, |link, name| link.with_some(name, query.bytes(name))))
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("data", Need::Data, list::show);
    routes.page("item", Need::Data, item::show);
    routes.page("download", Need::Data, item::download);
    routes.page("history", Need::Data, history::list);
    routes.page("version", Need::Data, history::version);
    routes.page("sizes", Need::Data, sizes::show);
    routes.page("explain", Need::Data, explain::show);

    routes.page("edit", Need::Data, edit::edit);
    routes.page("create", Need::Data, edit::create);
    routes.question("syntax", Need::Data, syntax::first_fault);
    routes.change("preview", Need::Data, edit::preview);
    routes.change("save", Need::Data, edit::save);

    routes.page("restore", Need::Data, confirm::ask_restore);
    routes.change("restore-confirmed", Need::Data, confirm::restore);
    routes.page("delete", Need::Data, confirm::ask_delete);
    routes.change("delete-confirmed", Need::Data, confirm::delete);
    routes.page("delete-folder", Need::Data, confirm::ask_delete_folder);
    routes.change("delete-folder-confirmed", Need::Data, confirm::delete_folder);
    routes.page("restore-folder", Need::Data, undo::ask);
    routes.change("restore-folder-confirmed", Need::Data, undo::confirmed);
    routes.page("action", Need::Data, confirm::ask_action);
    routes.change("action-confirmed", Need::Data, confirm::action);

    routes.page("task", Need::Data, task::show);
    routes.question("task-step", Need::Data, task::show);
    routes.question("task-download", Need::Data, task::download);
    routes.change("task-confirmed", Need::Data, task::confirmed);
    routes.page("compare", Need::Data, task::compare);
}
