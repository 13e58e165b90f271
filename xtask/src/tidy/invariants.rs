//! Each invariant in `contributing/invariants.md` names an assert that exists, and a known bug or a test.
//!
//! `pages` checks that the linked patches exist, and `claims` that the tests do.

use super::{File, claims};

const PAGE: &str = "contributing/invariants.md";

pub(super) fn check(files: &[File]) -> Vec<String> {
    let invariants = items(text_of(files, PAGE));
    let mut findings = Vec::new();
    if invariants.is_empty() {
        findings.push(format!("{PAGE}: the section \"Invariants\" has no numbered list"));
    }
    for (number, item) in (1..).zip(&invariants) {
        match named_assert(item) {
            None => findings.push(format!("{PAGE}: invariant {number} lacks `Assert in [NAME](FILE): \"MESSAGE\"`")),
            Some((path, message)) if !has_assert(text_of(files, path), message) => {
                findings.push(format!("{PAGE}: invariant {number}: {path} has no assert {message:?}"));
            }
            Some(_) => {}
        }
        if !item.contains("](../xtask/mutants/") && claims::named(item).next().is_none() {
            findings.push(format!("{PAGE}: invariant {number} names no known bug and no test"));
        }
    }
    findings
}

fn text_of<'a>(files: &'a [File], path: &str) -> &'a str {
    files.iter().find(|file| file.path == path).map_or("", |file| file.text.as_str())
}

/// The numbered items of the section, each joined into one line.
fn items(page: &str) -> Vec<String> {
    let section = page.lines().skip_while(|line| *line != "## Invariants").skip(1);
    let mut items: Vec<String> = Vec::new();
    for line in section.take_while(|line| !line.starts_with("## ")) {
        if line.starts_with(|letter: char| letter.is_ascii_digit()) {
            items.push(line.to_owned());
        } else if let Some(item) = items.last_mut() {
            item.push(' ');
            item.push_str(line.trim_start());
        }
    }
    items
}

/// The file and the message of an item's assert.
fn named_assert(item: &str) -> Option<(&str, &str)> {
    let (_, link) = item.split_once("Assert in [")?;
    let (path, rest) = link.split_once("](")?.1.split_once("): \"")?;
    Some((path.trim_start_matches("../"), rest.split_once('"')?.0))
}

/// Whether an assert before the file's tests has this message.
fn has_assert(source: &str, message: &str) -> bool {
    let product = source.split("mod tests {").next().unwrap_or_default();
    let quoted = format!("\"{message}\"");
    product.split("assert!(").skip(1).filter_map(|rest| rest.split(";\n").next()).any(|call| call.contains(&quoted))
}

#[cfg(test)]
mod tests {
    use super::{File, PAGE, check};

    fn count(item: &str, source: &str) -> usize {
        let page = File { path: PAGE.to_owned(), text: format!("## Invariants\n\n1. A rule.\n   {item}\n## Next\n") };
        check(&[page, File { path: "a.rs".to_owned(), text: source.to_owned() }]).len()
    }

    #[test]
    fn an_invariant_needs_its_assert_and_its_attack() {
        let item = "Assert in [a](../a.rs):\n   \"holds\". Bug [b](../xtask/mutants/b.patch).";
        let source = "debug_assert!(a, \"holds\");\n";
        assert_eq!(count(item, source), 0);
        assert_eq!(count(item, "assert!(a);\nlog(\"holds\");\n"), 1);
        assert_eq!(count(item, &format!("mod tests {{\n{source}")), 1);
        assert_eq!(count("Assert in [a](../a.rs): \"holds\". See test: one_test.", source), 0);
        assert_eq!(count("", source), 2);
    }
}
