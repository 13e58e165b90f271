//! `cargo xtask manual`: the pages of `docs` as a searchable site, built by mdBook. `docs/README.md` gives their order.
//!
//! The site needs no server and no address: it holds a copy of each file of the repository that a page links to.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, ensure};

use crate::long::must_succeed;
use crate::screen::say;
use crate::{links, pinned};

/// Smart punctuation would turn `--option` into a dash, and the preprocessors would act on `{{#…}}`.
const BOOK: &str = r#"[book]
title = "The Conclave manual"

[build]
create-missing = false
use-default-preprocessors = false

[output.html]
additional-css = ["style.css"]
additional-js = ["diagrams.js"]
input-404 = ""
no-section-label = true
smart-punctuation = false
print.enable = false
"#;

/// The files of Mermaid's package, and their names on the site.
const MERMAID: [(&str, &str); 3] = [
    ("dist/mermaid.tiny.js", "mermaid.js"),
    ("LICENSE", "LICENSE.txt"),
    ("THIRD_PARTY_NOTICES", "THIRD_PARTY_NOTICES.txt"),
];

/// A page in the list of `docs/README.md`.
pub(crate) struct Entry<'a> {
    /// The heading above it.
    part: &'a str,
    title: &'a str,
    /// The path of its file, from `docs`.
    pub(crate) page: &'a str,
}

/// The items `- [Title](page.md): words` of `docs/README.md`.
pub(crate) fn contents(entrance: &str) -> Vec<Entry<'_>> {
    let mut entries = Vec::new();
    let mut part = "";
    for line in entrance.lines() {
        part = line.strip_prefix("## ").unwrap_or(part);
        let link = line.strip_prefix("- [").and_then(|item| item.split_once("]("));
        entries.extend(link.and_then(|(title, rest)| Some(Entry { part, title, page: rest.split_once(')')?.0 })));
    }
    entries
}

/// Builds the site, and fails if one of its links leads nowhere.
pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    let book = root.join("target/manual-source");
    let site = root.join("target/manual");
    if book.exists() {
        fs::remove_dir_all(&book)?;
    }
    let mut linked = BTreeSet::new();
    for name in files_below(&root.join("docs"))? {
        let path = format!("docs/{name}");
        let mut content = fs::read(root.join(&path)).with_context(|| format!("cannot read {path}"))?;
        if name.ends_with(".md") {
            content = for_site(&path, &String::from_utf8(content)?, &mut linked).into_bytes();
        }
        write(&book.join("src").join(if name == "README.md" { "index.md" } else { &name }), &content)?;
    }
    let mermaid = pinned::mermaid(root)?;
    for (file, name) in MERMAID {
        write(&book.join("src/mermaid").join(name), &fs::read(mermaid.join(file))?)?;
    }
    for path in &linked {
        write(&book.join(format!("src/{}", copy_of(path))), &text_of(root, path)?)?;
    }
    let summary = summary(&contents(&fs::read_to_string(root.join("docs/README.md"))?));
    let files = [
        ("src/SUMMARY.md", summary.as_str()),
        ("book.toml", BOOK),
        ("style.css", include_str!("style.css")),
        ("diagrams.js", include_str!("diagrams.js")),
    ];
    for (name, text) in files {
        write(&book.join(name), text.as_bytes())?;
    }
    must_succeed(Command::new(pinned::mdbook(root)?).arg("build").arg(&book).arg("--dest-dir").arg(&site))?;
    let dead = dead_links(&site)?;
    ensure!(dead.is_empty(), "links of the site lead nowhere:\n{}", dead.join("\n"));
    say(&format!("The manual is in {}", site.join("index.html").display()));
    Ok(ExitCode::SUCCESS)
}

/// The paths of all files in a folder and its subfolders, from that folder.
fn files_below(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            files.extend(files_below(&entry.path())?.iter().map(|file| format!("{name}/{file}")));
        } else {
            files.push(name);
        }
    }
    Ok(files)
}

fn write(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    fs::create_dir_all(path.parent().context("a file lies in a folder")?)?;
    fs::write(path, content).with_context(|| format!("cannot write {}", path.display()))
}

