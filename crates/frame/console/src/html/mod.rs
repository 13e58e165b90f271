//! Parts of all pages. `maud` escapes every text, and no page has an inline style or script.
//!
//! | module | job |
//! |---|---|
//! | `page`, `layout` | a page as a response; the menu and the footer around it |
//! | `regions` | the parts of a live page that are replaced |
//! | `parts`, `table`, `forms` | headings, badges and notices; tables; forms |
//! | `user_text` | any bytes as visible text |
//! | `figures` | numbers, sizes and times |

mod figures;
mod forms;
mod layout;
mod page;
mod parts;
mod regions;
mod table;
#[cfg(test)]
mod tests;
mod user_text;

pub(crate) use figures::{ago, clock, cores, count, date, duration, percent, time, value};
pub(crate) use forms::{
    ONCE_FIELD, TOKEN_FIELD, button, danger_button, field, form, hidden, search_form, typed, typed_texts, upload_form,
};
pub(crate) use layout::{Section, Viewer};
pub(crate) use page::Page;
pub(crate) use parts::{Tone, badge, command, empty, facts, figure, heading, notice, section, tabs, verdict};
pub(crate) use plumbing::human::size;
pub(crate) use regions::{live, live_list, live_on_request};
pub(crate) use table::Table;
pub(crate) use user_text::{block, name, text, visible};
