//! Pages point at things that exist: files, and headings on pages.

use std::collections::BTreeMap;

use super::File;
use crate::links;

/// The headings of all pages as links name them, by the path of the page.
pub(super) type Headings<'a> = BTreeMap<&'a str, Vec<String>>;

/// Collects the headings.
pub(super) fn headings(files: &[File]) -> Headings<'_> {
    let pages = files.iter().filter(|file| file.path.ends_with(".md"));
    let of = |file: &File| file.text.lines().filter(|line| line.starts_with('#')).map(anchor).collect();
    pages.map(|file| (file.path.as_str(), of(file))).collect()
}

/// How a link names this heading: small letters, digits and hyphens.
fn anchor(heading: &str) -> String {
    let kept = heading.trim_start_matches('#').trim().chars().filter_map(|letter| match letter {
        ' ' => Some('-'),
        '-' | '_' => Some(letter),
        _ => letter.is_alphanumeric().then(|| letter.to_ascii_lowercase()),
    });
    kept.collect()
}

/// Checks the links of one page; `exists` tells whether a path from the repository's root leads somewhere.
pub(super) fn check(file: &File, headings: &Headings<'_>, exists: impl Fn(&str) -> bool) -> Vec<String> {
    if !file.path.ends_with(".md") {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(file.text.lines()) {
        for target in targets(line) {
            let (page, part) = target.split_once('#').unwrap_or((target, ""));
            let path = links::resolve(&file.path, page);
            let known = headings.get(path.as_str()).is_none_or(|known| known.iter().any(|heading| heading == part));
            if !exists(&path) || !(part.is_empty() || known) {
                findings.push(format!("{}:{number}: the link to {target} leads nowhere", file.path));
            }
        }
    }
    findings
}

/// The places in this repository that a line of Markdown links to.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|target| links::is_local(target))
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::{check, headings};

    #[test]
    fn links_must_lead_somewhere() {
        let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
        let page = "[a](there.md) [b](gone.md#part) [c](https://example.org) [d](#a-part) [e](#part)\n# `A` part?\n[f](there.md#x)\n";
        let files = [file("docs/page.md", page), file("docs/there.md", "## One, two\n")];
        let findings = check(&files[0], &headings(&files), |path| path != "docs/gone.md");
        let expected = [
            "docs/page.md:1: the link to gone.md#part leads nowhere",
            "docs/page.md:1: the link to #part leads nowhere",
            "docs/page.md:3: the link to there.md#x leads nowhere",
        ];
        assert_eq!(findings, expected);
    }

    #[test]
    fn headings_are_checked_from_another_folder_too() {
        let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
        let files = [file("docs/a/page.md", "[a](../b.md#one) [b](../b.md#two)\n"), file("docs/b.md", "## One\n")];
        let findings = check(&files[0], &headings(&files), |_| true);
        assert_eq!(findings, ["docs/a/page.md:1: the link to ../b.md#two leads nowhere"]);
    }
}