/// mdBook's list of pages.
fn summary(entries: &[Entry<'_>]) -> String {
    let mut text = "# Summary\n\n[The Conclave manual](index.md)\n".to_owned();
    for part in entries.chunk_by(|one, next| one.part == next.part) {
        text += &format!("\n# {}\n\n", part[0].part);
        text.extend(part.iter().map(|Entry { title, page, .. }| format!("- [{title}]({page})\n")));
    }
    text
}

/// The place on the site for a path of the repository. Browsers show a file with this ending, and mdBook leaves it alone.
fn copy_of(path: &str) -> String {
    format!("repository/{}.txt", path.replace(".md", "-md"))
}

/// The content of a file, or the names in a folder.
fn text_of(root: &Path, path: &str) -> anyhow::Result<Vec<u8>> {
    if !root.join(path).is_dir() {
        return fs::read(root.join(path)).with_context(|| format!("a page links to {path}, which cannot be read"));
    }
    let names = fs::read_dir(root.join(path))?.map(|entry| Ok(format!("{}\n", entry?.file_name().display())));
    let names: String = names.collect::<anyhow::Result<BTreeSet<String>>>()?.into_iter().collect();
    Ok(format!("The folder {path} of the repository has these files:\n\n{names}").into_bytes())
}

/// A page as mdBook gets it. Code stays as it is. The paths of the repository that it links to go to `linked`.
fn for_site(path: &str, page: &str, linked: &mut BTreeSet<String>) -> String {
    let mut text = String::new();
    let mut is_fenced = false;
    let mut is_code = false;
    for line in page.split_inclusive('\n') {
        let is_fence = line.trim_start().starts_with("```");
        is_fenced ^= is_fence;
        if is_fence || is_fenced || line.trim().is_empty() || line.trim_start().starts_with("<!--") {
            is_code = false;
            text += line;
            continue;
        }
        for piece in line.split_inclusive('`') {
            // A word such as <NAME> would vanish as a tag of HTML.
            text += &if is_code { piece.to_owned() } else { with_links(path, piece, linked).replace('<', "&lt;") };
            is_code ^= piece.ends_with('`');
        }
    }
    text
}

fn with_links(page: &str, prose: &str, linked: &mut BTreeSet<String>) -> String {
    let mut pieces = prose.split("](");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (target, rest) = piece.split_at(piece.find(')').unwrap_or(piece.len()));
        text += &format!("]({}{rest}", target_on_site(page, target, linked));
    }
    text
}

/// A link out of `docs` leads to a copy of its file, and one to the entrance leads to the site's index.
fn target_on_site(page: &str, target: &str, linked: &mut BTreeSet<String>) -> String {
    if !links::is_local(target) {
        return target.to_owned();
    }
    let path = links::resolve(page, target.split_once('#').map_or(target, |(file, _)| file));
    if path.starts_with("docs/") {
        return target.replace("README.md", "index.md");
    }
    let to_site = "../".repeat(page.matches('/').count() - 1);
    let copy = copy_of(&path);
    linked.insert(path);
    format!("{to_site}{copy}")
}

/// Links to files or headings that the site lacks. mdBook may name a heading in another way than `tidy` expects.
fn dead_links(site: &Path) -> anyhow::Result<Vec<String>> {
    let mut dead = Vec::new();
    for name in files_below(site)?.into_iter().filter(|name| name.ends_with(".html")) {
        let page = fs::read_to_string(site.join(&name))?;
        let targets = page.split("<a href=\"").skip(1).filter_map(|rest| rest.split('"').next());
        for target in targets.filter(|target| !target.contains(':')) {
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let found = fs::read(site.join(links::resolve(&name, file)));
            let has_heading =
                |content: Vec<u8>| String::from_utf8_lossy(&content).contains(&format!(" id=\"{heading}\""));
            if !found.is_ok_and(|content| heading.is_empty() || has_heading(content)) {
                dead.push(format!("{name}: {target}"));
            }
        }
    }
    dead.sort();
    Ok(dead)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_has_the_parts_and_pages_of_the_entrance() {
        let entrance = "# Manual\n- **Read** [A](a.md).\n## One\n- [A](a.md): the [first](b.md)\n- [B](b.md): b\n## Two\n- [C](c.md): c\n";
        let expected = "# Summary\n\n[The Conclave manual](index.md)\n\n# One\n\n- [A](a.md)\n- [B](b.md)\n\n# Two\n\n- [C](c.md)\n";
        assert_eq!(summary(&contents(entrance)), expected);
    }

    #[test]
    fn links_out_of_the_manual_lead_to_copies_and_no_word_becomes_a_tag() {
        let code = "`a\n<b>`\n<!-- not run: why -->\n```sh\ncat <<END [a](../b)\n```\n";
        let page = format!("<NAME> [`a`](../a/b.rs), [c](../README.md#d), [e](README.md#f) {code}<END>\n");
        let links = "[`a`](repository/a/b.rs.txt), [c](repository/README-md.txt), [e](index.md#f)";
        let mut linked = BTreeSet::new();
        assert_eq!(for_site("docs/page.md", &page, &mut linked), format!("&lt;NAME> {links} {code}&lt;END>\n"));
        assert_eq!(Vec::from_iter(linked), ["README.md", "a/b.rs"]);
    }

    #[test]
    fn links_of_a_page_in_a_subfolder_start_there() {
        let page = "[a](../../a/), [b](../b.md#c), [d](../README.md), [e](https://example.org/README.md)\n";
        let expected =
            "[a](../repository/a.txt), [b](../b.md#c), [d](../index.md), [e](https://example.org/README.md)\n";
        let mut linked = BTreeSet::new();
        assert_eq!(for_site("docs/tutorials/page.md", page, &mut linked), expected);
        assert_eq!(Vec::from_iter(linked), ["a"]);
    }

    #[test]
    fn links_to_missing_files_and_headings_are_found() {
        let site = tempfile::tempdir().unwrap();
        let targets = ["#here", "#gone", "a.html#here", "b.html", "https://example.org"];
        let links: String = targets.map(|target| format!("<a href=\"{target}\">")).concat();
        fs::write(site.path().join("a.html"), format!("<h2 id=\"here\">{links}")).unwrap();
        write(&site.path().join("c/d.html"), br#"<a href="../a.html#here"><a href="a.html">"#).unwrap();
        assert_eq!(dead_links(site.path()).unwrap(), ["a.html: #gone", "a.html: b.html", "c/d.html: a.html"]);
    }
}
