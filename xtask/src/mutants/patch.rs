//! A known bug as a patch file: `xtask/mutants/NAME.patch`. The first line describes the bug, and headers name the
//! checks that must find it (see `contributing/testing.md`). The rest is a unified diff, as `git diff -U1` writes it.
//!
//! All patches go into one copy of the source, so the changed lines ask `crate::mutated("NAME")` whether their bug is
//! chosen. Line numbers do not count: the old lines of a hunk must stand in the file exactly once.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};

/// A known bug.
#[derive(Clone, Debug)]
pub(super) struct Mutant {
    pub(super) name: String,
    pub(super) what: String,
    /// The small world of the model check that must find it, if one must: most worlds have few events.
    pub(super) world: Option<String>,
    /// The simulation that must find it, in place of the ensemble's seeds.
    pub(super) simulation: Option<Simulation>,
    /// The test that must find it, because the simulator does not run the changed code.
    pub(super) test: Option<Test>,
    /// The list of invariants names this bug, so the simulator must find it even in the consensus core.
    pub(super) breaks_invariant: bool,
    /// No golden script can reach the changed code.
    skips_scripts: bool,
    hunks: Vec<Hunk>,
}

/// A simulation other than the default one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Simulation {
    Joins,
    Neighbours,
    SmallDisks,
    /// One family of recovery cases.
    Recovery(String),
}

/// The tests of a package whose names contain a filter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Test {
    pub(super) package: String,
    pub(super) filter: String,
}

/// Neighbouring lines of one file, each with its mark: kept (` `), removed (`-`) or added (`+`).
#[derive(Clone, Debug)]
struct Hunk {
    file: String,
    lines: Vec<(char, String)>,
}

/// Lines of the original that a bug replaces.
struct Edit<'a> {
    place: Range<usize>,
    new: Vec<&'a str>,
    name: &'a str,
}

impl Mutant {
    /// All patch files of a folder, by name.
    pub(super) fn all(folder: &Path) -> anyhow::Result<Vec<Self>> {
        let mut mutants = Vec::new();
        for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
            let path = entry?.path();
            let name = path.file_stem().and_then(|name| name.to_str()).unwrap_or_default().to_owned();
            let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
            mutants.push(Self::parse(name, &text).with_context(|| path.display().to_string())?);
        }
        mutants.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(mutants)
    }

    fn parse(name: String, text: &str) -> anyhow::Result<Self> {
        let mut what = String::new();
        let mut world = None;
        let mut simulation = None;
        let mut test = None;
        let mut skips_scripts = false;
        let mut file = None;
        let mut hunks: Vec<Hunk> = Vec::new();
        for line in text.lines() {
            if let Some(path) = line.strip_prefix("+++ b/") {
                file = Some(path.to_owned());
            } else if line.starts_with("@@ ") {
                let file = file.clone().context("a hunk stands before the first line \"+++ b/FILE\"")?;
                hunks.push(Hunk { file, lines: Vec::new() });
            } else if line.starts_with("--- ") || line.starts_with("diff ") || line.starts_with("index ") {
                file = None;
            } else if let (Some(_), Some(hunk)) = (&file, hunks.last_mut()) {
                let mark = line.chars().next().unwrap_or(' ');
                ensure!(" +-".contains(mark), "{line:?} begins with none of ' ', '+' and '-'");
                hunk.lines.push((mark, line.get(1..).unwrap_or_default().to_owned()));
            } else if let Some(name) = line.strip_prefix("World: ") {
                world = Some(name.to_owned());
            } else if let Some(family) = line.strip_prefix("Recovery: ") {
                simulation = Some(Simulation::Recovery(family.to_owned()));
            } else if let Some(option) = line.strip_prefix("Simulator: ") {
                simulation = Some(match option {
                    "--joins" => Simulation::Joins,
                    "--neighbours" => Simulation::Neighbours,
                    "--small-disks" => Simulation::SmallDisks,
                    _ => bail!("unknown simulation {option:?}: use --joins, --neighbours or --small-disks"),
                });
            } else if let Some(words) = line.strip_prefix("Test: ") {
                let (package, filter) = words.split_once(' ').context("write the header as Test: PACKAGE FILTER")?;
                test = Some(Test { package: package.to_owned(), filter: filter.to_owned() });
            } else if line == "Scripts: none" {
                skips_scripts = true;
            } else if what.is_empty() {
                line.clone_into(&mut what);
            }
        }
        let question = format!("crate::mutated(\"{name}\")");
        ensure!(!what.is_empty(), "the first line must say what the bug is");
        ensure!(text.contains(&question), "no changed line asks {question}");
        Ok(Self { name, what, world, simulation, test, breaks_invariant: false, skips_scripts, hunks })
    }

    /// Whether the simulator must find the bug.
    pub(super) fn needs_simulator(&self) -> bool {
        let has_other_finder = self.is_in_core() || self.test.is_some();
        self.breaks_invariant || self.simulation.is_some() || !has_other_finder
    }

    /// Whether the bug lies in the consensus core and within reach of its scripts, which must then find it.
    pub(super) fn is_in_core(&self) -> bool {
        !self.skips_scripts && self.hunks.iter().all(|hunk| hunk.file.starts_with("crates/core/raft/"))
    }
}

