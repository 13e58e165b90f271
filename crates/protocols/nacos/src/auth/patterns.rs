//! The patterns by which permissions name resources, and an index of many of them.

use std::collections::{BTreeMap, BTreeSet};

use plumbing::pattern::matches;

/// The name of the default namespace. A permission may also leave it out.
pub(super) const PUBLIC: &str = "public";

/// The memory of a pattern beside its text.
const PATTERN_BYTES: usize = 160;

/// Patterns by their text before the first `*`. Only a resource that begins with that text can match.
#[derive(Default)]
pub(super) struct Patterns {
    by_start: BTreeMap<String, Vec<String>>,
    /// The lengths of those texts.
    lengths: BTreeSet<usize>,
    count: usize,
}

impl Patterns {
    pub(super) fn of<'a>(patterns: impl Iterator<Item = &'a str>) -> Patterns {
        let mut index = Patterns::default();
        for pattern in patterns {
            let namespace = if pattern.starts_with(':') { PUBLIC } else { "" };
            let start = [namespace, pattern.split('*').next().unwrap_or_default()].concat();
            index.lengths.insert(start.len());
            index.by_start.entry(start).or_default().push(pattern.to_owned());
            index.count += 1;
        }
        index
    }

    /// Whether a pattern covers the resource with this namespace, group and `KIND/NAME`.
    pub(super) fn cover(&self, parts: &[String; 3]) -> bool {
        let text = parts.join(":");
        let starts = self.lengths.range(..=text.len()).filter_map(|length| text.get(..*length));
        starts.filter_map(|start| self.by_start.get(start)).flatten().any(|pattern| covers(pattern, parts))
    }

    /// Whether a pattern may cover anything in this namespace.
    pub(super) fn reach(&self, namespace: &str) -> bool {
        let mut namespaces = self.all().map(|pattern| pattern.split(':').next().unwrap_or_default());
        namespaces.any(|pattern| matches(or(pattern, PUBLIC), or(namespace, PUBLIC)))
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// About their memory.
    pub(super) fn bytes(&self) -> usize {
        self.all().map(|pattern| 2 * pattern.len() + PATTERN_BYTES).sum()
    }

    fn all(&self) -> impl Iterator<Item = &String> {
        self.by_start.values().flatten()
    }
}

pub(super) fn or<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

/// Each part is compared by itself. Names may hold colons, and must not pass for another group or kind by them.
fn covers(pattern: &str, [namespace, group, name]: &[String; 3]) -> bool {
    let Some((namespaces, rest)) = pattern.split_once(':') else { return pattern == "*" };
    let is_split = |(at, _): (usize, &str)| matches(&rest[..at], group) && matches(&rest[at + 1..], name);
    matches(or(namespaces, PUBLIC), namespace) && (rest == "*" || rest.match_indices(':').any(is_split))
}

/// Whether a resource covers the public namespace by its name, and would not cover an empty one.
pub(crate) fn names_public(resource: &str) -> bool {
    resource.split_once(':').is_some_and(|(namespaces, _)| matches(namespaces, PUBLIC) && !matches(namespaces, ""))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(pieces: &'static [&str], most: usize) -> impl Strategy<Value = String> {
        proptest::collection::vec(proptest::sample::select(pieces), 1..=most).prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #[test]
        fn the_index_finds_each_pattern_that_covers_a_resource(
            patterns in proptest::collection::vec(text(&["a", "密", "public", ":", ":", "*", "*"], 6), 0..20),
            parts in proptest::array::uniform3(text(&["a", "密", "public", ":"], 2)),
        ) {
            let index = Patterns::of(patterns.iter().map(String::as_str));
            prop_assert_eq!(index.cover(&parts), patterns.iter().any(|pattern| covers(pattern, &parts)));
        }
    }
}
