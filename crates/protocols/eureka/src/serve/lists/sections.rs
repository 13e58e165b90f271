//! Sections of a long list: runs of applications that are compressed together.
//!
//! A change renders only its own section again. Deflate starts anew in each section, so a section for each small application would
//! make the list about twice as large. An application's own name and size decide whether it ends a section. So a new
//! application does not move the other boundaries.

use std::collections::BTreeMap;
use std::sync::Arc;

use registry::Version;

use super::parts::{Packer, Part, Text};

/// The average number of instances in a section.
const AVERAGE_INSTANCES: usize = 256;

/// A section ends with the application by which it reaches this number of instances.
const FULL_INSTANCES: usize = 512;

/// An application in a list.
pub(super) struct Item<'a, V = Version> {
    pub(super) name: &'a str,
    /// Changes whenever its text changes.
    pub(super) version: V,
    pub(super) instances: usize,
}

impl<V> Item<'_, V> {
    fn ends_section(&self) -> bool {
        super::fingerprint(self.name) % (AVERAGE_INSTANCES as u64) < self.instances as u64
    }
}

struct Section<V> {
    applications: Vec<(String, V)>,
    parts: Vec<Arc<Part>>,
}

impl<V: PartialEq> Section<V> {
    fn holds(&self, items: &[Item<'_, V>]) -> bool {
        let held = self.applications.iter().map(|(name, version)| (name.as_str(), version));
        held.eq(items.iter().map(|item| (item.name, &item.version)))
    }
}

/// The sections of one list in one format, by the name of their first application.
pub(super) struct Sections<V = Version>(BTreeMap<String, Section<V>>);

impl<V> Default for Sections<V> {
    fn default() -> Sections<V> {
        Sections(BTreeMap::new())
    }
}

impl<V: Copy + PartialEq> Sections<V> {
    pub(super) fn deflated_bytes(&self) -> usize {
        self.0.values().flat_map(|section| &section.parts).map(|part| part.deflated_bytes()).sum()
    }

    /// The parts of all `items`, with `separator` between two applications.
    ///
    /// `write` appends the application at a place of `items`, or nothing. It is called only for the sections that have changed.
    pub(super) fn update(
        &mut self,
        items: &[Item<'_, V>],
        separator: &'static [u8],
        packer: &mut Packer,
        mut write: impl FnMut(usize, &mut Text<'_>),
    ) -> Vec<Arc<Part>> {
        let mut old = std::mem::take(&mut self.0);
        let between = packer.pack(separator);
        let mut parts = Vec::new();
        let mut start = 0;

        while start < items.len() {
            let run = first_run(&items[start..]);
            let section = old.remove(run[0].name).filter(|section| section.holds(run)).unwrap_or_else(|| {
                let mut text = Text::new(packer);
                for place in start..start + run.len() {
                    text.separate(separator);
                    write(place, &mut text);
                }
                let applications = run.iter().map(|item| (item.name.to_owned(), item.version)).collect();
                Section { applications, parts: text.finish() }
            });

            if !parts.is_empty() && !section.parts.is_empty() {
                parts.extend_from_slice(&between);
            }
            parts.extend_from_slice(&section.parts);
            self.0.insert(run[0].name.to_owned(), section);
            start += run.len();
        }
        parts
    }
}

/// The items of the first section.
fn first_run<'a, 'b, V>(items: &'a [Item<'b, V>]) -> &'a [Item<'b, V>] {
    let mut instances = 0;
    let last = items.iter().position(|item| {
        instances += item.instances;
        item.ends_section() || instances >= FULL_INSTANCES
    });
    last.map_or(items, |last| &items[..=last])
}

#[cfg(test)]
mod tests {
    use super::super::parts::Family;
    use super::*;

    /// Checks the text of the list, and returns the number of applications that were written. Version 0 has no text.
    fn update(sections: &mut Sections<u32>, applications: &BTreeMap<String, u32>) -> usize {
        let items: Vec<_> = applications.iter().map(|(name, &version)| Item { name, version, instances: 10 }).collect();
        let text_of = |item: &Item<'_, u32>| (item.version > 0).then(|| format!("{}={}", item.name, item.version));
        let mut packer = Packer::new(&Arc::default(), Family(0));
        let mut written = 0;
        let parts = sections.update(&items, b",", &mut packer, |place, text| {
            written += 1;
            if let Some(own) = text_of(&items[place]) {
                text.buffer().extend(own.bytes());
            }
        });
        let text = String::from_utf8(parts.iter().flat_map(|part| part.plain(0)).collect()).unwrap();
        assert_eq!(text, items.iter().filter_map(text_of).collect::<Vec<_>>().join(","));
        written
    }

    #[test]
    fn a_change_renders_only_the_sections_near_it() {
        let mut applications: BTreeMap<String, u32> = (0..1000).map(|number| (format!("A{number}"), 1)).collect();
        let mut sections = Sections::default();
        let largest = FULL_INSTANCES.div_ceil(10);
        assert_eq!(update(&mut sections, &applications), 1000);
        assert!((20..75).contains(&sections.0.len()), "{} sections", sections.0.len());
        assert_eq!(update(&mut sections, &applications), 0);
        applications.insert("A500".to_owned(), 2);
        assert!((1..=largest).contains(&update(&mut sections, &applications)));
        applications.insert("A".to_owned(), 1);
        assert!((1..400).contains(&update(&mut sections, &applications)));
        applications.remove("A700");
        assert!(update(&mut sections, &applications) < 400);
    }

    #[test]
    fn applications_without_text_leave_no_separator() {
        let version = |number: u32| u32::from(number % 100 > 70 && !number.is_multiple_of(3));
        let applications = (0..350).map(|number| (format!("A{number:03}"), version(number))).collect();
        assert_eq!(update(&mut Sections::default(), &applications), 350);
    }
}
