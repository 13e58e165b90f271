//! Typed view of a protocol: its summary, problems, clients and resources, as plain data. The admin address turns them into JSON and
//! metrics, and `conclave status` into text.

mod binary;
pub mod browser;
mod clients;
pub mod http_pages;
mod item;
pub mod metrics;
mod page;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod value;

use std::sync::Arc;

pub use binary::Binary;
pub use browser::Browser;
pub use item::{Client, Item, Resource, ResourceKind};
pub use page::Page;
pub use summary::{Problem, Severity, Summary};
pub use text::{Labels, ProblemLabel, Text};
pub use value::{Fields, Value};

use crate::MetricsPage;

/// The data of a served protocol.
///
/// The methods run on blocking threads of the protocol's runtime, a few at a time. The member may have no quorum, so they read
/// [`node::Handle::view`] and wait for nothing. They hold no lock of the request path during a scan.
pub trait ProtocolView: Send + Sync {
    /// Figures and open problems. Each scrape of `/metrics` calls it, so it does not scan the keys of clients. The result of
    /// a slow call is used again for some seconds.
    fn summary(&self) -> Summary;

    /// Writes the page `/metrics/NAME`.
    fn metrics(&self, page: &mut MetricsPage);

    /// Offers the clients that are connected to this member in the order of their cursors, from [`Page::start`] until the page is full.
    fn clients(&self, page: &mut Page<Client>);

    /// Sentences about a subject of `conclave why` that only this member knows. They follow those of [`crate::Description::explain`].
    fn explain_local(&self, _subject: &str) -> Vec<String> {
        Vec::new()
    }

    /// Its data, for the console and for the lists of resources. `None` once its server has ended.
    fn browser(&self) -> Option<Arc<dyn Browser>>;
}

impl dyn ProtocolView + '_ {
    /// The kinds of resources that its browser lists.
    #[must_use]
    pub fn kinds(&self) -> &'static [ResourceKind] {
        self.browser().map_or(&[], |browser| browser.kinds())
    }

    /// Fills a page with the resources of one of its kinds.
    pub fn resources(&self, kind: &str, page: &mut Page<Resource>) {
        page.fill(|query| self.browser().map(|browser| browser.list_all(kind, query)).unwrap_or_default());
    }
}
