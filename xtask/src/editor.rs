//! `cargo xtask editor`: builds the console's bundle of CodeMirror from pinned packages. The bundle is committed, so a build needs no Node.js.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::pinned;

/// The bundle, from the repository's root. It starts with the licences of its packages.
pub(crate) const BUNDLE: &str = "crates/frame/console/assets/codemirror.js";

const BUNDLER: &str = "esbuild@0.28.2";

/// All packages, also those that only others depend on.
const PACKAGES: [&str; 20] = [
    "@codemirror/autocomplete@6.20.4",
    "@codemirror/commands@6.11.2",
    "@codemirror/lang-json@6.0.2",
    "@codemirror/lang-xml@6.1.0",
    "@codemirror/lang-yaml@6.1.3",
    "@codemirror/language@6.13.1",
    "@codemirror/legacy-modes@6.5.5",
    "@codemirror/state@6.7.6",
    "@codemirror/streamparser@6.0.0",
    "@codemirror/view@6.44.5",
    "@lezer/common@1.5.7",
    "@lezer/highlight@1.2.5",
    "@lezer/json@1.0.3",
    "@lezer/lr@1.4.14",
    "@lezer/xml@1.0.6",
    "@lezer/yaml@1.0.4",
    "@marijn/find-cluster-break@1.0.4",
    "crelt@1.0.7",
    "style-mod@4.1.5",
    "w3c-keyname@2.2.8",
];

/// The names that `editor.js` uses.
const ENTRY: &str = r#"
export { defaultKeymap, history, historyKeymap, indentLess, indentMore } from "@codemirror/commands";
export { jsonLanguage } from "@codemirror/lang-json";
export { xmlLanguage } from "@codemirror/lang-xml";
export { yamlLanguage } from "@codemirror/lang-yaml";
export { HighlightStyle, StreamLanguage, bracketMatching, indentOnInput, syntaxHighlighting } from "@codemirror/language";
export { properties } from "@codemirror/legacy-modes/mode/properties";
export { toml } from "@codemirror/legacy-modes/mode/toml";
export { Compartment, EditorState } from "@codemirror/state";
export { EditorView, highlightActiveLine, highlightActiveLineGutter, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
export { tags } from "@lezer/highlight";
"#;

/// Writes [`BUNDLE`]. The same pins give the same bytes.
pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    let folder = root.join("target/tools/editor");
    pinned::npm(&folder, &[PACKAGES.as_slice(), &[BUNDLER]].concat())?;
    fs::write(folder.join("entry.js"), ENTRY)?;
    let mut bundler = Command::new(folder.join("node_modules/.bin/esbuild"));
    bundler.args(["entry.js", "--bundle", "--minify", "--target=es2022", "--global-name=CodeMirror"]);
    must_succeed(bundler.args(["--outfile=bundle.js", "--metafile=inputs.json"]).current_dir(&folder))?;
    for path in fs::read_to_string(folder.join("inputs.json"))?.split("\"node_modules/").skip(1) {
        let path = path.split('"').next().unwrap_or_default();
        let is_pinned = PACKAGES.iter().any(|package| path.starts_with(&format!("{}/", name(package))));
        anyhow::ensure!(
            is_pinned && !path.contains("node_modules"),
            "{path} is not pinned: add its package to the list"
        );
    }
    let bundle = fs::read_to_string(folder.join("bundle.js"))?;
    fs::write(root.join(BUNDLE), format!("/*!\n{}\n*/\n{bundle}", licences(&folder)?))?;
    Ok(ExitCode::SUCCESS)
}

fn name(package: &str) -> &str {
    package.rsplit_once('@').map_or(package, |(name, _)| name)
}

/// Each package with its copyright, and then the terms that all share.
fn licences(folder: &Path) -> anyhow::Result<String> {
    let mut lines = vec!["Built by `cargo xtask editor` from these packages:\n".to_owned()];
    let mut all_terms = BTreeSet::new();
    for package in PACKAGES {
        let licence = fs::read_to_string(folder.join("node_modules").join(name(package)).join("LICENSE"))?;
        let parts = licence.find("Copyright").zip(licence.find("Permission is hereby granted"));
        let (copyright, terms) = parts.with_context(|| format!("{package} does not have the MIT licence"))?;
        lines.push(format!("{package}: {}", licence[copyright..terms].trim()));
        all_terms.insert(licence[terms..].trim().to_owned());
    }
    lines.extend(all_terms.into_iter().map(|terms| format!("\nMIT License\n\n{terms}")));
    Ok(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::{BUNDLE, PACKAGES, fs};

    #[test]
    fn the_bundle_has_the_pinned_packages_and_their_licence() {
        let bundle = fs::read_to_string(crate::root().join(BUNDLE)).unwrap();
        let head = bundle.split_once("*/").unwrap().0;
        let packages: Vec<_> = head.lines().filter_map(|line| Some(line.split_once(": Copyright")?.0)).collect();
        assert_eq!(packages, PACKAGES, "run `cargo xtask editor`");
        assert!(head.contains("Permission is hereby granted"));
    }
}
