//! `cargo xtask tidy`: the order of the repository, as a test.
//!
//! | module | what it checks |
//! |---|---|
//! | [`layers`] | dependencies between crates, and those of the lowest ones |
//! | [`modules`] | imports between the modules of the member |
//! | [`source`] | heads, sizes, words and habits of every source file |
//! | [`manifest`] | that every dependency is named once, with its reason |
//! | [`pages`] | that pages point at things that exist |
//! | [`protocols`] | that tables by protocol name all protocols |
//! | [`manual`] | that the manual lists each page once, and names tests only for developers |
//! | [`claims`] | that the tests that pages name exist |
//! | [`invariants`] | that each invariant names an assert that exists, and a known bug or a test |
//! | [`facts`] | that metrics, keys, errors and scripts on pages exist |
//! | [`tiers`] | that each test and command belongs to a suite of `cargo xtask test` |

mod claims;
mod facts;
mod invariants;
mod layers;
mod manifest;
mod manual;
mod modules;
mod pages;
mod protocols;
mod source;
mod tiers;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;

use crate::screen::say;

/// A file of the repository.
struct File {
    /// Its path from the repository's root, with forward slashes.
    path: String,
    text: String,
}

/// Checks everything and prints what is out of order.
///
/// `scripts` are the commands of `cargo xtask`.
pub(crate) fn run(root: &Path, scripts: BTreeSet<String>) -> anyhow::Result<ExitCode> {
    let mut files = Vec::new();
    collect(root, root, &mut files)?;
    files.sort_by(|one, other| one.path.cmp(&other.path));

    let mut findings = layers::check(&crate::cargo::metadata(root)?);
    findings.extend(tiers::check_commands(&scripts));
    let functions = claims::functions(&files);
    let headings = pages::headings(&files);
    let facts = facts::Facts::collect(&files, scripts);
    for file in &files {
        findings.extend(claims::check(file, &functions));
        findings.extend(facts.check(file));
        findings.extend(source::check(file));
        findings.extend(manifest::check(file));
        findings.extend(tiers::check_tests(file));
        findings.extend(pages::check(file, &headings, |target| root.join(target).exists()));
    }
    findings.extend(manual::check(&files));
    findings.extend(protocols::check(&files));
    findings.extend(invariants::check(&files));
    findings.extend(modules::check(&files));
    for finding in &findings {
        say(finding);
    }
    let count = findings.len();
    say(&format!("tidy: {} files, {count} things out of order", files.len()));
    Ok(if count == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Folders that hold nothing that we write by hand.
const SKIPPED: [&str; 5] = ["generated", "target", ".git", ".venv", "conclave-data"];

/// The kinds of file that are checked.
const CHECKED: [&str; 5] = ["rs", "toml", "md", "py", "proto"];

fn collect(root: &Path, folder: &Path, files: &mut Vec<File>) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder).with_context(|| format!("{} cannot be read", folder.display()))? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name();
        if entry.file_type()?.is_dir() {
            if !SKIPPED.iter().any(|skipped| name == *skipped) {
                collect(root, &path, files)?;
            }
        } else if path.extension().is_some_and(|extension| CHECKED.iter().any(|checked| extension == *checked)) {
            let text = fs::read_to_string(&path).with_context(|| format!("{} cannot be read", path.display()))?;
            let path = path.strip_prefix(root).expect("it lies under the root");
            files.push(File { path: path.to_string_lossy().replace('\\', "/"), text });
        }
    }
    Ok(())
}