/// The files that these bugs change, with all of them in.
///
/// # Errors
/// A patch does not apply, or two patches change the same line.
pub(super) fn patched(root: &Path, mutants: &[Mutant]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut files: BTreeMap<&str, Vec<(&str, &Hunk)>> = BTreeMap::new();
    for mutant in mutants {
        for hunk in &mutant.hunks {
            files.entry(&hunk.file).or_default().push((&mutant.name, hunk));
        }
    }
    let mut patched = BTreeMap::new();
    for (file, hunks) in files {
        let names = || hunks.iter().map(|(name, _)| format!("{name}.patch")).collect::<Vec<_>>().join(", ");
        let text =
            std::fs::read_to_string(root.join(file)).with_context(|| format!("{file}, changed by {}", names()))?;
        patched.insert(file.to_owned(), edited(file, &text, &hunks)?);
    }
    Ok(patched)
}

/// One file with the changes of these hunks, each with the name of its bug.
fn edited(file: &str, text: &str, hunks: &[(&str, &Hunk)]) -> anyhow::Result<String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut edits = Vec::new();
    for (name, hunk) in hunks {
        edits.extend(hunk.edits(&lines, name).with_context(|| format!("{name}.patch does not apply to {file}"))?);
    }
    edits.sort_by_key(|edit| (edit.place.start, edit.place.end));
    let mut output: Vec<&str> = Vec::new();
    let mut done = 0;
    let mut before = "";
    for Edit { place, new, name } in edits {
        ensure!(done <= place.start, "{before}.patch and {name}.patch change the same line of {file}");
        output.extend(&lines[done..place.start]);
        output.extend(new);
        done = place.end;
        before = name;
    }
    output.extend(&lines[done..]);
    Ok(output.join("\n") + "\n")
}

impl Hunk {
    /// What it changes in a file of these lines.
    fn edits<'a>(&'a self, lines: &[&str], name: &'a str) -> anyhow::Result<Vec<Edit<'a>>> {
        let old: Vec<&str> =
            self.lines.iter().filter(|(mark, _)| *mark != '+').map(|(_, line)| line.as_str()).collect();
        ensure!(!old.is_empty(), "a hunk has no old lines");
        let mut places = lines.windows(old.len()).enumerate().filter(|(_, window)| *window == old);
        let Some((mut place, _)) = places.next() else {
            bail!("these lines are not in the file:\n{}", old.join("\n"));
        };
        ensure!(
            places.next().is_none(),
            "these lines are in the file more than once, add context:\n{}",
            old.join("\n")
        );
        let mut edits: Vec<Edit<'a>> = Vec::new();
        let mut kept = true;
        for (mark, line) in &self.lines {
            if *mark != ' ' && kept {
                edits.push(Edit { place: place..place, new: Vec::new(), name });
            }
            kept = *mark == ' ';
            if let (false, Some(edit)) = (kept, edits.last_mut()) {
                if *mark == '+' { edit.new.push(line) } else { edit.place.end += 1 }
            }
            place += usize::from(*mark != '+');
        }
        Ok(edits)
    }
}

