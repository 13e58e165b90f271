//! `cargo xtask lint`: the usual linters for all files in other languages. Git lists the files, also new ones that are not added yet.
//! Clippy runs in the build of the tests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::pinned::{self, SCRIPTS};

/// Test scripts in [`SCRIPTS`] that are older than the linters. The list only shrinks.
const EXEMPT: [&str; 18] = [
    "clickhouse.py",
    "concurrency/main.go",
    "etcd_addresses.py",
    "etcd_everyday.py",
    "etcd_gateway.py",
    "everyday.py",
    "franz/main.go",
    "hold.py",
    "kafka_user.py",
    "kazoo_limits.py",
    "recipes.py",
    "recipes/main.go",
    "recipes/naming.go",
    "recipes/recipes.go",
    "recipes/wrappers.go",
    "session.py",
    "watchers/main.go",
    "zookeeper/main.go",
];

/// The files to check, by language, as paths from the repository's root.
#[derive(Debug, Default, PartialEq, Eq)]
struct Sources {
    shell: Vec<PathBuf>,
    python: Vec<PathBuf>,
    javascript: Vec<PathBuf>,
    go: Vec<PathBuf>,
}

/// Installs the linters, and fails at the first finding.
pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    pinned::debian::SHELLCHECK.unpack(root)?;
    let sources = Sources::find(root)?;
    must_succeed(Command::new(pinned::folder(root).join("bin/shellcheck")).args(&sources.shell).current_dir(root))?;
    // It finds the workflows itself, fails if there are none, and checks their commands with ShellCheck.
    must_succeed(Command::new(pinned::actionlint(root)?).env("PATH", pinned::search_path(root)?).current_dir(root))?;
    alerts(root)?;
    javascript(root, &sources.javascript)?;
    python(root, &sources.python)?;
    folders(&sources.go).into_iter().try_for_each(|package| pinned::vet(root, package))?;
    Ok(ExitCode::SUCCESS)
}

impl Sources {
    fn find(root: &Path) -> anyhow::Result<Sources> {
        let mut sources = Sources::default();
        for path in crate::git::files(root)?.into_iter().map(PathBuf::from) {
            let is_exempt = EXEMPT.iter().any(|exempt| path == Path::new(SCRIPTS).join(exempt));
            if is_exempt || path == Path::new(crate::editor::BUNDLE) {
                continue;
            }
            let content = std::fs::read(root.join(&path)).with_context(|| format!("cannot read {}", path.display()))?;
            match interpreter(&content).or_else(|| path.extension()?.to_str()) {
                Some("sh" | "bash" | "dash") => sources.shell.push(path),
                Some("py" | "python" | "python3") => sources.python.push(path),
                Some("js" | "mjs" | "cjs" | "node") => sources.javascript.push(path),
                Some("go") => sources.go.push(path),
                _ => {}
            }
        }
        Ok(sources)
    }
}

/// The program that a first line such as `#!/usr/bin/env python3.11` names, without its minor version.
fn interpreter(content: &[u8]) -> Option<&str> {
    let line = content.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    let mut words = std::str::from_utf8(line).ok()?.split_whitespace().filter_map(|word| word.rsplit('/').next());
    words.find(|word| *word != "env" && !word.starts_with('-'))?.split('.').next()
}

/// Tests need no types.
fn needs_types(path: &Path) -> bool {
    !path.starts_with("crates/testing") && !path.iter().any(|part| part == "tests")
}

fn folders(files: &[PathBuf]) -> BTreeSet<&Path> {
    files.iter().filter_map(|file| file.parent()).collect()
}

/// Prometheus's own tool reads the alert rules, and runs their tests.
fn alerts(root: &Path) -> anyhow::Result<()> {
    let promtool = pinned::debian::PROMETHEUS.unpack(root)?.join("usr/bin/promtool");
    must_succeed(
        Command::new(promtool).args(["test", "rules", "packaging/prometheus-rules.test.yaml"]).current_dir(root),
    )
}

/// ESLint, and TypeScript's strict check of the types in the comments.
fn javascript(root: &Path, files: &[PathBuf]) -> anyhow::Result<()> {
    let folder = pinned::node_linters(root)?;
    let program = |name: &str| Command::new(folder.join("node_modules/.bin").join(name));
    // The configuration imports packages, so it must lie beside them.
    let configuration = folder.join("eslint.config.mjs");
    std::fs::copy(root.join(SCRIPTS).join("node/eslint.config.mjs"), &configuration)?;
    must_succeed(
        program("eslint").args(["--max-warnings", "0", "--config"]).arg(configuration).args(files).current_dir(root),
    )?;
    let mut tsc = program("tsc");
    tsc.args(["--allowJs", "--checkJs", "--noEmit", "--strict", "--skipLibCheck", "--target", "es2022"]);
    tsc.args(["--moduleDetection", "force", "--typeRoots", "none"]);
    must_succeed(tsc.args(files.iter().filter(|file| needs_types(file))).current_dir(root))
}

/// Ruff's default rules, and mypy's strict check, which also asks for type annotations.
fn python(root: &Path, files: &[PathBuf]) -> anyhow::Result<()> {
    let check = ["check", "--quiet", "--isolated", "--no-cache"];
    must_succeed(Command::new(pinned::ruff(root)?).args(check).args(files).current_dir(root))?;
    // One run for each folder: mypy refuses two modules of the same name.
    for folder in folders(files).into_iter().filter(|folder| needs_types(folder)) {
        let mut mypy = Command::new(pinned::mypy(root)?);
        mypy.args([
            "--strict",
            "--scripts-are-modules",
            "--no-error-summary",
            "--cache-dir",
            "target/tools/mypy-cache",
        ]);
        let is_tutorial = folder.starts_with(pinned::tutorials::EXAMPLES);
        let interpreter = if is_tutorial { pinned::tutorials::python(root) } else { pinned::placement::python(root) };
        mypy.arg("--python-executable").arg(interpreter?);
        mypy.env("MYPYPATH", pinned::placement::LIBRARY);
        must_succeed(mypy.args(files.iter().filter(|file| file.parent() == Some(folder))).current_dir(root))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{EXEMPT, SCRIPTS, Sources, must_succeed};

    #[test]
    fn new_files_are_found_by_their_ending_or_their_first_line() {
        let root = tempfile::tempdir().unwrap();
        must_succeed(Command::new("git").args(["init", "--quiet"]).arg(root.path())).unwrap();
        let files = [
            (".gitignore", "ignored.py"),
            ("ignored.py", ""),
            ("a b.py", ""),
            ("hook", "#!/bin/sh -e\n"),
            ("main.go", ""),
            ("page.js", ""),
            ("rules", "#!/usr/bin/make -f\n"),
            ("tool", "#!/usr/bin/env -S python3.11 -u\r\n"),
        ];
        for (name, content) in files {
            std::fs::write(root.path().join(name), content).unwrap();
        }
        let expected = Sources {
            shell: vec!["hook".into()],
            python: vec!["a b.py".into(), "tool".into()],
            javascript: vec!["page.js".into()],
            go: vec!["main.go".into()],
        };
        assert_eq!(Sources::find(root.path()).unwrap(), expected);
    }

    #[test]
    fn every_exempt_script_exists() {
        for script in EXEMPT {
            assert!(crate::root().join(SCRIPTS).join(script).exists(), "remove {script} from the list");
        }
    }
}
