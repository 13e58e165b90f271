//! Checks `rules.md`: every rule names scripts or tests that exist, and every golden script has a rule.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The paths in a folder.
fn listed(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a readable folder");
    entries.map(|entry| entry.expect("a readable folder").path()).collect()
}

/// The names of all functions in the Rust files below a folder.
fn functions(folder: &Path, found: &mut BTreeSet<String>) {
    for path in listed(folder) {
        if path.is_dir() {
            functions(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("a readable source");
            let names = text.lines().filter_map(|line| line.split("fn ").nth(1));
            found.extend(names.filter_map(|rest| rest.split('(').next()).map(str::to_owned));
        }
    }
}

/// The scripts and tests of a table row: the names in backticks of its last cell.
fn shown_by(row: &str) -> Vec<&str> {
    let cell = row.trim_end().trim_end_matches('|').rsplit('|').next().unwrap_or_default();
    cell.split('`').skip(1).step_by(2).collect()
}

#[test]
fn every_rule_names_its_scripts_and_every_script_has_its_rule() {
    let raft = Path::new(env!("CARGO_MANIFEST_DIR"));
    let crates = raft.ancestors().nth(2).expect("this crate is in `crates/core`");
    let page = fs::read_to_string(raft.join("tests/rules.md")).expect("the page is there");

    let name = |path: PathBuf| path.file_name().map(|name| name.to_string_lossy().into_owned());
    let scripts: BTreeSet<String> = listed(&raft.join("tests/scripts")).into_iter().filter_map(name).collect();
    let mut tests = BTreeSet::new();
    functions(crates, &mut tests);
    let mut named = BTreeSet::new();
    let mut rules = 0;
    for row in page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| rule ")) {
        rules += 1;
        let shown = shown_by(row);
        assert!(!shown.is_empty(), "nothing shows this rule: {row}");
        for name in shown {
            assert!(scripts.contains(name) || tests.contains(name), "there is no script or test {name}: {row}");
            named.insert(name.to_owned());
        }
    }
    assert!(rules > 30, "only {rules} rules were found");
    let unlisted: Vec<&String> = scripts.difference(&named).collect();
    assert!(unlisted.is_empty(), "no rule in rules.md names these scripts: {unlisted:#?}");
}