#[cfg(test)]
mod tests {
    use super::{Mutant, Simulation, Test, edited, patched};

    const TEXT: &str = "one\ntwo\nthree\nfour\ntwo\n";

    fn mutant(name: &str, hunk: &str) -> Mutant {
        let text = format!("It is wrong.\nWorld: small\n\n--- a/f\n+++ b/f\n@@ -1 +1 @@\n{hunk}\n");
        Mutant::parse(name.to_owned(), &text).expect("it is a patch")
    }

    fn applied(mutants: &[Mutant]) -> Result<String, String> {
        let hunks: Vec<_> = mutants.iter().map(|mutant| (mutant.name.as_str(), &mutant.hunks[0])).collect();
        edited("f", TEXT, &hunks).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn a_patch_says_what_the_bug_is() {
        let mutant = mutant("A", " one\n+crate::mutated(\"A\")");
        assert_eq!((mutant.what.as_str(), mutant.world.as_deref()), ("It is wrong.", Some("small")));
        assert!(!mutant.is_in_core());
        let refused = Mutant::parse("B".into(), "It is wrong.\n+++ b/f\n@@ -1 +1 @@\n one\n+crate::mutated(\"A\")\n");
        assert!(refused.is_err_and(|error| error.to_string().contains("crate::mutated(\"B\")")));
    }

    #[test]
    fn headers_choose_the_checks() {
        let diff = "+++ b/crates/core/raft/f\n@@ -1 +1 @@\n one\n+crate::mutated(\"A\")\n";
        let parse = |header: &str| Mutant::parse("A".into(), &format!("It is wrong.\n{header}\n{diff}"));
        assert_eq!(parse("Simulator: --joins").unwrap().simulation, Some(Simulation::Joins));
        assert!(parse("Simulator: --other").is_err());
        assert!(parse("").unwrap().is_in_core());
        assert!(!parse("Scripts: none").unwrap().is_in_core());

        let tested = parse("Scripts: none\nTest: conclave-etcd order::").unwrap();
        assert_eq!(tested.test, Some(Test { package: "conclave-etcd".into(), filter: "order::".into() }));
        assert!(!tested.needs_simulator() && parse("Scripts: none").unwrap().needs_simulator());
        assert!(parse("Test: conclave-etcd").is_err());
    }

    #[test]
    fn patches_at_the_same_place_and_next_to_each_other_all_apply() {
        let inserted =
            [mutant("A", " one\n+crate::mutated(\"A\")\n two"), mutant("B", " one\n+crate::mutated(\"B\")\n two")];
        let expected = "one\ncrate::mutated(\"A\")\ncrate::mutated(\"B\")\ntwo\nthree\nfour\ntwo\n";
        assert_eq!(applied(&inserted).as_deref(), Ok(expected));
        let replaced =
            [mutant("A", "-one\n+crate::mutated(\"A\")\n two"), mutant("B", " one\n-two\n+crate::mutated(\"B\")")];
        let expected = "crate::mutated(\"A\")\ncrate::mutated(\"B\")\nthree\nfour\ntwo\n";
        assert_eq!(applied(&replaced).as_deref(), Ok(expected));
    }

    #[test]
    fn a_patch_that_does_not_apply_is_named() {
        let check = |mutants: &[Mutant], expected: &str| {
            let refused = applied(mutants).expect_err("it does not apply");
            assert!(refused.contains(expected), "{refused}");
        };
        check(
            &[mutant("A", " five\n+crate::mutated(\"A\")")],
            "A.patch does not apply to f: these lines are not in the file",
        );
        check(&[mutant("A", "-two\n+crate::mutated(\"A\")")], "in the file more than once");
        let both =
            [mutant("A", " one\n-two\n+crate::mutated(\"A\")"), mutant("B", "-two\n+crate::mutated(\"B\")\n three")];
        check(&both, "A.patch and B.patch change the same line of f");
    }

    #[test]
    fn every_known_bug_applies_to_the_source() {
        let mutants = Mutant::all(&crate::root().join("xtask/mutants")).expect("the patches can be read");
        assert!(!mutants.is_empty());
        patched(&crate::root(), &mutants).expect("every patch applies");
    }
}
