//! Names for people of the top folders that subjects give by their ID, such as namespaces.

use std::sync::Arc;

use frontend::view::Browser;
use frontend::view::browser::Caller;
use maud::{Markup, html};

use crate::Context;
use crate::html::text;

/// The protocols with top folders whose data the user may open.
#[derive(Default)]
pub(super) struct TopFolders(Vec<(&'static frontend::FrontEnd, Arc<dyn Browser>, Caller)>);

impl TopFolders {
    pub(super) fn of(context: &Context) -> TopFolders {
        let open = |front_end: &'static frontend::FrontEnd| {
            let browser = context.admin().browser(front_end.name).ok()??;
            browser.collections().iter().find_map(|collection| collection.top_folders)?;
            Some((front_end, browser, context.caller(front_end.name).ok()?))
        };
        TopFolders(context.admin().front_ends().filter_map(open).collect())
    }

    /// The name of a subject's top folder, if it has one. Its ID follows the kind: `config/ID/…` or `configurations ID/…`.
    pub(super) fn tag(&self, source: &str, subject: &str) -> Markup {
        let name = subject.split(['/', ' ']).nth(1).and_then(|id| {
            let is_source =
                |one: &frontend::FrontEnd| one.name == source || one.shared.is_some_and(|shared| shared.name == source);
            let (_, browser, caller) = self.0.iter().find(|(front_end, ..)| is_source(front_end))?;
            let collection = browser.collections().iter().find(|collection| collection.top_folders.is_some())?;
            browser.display_name(caller, collection.name, &[id.as_bytes(), &[collection.separator?]].concat())
        });
        html! { @if let Some(name) = name { span.top-folder { (text(name)) } " " } }
    }
}
