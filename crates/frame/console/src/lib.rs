//! Web console of a member: pages that the server renders, in English and Chinese.
//!
//! | module | job |
//! |---|---|
//! | `console`, `settings` | the shared state, and the keys of `[console]` |
//! | `router`, `context`, `refusal` | the routes, the checks before each page, and the error pages |
//! | `login` | sessions and the ways to open one |
//! | `cluster`, `charts` | the state of all members, and its last hour as SVG |
//! | `pages` | one module for each entry of the menu |
//! | `html`, `words` | the parts of all pages, and their texts in both languages |
//! | `query`, `preferences` | relative links with any bytes; language and theme |
//! | `other_consoles` | the links that a page offers when its member does not answer |
//! | `assets`, `live` | the style sheet, the script and the icon; streams that keep a page current |
//!
//! It depends on no protocol: it reads each one through [`frontend::ProtocolView`].

mod assets;
mod charts;
mod cluster;
mod console;
mod context;
mod html;
mod live;
mod login;
mod other_consoles;
mod pages;
mod preferences;
mod query;
mod refusal;
mod router;
mod settings;
mod words;
mod zone;

use console::Console;
pub use console::start;
use context::Context;
pub use login::{LINK_PATH, LINK_SECONDS_MAX, LinkOrder, LinkReport};
pub use pages::data::commands::messages as data;
use refusal::{Answer, Refusal};
use router::{Need, Routes, redirect};
pub use settings::{Mode, Settings};
