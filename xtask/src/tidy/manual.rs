//! The manual as a whole: its entrance lists each page once, it stays short, and only pages for developers name tests.

use super::{File, claims};
use crate::manual::contents;

const ENTRANCE: &str = "README.md";
/// The part of the entrance that lists the pages for developers.
const FOR_DEVELOPERS: &str = "Internals";
const GENERATED: [&str; 3] = ["commands.md", "configuration.md", "metrics.md"];
/// The most words of all other pages together, as `wc -w` counts them.
const WORDS_MAX: usize = 70_000;

/// Checks the pages in `docs`.
pub(super) fn check(files: &[File]) -> Vec<String> {
    let pages = files.iter().filter_map(|file| Some((file.path.strip_prefix("docs/")?, file.text.as_str())));
    let pages: Vec<(&str, &str)> = pages.filter(|(name, _)| name.ends_with(".md")).collect();
    let entries = contents(pages.iter().find(|(name, _)| *name == ENTRANCE).map_or("", |(_, text)| text));
    let (mut findings, mut words) = (Vec::new(), 0);
    for (name, text) in pages {
        let parts: Vec<&str> = entries.iter().filter(|entry| entry.page == name).map(|entry| entry.part).collect();
        if parts.len() != 1 && name != ENTRANCE {
            findings.push(format!("docs/{ENTRANCE}: {name} is listed {} times: list it once", parts.len()));
        }
        if !parts.contains(&FOR_DEVELOPERS) {
            let naming = (1..).zip(text.lines()).filter(|(_, line)| claims::named(line).next().is_some());
            findings
                .extend(naming.map(|(number, _)| format!("docs/{name}:{number}: a page for operators names a test")));
        }
        if !GENERATED.contains(&name) {
            words += text.split_whitespace().count();
        }
    }
    if words > WORDS_MAX {
        findings.push(format!(
            "docs: the pages that are not generated have {words} words, the limit is {WORDS_MAX}: shorten them"
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::{File, WORDS_MAX, check};

    fn findings(pages: &[(&str, &str)]) -> Vec<String> {
        let file = |(name, text): &(&str, &str)| File { path: format!("docs/{name}"), text: (*text).to_owned() };
        check(&pages.iter().map(file).collect::<Vec<_>>())
    }

    #[test]
    fn each_page_is_listed_once_and_only_internals_name_tests() {
        let entrance = "## Start\n- [A](a.md): a\n- [B](b.md): b\n## Internals\n- [B](b.md): b\n- [C](c.md): c\n";
        let named = "It holds\n(test: it_holds).\n";
        let expected = [
            "docs/a.md:2: a page for operators names a test",
            "docs/README.md: b.md is listed 2 times: list it once",
            "docs/README.md: d.md is listed 0 times: list it once",
        ];
        assert_eq!(
            findings(&[("README.md", entrance), ("a.md", named), ("b.md", ""), ("c.md", named), ("d.md", "")]),
            expected
        );
    }

    #[test]
    fn the_words_of_written_pages_are_limited() {
        let entrance = "- [A](a.md)\n- [M](metrics.md)\n";
        let with =
            |words: usize| findings(&[("README.md", entrance), ("a.md", &"| ".repeat(words)), ("metrics.md", "more")]);
        assert!(with(WORDS_MAX - 4).is_empty());
        assert!(with(WORDS_MAX - 3)[0].contains("have 70001 words"));
    }
}
