//! Renders the answer to a query from one state. It keeps the index and the sections, but no decoded instance.

use std::collections::BTreeMap;
use std::sync::Arc;

use registry::eureka::{self, Entry, Scope};
use state::State;

use super::Query;
use super::document::Document;
use super::index::{self, Counts, Index, Summary};
use super::parts::{Family, Packer, Part, PlainCache, Text};
use super::sections::{Item, Sections};
use crate::mapping;
use crate::wire::{self, Format};

/// The `versions__delta` of a full list, and of the list of a virtual address, as Eureka sends them.
const FULL_VERSION: i64 = 1;
const VIP_VERSION: i64 = -1;

/// Ends the hash of a delta that lacks changes. No client computes such a hash, so the client fetches the full list.
const INCOMPLETE_HASH: &str = "INCOMPLETE_1_";

/// The work that outlives a change of the registry.
#[derive(Default)]
pub(super) struct Renderer {
    index: Index,
    full: BTreeMap<Format, Sections>,
    delta: BTreeMap<Format, Sections>,
}

/// One rendering.
struct Job<'a> {
    state: &'a State,
    scope: &'a Scope,
    format: Format,
    /// The instances that were written so far.
    instances: usize,
}

impl Job<'_> {
    /// An application without instances has no text.
    fn write_application(&mut self, name: &str, entries: impl Iterator<Item = Entry>, text: &mut Text<'_>) {
        let before = self.instances;
        for entry in entries {
            if self.instances == before {
                wire::write_application_head(self.format, name, text.buffer());
            } else {
                text.separate(wire::separator(self.format));
            }
            wire::write_listed_instance(self.format, &mapping::instance(entry), text.buffer());
            self.instances += 1;
        }
        if self.instances > before {
            text.buffer().extend_from_slice(wire::application_tail(self.format));
        }
    }

    /// Puts the head and the tail of a list around its applications.
    fn list(&self, version: i64, hash: &str, applications: Vec<Arc<Part>>, packer: &mut Packer) -> Vec<Arc<Part>> {
        let mut head = Vec::new();
        wire::write_list_head(self.format, version, hash, &mut head);
        let mut parts = packer.pack(&head);
        parts.extend(applications);
        parts.extend(packer.pack(wire::list_tail(self.format)));
        parts
    }

    fn application(&mut self, name: &str, packer: &mut Packer) -> Option<Document> {
        let application = eureka::application(self.state, self.scope, name)?;
        let (head, tail) = wire::application_frame(self.format);
        let mut text = Text::new(packer);
        text.buffer().extend_from_slice(head);
        self.write_application(&application.name, eureka::each_entry(self.state, &application), &mut text);
        text.buffer().extend_from_slice(tail);
        (self.instances > 0).then(|| Document::new(text.finish(), false, false))
    }

    fn instance(&mut self, application: Option<&str>, id: &str, packer: &mut Packer) -> Option<Document> {
        let entry = match application {
            Some(application) => eureka::entry(self.state, self.scope, application, id),
            None => eureka::entry_by_id(self.state, self.scope, id),
        };
        let mut text = Vec::new();
        wire::write_instance(self.format, &mapping::instance(entry?), &mut text);
        self.instances += 1;
        Some(Document::new(packer.pack(&text), false, false))
    }
}

fn item(summary: &Summary) -> Item<'_> {
    Item { name: &summary.application.name, version: summary.application.version, instances: summary.instances }
}

impl Renderer {
    /// The sections of all whole lists but this one.
    pub(super) fn other_lists(&mut self, (query, format): &(Query, Format)) -> impl Iterator<Item = &mut Sections> {
        let full = self.full.iter_mut().filter(move |(own, _)| *query != Query::Applications || *own != format);
        let delta = self.delta.iter_mut().filter(move |(own, _)| *query != Query::Delta || *own != format);
        full.chain(delta).map(|(_, sections)| sections)
    }

    /// The answer, unless there is no such application or instance, and the number of instances that were written for it.
    pub(super) fn render(
        &mut self,
        state: &State,
        scope: &Scope,
        (query, format): &(Query, Format),
        cache: &Arc<PlainCache>,
    ) -> (Option<Document>, usize) {
        let kind = match query {
            Query::Applications => 0,
            Query::Delta => 1,
            _ => 2,
        };
        let packer = &mut Packer::new(cache, Family(2 * kind + usize::from(*format == Format::Xml)));
        let mut job = Job { state, scope, format: *format, instances: 0 };
        let document = match query {
            Query::Applications => Some(self.full(&mut job, packer)),
            Query::Delta => Some(self.delta(&mut job, packer)),
            Query::Vip(address) => Some(self.vip(&mut job, address, false, packer)),
            Query::SecureVip(address) => Some(self.vip(&mut job, address, true, packer)),
            Query::Application(name) => job.application(name, packer),
            Query::Instance { app, id } => job.instance(app.as_deref(), id, packer),
        };
        (document, job.instances)
    }

    fn full(&mut self, job: &mut Job<'_>, packer: &mut Packer) -> Document {
        self.index.update(job.state, job.scope);
        let Index { summaries, counts, .. } = &self.index;
        let items: Vec<Item<'_>> = summaries.iter().map(item).collect();
        let sections = self.full.entry(job.format).or_default();
        let parts = sections.update(&items, wire::separator(job.format), packer, |place, text| {
            let application = &summaries[place].application;
            job.write_application(&application.name, eureka::each_entry(job.state, application), text);
        });
        let is_empty = parts.is_empty();
        Document::new(job.list(FULL_VERSION, &wire::hash(counts), parts, packer), true, is_empty)
    }

    /// The changes and the hash come from one state.
    fn delta(&mut self, job: &mut Job<'_>, packer: &mut Packer) -> Document {
        self.index.update(job.state, job.scope);
        let (changed, is_complete) = eureka::changed(job.state, job.scope);
        let items: Vec<Item<'_>> = changed
            .iter()
            .map(|changed| Item { name: &changed.name, version: changed.version, instances: changed.count })
            .collect();
        let sections = self.delta.entry(job.format).or_default();
        let parts = sections.update(&items, wire::separator(job.format), packer, |place, text| {
            job.write_application(items[place].name, eureka::each_change(job.state, job.scope, &changed[place]), text);
        });
        let hash = wire::hash(&self.index.counts) + if is_complete { "" } else { INCOMPLETE_HASH };
        let version = eureka::revision(job.state, job.scope).cast_signed();
        let is_empty = parts.is_empty();
        Document::new(job.list(version, &hash, parts, packer), true, is_empty)
    }

    /// The hash covers only the answer.
    fn vip(&mut self, job: &mut Job<'_>, address: &str, is_secure: bool, packer: &mut Packer) -> Document {
        self.index.update(job.state, job.scope);
        let candidates = self.index.candidates(address);
        let mut counts = Counts::default();
        let items: Vec<Item<'_>> = candidates.iter().copied().map(item).collect();
        let parts = Sections::default().update(&items, wire::separator(job.format), packer, |place, text| {
            let application = &candidates[place].application;
            let entries = eureka::each_entry(job.state, application)
                .filter(|entry| index::virtual_addresses(entry, is_secure).any(|own| own == address))
                .inspect(|entry| index::count(&mut counts, entry));
            job.write_application(&application.name, entries, text);
        });
        let is_empty = parts.is_empty();
        Document::new(job.list(VIP_VERSION, &wire::hash(&counts), parts, packer), false, is_empty)
    }
}
