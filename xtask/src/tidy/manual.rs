//! The manual as a whole: its entrance lists each page once, and no page names a test.

use super::{File, claims};
use crate::manual::contents;

const ENTRANCE: &str = "README.md";

/// Checks the pages in `docs`.
pub(super) fn check(files: &[File]) -> Vec<String> {
    let pages = files.iter().filter_map(|file| Some((file.path.strip_prefix("docs/")?, file.text.as_str())));
    let pages: Vec<(&str, &str)> = pages.filter(|(name, _)| name.ends_with(".md")).collect();
    let entries = contents(pages.iter().find(|(name, _)| *name == ENTRANCE).map_or("", |(_, text)| text));
    let mut findings = Vec::new();
    for (name, text) in pages {
        let count = entries.iter().filter(|entry| entry.page == name).count();
        if count != 1 && name != ENTRANCE {
            findings.push(format!("docs/{ENTRANCE}: {name} is listed {count} times: list it once"));
        }
        let naming = (1..).zip(text.lines()).filter(|(_, line)| claims::named(line).next().is_some());
        findings.extend(naming.map(|(number, _)| format!("docs/{name}:{number}: a page for operators names a test")));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::{File, check};

    fn findings(pages: &[(&str, &str)]) -> Vec<String> {
        let file = |(name, text): &(&str, &str)| File { path: format!("docs/{name}"), text: (*text).to_owned() };
        check(&pages.iter().map(file).collect::<Vec<_>>())
    }

    #[test]
    fn each_page_is_listed_once_and_names_no_test() {
        let entrance = "## Start\n- [A](a.md): a\n- [B](b.md): b\n## Reference\n- [B](b.md): b\n- [C](c.md): c\n";
        let named = "It holds\n(test: it_holds).\n";
        let expected = [
            "docs/a.md:2: a page for operators names a test",
            "docs/README.md: b.md is listed 2 times: list it once",
            "docs/README.md: d.md is listed 0 times: list it once",
        ];
        assert_eq!(
            findings(&[("README.md", entrance), ("a.md", named), ("b.md", ""), ("c.md", ""), ("d.md", "")]),
            expected
        );
    }
}
