//! Licence texts of all foreign code in a static program: the C library, Rust's standard library, the console's editor, and the
//! crates. `deny.toml` lists the licences that a crate may have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;

use super::program::{self, Toolchain};
use super::{VERSION, files_in, output, read};
use crate::cargo::WITH_S3;
use crate::editor::BUNDLE;

/// The name of the file in all packages.
pub(super) const FILE: &str = "THIRD-PARTY-LICENSES";

/// The beginnings of the names of files with licences and notices, in upper case.
const NAMES: [&str; 7] = ["AUTHORS", "COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE", "UNLICENSE"];

/// The content of [`FILE`].
pub(super) fn text(root: &Path, toolchain: &Toolchain) -> anyhow::Result<String> {
    let target = &toolchain.target;
    let head = format!(
        "Conclave {VERSION} for {target} contains the software below. Conclave itself has the Apache License 2.0.\n\
         The parts are: the C library, Rust's standard library, the editor of the web console, and crates.\n\
         The source of each crate is on crates.io, under its name and version.\n"
    );
    let parts = [
        head,
        c_library(toolchain)?,
        standard_library(toolchain)?,
        section("CodeMirror and Lezer, the editor of the web console", &editor(root)?),
        crates(root, target)?,
    ];
    Ok(parts.concat())
}

fn section(title: &str, text: &str) -> String {
    let rule = "=".repeat(100);
    format!("\n{rule}\n{title}\n{rule}\n\n{}\n", text.trim_start_matches('\n').trim_end())
}

/// Section 6 of glibc's LGPL asks for a notice, the licence, the library's source, and a way to link the program again.
fn c_library(toolchain: &Toolchain) -> anyhow::Result<String> {
    let library = fs::canonicalize(output(toolchain.gcc().arg("-print-file-name=libc.a"))?.trim())?;
    let owner = output(Command::new("dpkg-query").arg("--search").arg(library))
        .context("the version and the licence of glibc are unknown: make packages on Debian or Ubuntu")?;
    let package = owner.split(": ").next().unwrap_or_default();
    // A package for cross builds names glibc only in the first of these fields.
    let fields = "--showformat=${Built-Using}, ${source:Package} (= ${source:Version})";
    let sources = output(Command::new("dpkg-query").args(["--show", fields, package]))?;
    let version = sources.split(", ").find_map(|source| source.strip_prefix("glibc (= ")?.strip_suffix(')'));
    let version = version.with_context(|| format!("{package} is not built from glibc, but from {sources}"))?;
    let system = read("/etc/os-release")?;
    let distribution = system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    let distribution = distribution.context("/etc/os-release has no PRETTY_NAME")?.trim_matches('"');
    let notice = format!(
        "The program is linked statically with the GNU C Library, which has the GNU Lesser General Public License 2.1 or later.\n\
         The library is unchanged. Its source is the source package glibc {version} of {distribution}.\n\
         You may change the library, link Conclave with your version, and reverse engineer the program to debug your changes.\n\
         To link it again, install your library and run `cargo xtask package static` in the source of Conclave {VERSION}.\n\
         If you pass the program on, offer the sources of glibc and of Conclave in the same place.\n\
         The program also has parts of libgcc, under the GCC Runtime Library Exception 3.1.\n"
    );
    let copyright = read(format!("/usr/share/doc/{}/copyright", package.split(':').next().unwrap_or_default()))?;
    let licence = read("/usr/share/common-licenses/LGPL-2.1")?;
    Ok(section(&format!("glibc {version}, the C library"), &format!("{notice}\n{copyright}\n{licence}")))
}

/// The notices that come with the toolchain of rustup, or with that of Debian.
fn standard_library(toolchain: &Toolchain) -> anyhow::Result<String> {
    let documents = toolchain.print("sysroot")?.join("share/doc");
    let page = documents.join("rust/COPYRIGHT-library.html");
    let mut debian = ["rustc-web", "rustc"].iter().map(|package| documents.join(package).join("copyright"));
    let text = if page.exists() {
        // The page only names these two licences.
        let named =
            ["BSD-2-Clause", "Unicode-3.0"].map(|name| read(documents.join(format!("rust/licenses/{name}.txt"))));
        std::iter::once(Ok(without_markup(&read(page)?))).chain(named).collect::<anyhow::Result<Vec<_>>>()?.join("\n")
    } else {
        read(debian.find(|file| file.exists()).unwrap_or(page))?
    };
    let version = output(toolchain.rustc().arg("--version"))?;
    Ok(section(&format!("The standard library of {}", version.trim()), &text))
}

fn without_markup(page: &str) -> String {
    let mut text: String = page.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect();
    for character in ['"', '\'', '<', '>', '&'] {
        text = text.replace(&format!("&#{};", u32::from(character)), &character.to_string());
    }
    let mut lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.dedup_by(|line, before| line.is_empty() && before.is_empty());
    lines.join("\n")
}

/// The head of the bundle, which ends with the terms of the MIT licence.
fn editor(root: &Path) -> anyhow::Result<String> {
    let bundle = read(root.join(BUNDLE))?;
    let head = bundle.strip_prefix("/*!").and_then(|rest| rest.split_once("*/"));
    Ok(head.with_context(|| format!("{BUNDLE} does not start with its licences"))?.0.to_owned())
}

/// The list of the crates that are linked, and then each of their texts once.
fn crates(root: &Path, target: &str) -> anyhow::Result<String> {
    let ask = |arguments: &[&str]| output(program::cargo().args(arguments).arg("--locked").current_dir(root));
    // The metadata alone would add the features that tests switch on, with their crates.
    let tree = ["tree", "--package=conclave", "--edges=normal,no-proc-macro", "--prefix=none", "--target", target];
    let tree = ask(&[&tree[..], &WITH_S3[..]].concat())?;
    let linked: BTreeSet<_> = tree.lines().filter_map(|line| line.split(" (").next()?.split_once(" v")).collect();
    let metadata = ask(&["metadata", "--format-version=1", "--all-features", "--filter-platform", target])?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let deny = read(root.join("deny.toml"))?;

    let mut list = Vec::new();
    let mut texts = BTreeMap::<String, Vec<String>>::new();
    for (name, version) in linked {
        let package = packages.iter().find(|package| package["name"] == name && package["version"] == version);
        let package = package.with_context(|| format!("cargo metadata lacks {name} {version}"))?;
        if package["source"].is_null() {
            continue;
        }
        let licence = package["license"].as_str().unwrap_or_default();
        ensure!(is_allowed(licence, &deny), "deny.toml does not allow the licence \"{licence}\" of {name} {version}");
        list.push(format!("{name} {version}: {licence}"));
        for (file, text) in texts_of(root, package).with_context(|| format!("{name} {version}"))? {
            texts.entry(text).or_default().push(format!("{name} {version}, {file}"));
        }
    }
    let mut sections: Vec<String> = texts.iter().map(|(text, users)| section(&users.join("\n"), text)).collect();
    sections.sort();
    Ok(section("Crates", &list.join("\n")) + &sections.concat())
}

/// Whether the list `allow` of `deny.toml` satisfies an SPDX expression. Parentheses are ignored, which only makes this stricter.
fn is_allowed(expression: &str, deny: &str) -> bool {
    let list = deny.split("\nallow = [").nth(1).and_then(|rest| rest.split(']').next()).unwrap_or_default();
    let is_listed = |licence: &str| list.split('"').skip(1).step_by(2).any(|allowed| allowed == licence.trim());
    expression.replace(['(', ')'], "").replace('/', " OR ").split(" AND ").all(|part| part.split(" OR ").any(is_listed))
}

/// The names and contents of a crate's licence files. Those in its folders cover foreign code, such as the C of ring and mimalloc.
fn texts_of(root: &Path, package: &Value) -> anyhow::Result<Vec<(String, String)>> {
    let manifest = Path::new(package["manifest_path"].as_str().context("the crate has no manifest")?);
    let folder = manifest.parent().context("the manifest has no folder")?;
    let mut texts = Vec::new();
    for file in licence_files(folder, false)? {
        texts.push((file.strip_prefix(folder)?.display().to_string(), read(&file)?.replace('\r', "")));
    }
    if !texts.is_empty() {
        return Ok(texts);
    }
    let licence = package["license"].as_str().unwrap_or_default();
    let offers = |name| !licence.contains(" AND ") && licence.split([' ', '/']).any(|word| word == name);
    let text = if offers("Apache-2.0") {
        read(root.join("LICENSE"))?.split_inclusive("END OF TERMS AND CONDITIONS").take(1).collect()
    } else if offers("MIT") {
        let authors: Vec<&str> =
            package["authors"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let authors = if authors.is_empty() { "the authors of the crate".to_owned() } else { authors.join(", ") };
        let head = editor(root)?;
        let terms = head.rsplit_once("MIT License").context("the editor does not have the MIT licence")?.1;
        format!("MIT License\n\nCopyright (c) {authors}{terms}")
    } else {
        bail!("the crate has no file with its licence \"{licence}\"");
    };
    Ok(vec![("the standard text, because the crate has no licence file".to_owned(), text)])
}

/// With `all`, each file counts: the folder itself has a name such as `LICENSES`.
fn licence_files(folder: &Path, all: bool) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in files_in(folder)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        let counts = all || (NAMES.iter().any(|known| name.starts_with(known)) && !name.ends_with(".RS"));
        if path.is_dir() {
            found.extend(licence_files(&path, counts)?);
        } else if counts {
            found.push(path);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::{crates, is_allowed, read, texts_of, without_markup};

    #[test]
    fn each_linked_crate_has_an_allowed_licence_and_its_text() {
        let text = crates(&crate::root(), &format!("{}-unknown-linux-gnu", std::env::consts::ARCH)).unwrap();
        for part in ["\ntokio 1.", "\nobject_store 0.", ", NOTICE.txt", ", third_party/fiat/LICENSE", "Daan Leijen"] {
            assert!(text.contains(part), "{part}");
        }
        assert!(!text.contains("\nproptest ") && !text.contains("\nconclave-"));
    }

    #[test]
    fn an_unknown_licence_is_refused() {
        let deny = read(crate::root().join("deny.toml")).unwrap();
        for licence in ["MIT", "Apache-2.0 / MIT", "Apache-2.0 OR GPL-2.0-only", "(MIT OR 0BSD) AND Unicode-3.0"] {
            assert!(is_allowed(licence, &deny), "{licence}");
        }
        for licence in ["", "GPL-3.0-only", "MIT AND GPL-3.0-only", "MIT-0", "CDLA-Permissive-2.0"] {
            assert!(!is_allowed(licence, &deny), "{licence}");
        }
    }

    #[test]
    fn a_crate_without_a_licence_file_gets_a_standard_text_or_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let texts = |licence: &str| {
            let manifest = folder.path().join("Cargo.toml");
            let package = serde_json::json!({ "manifest_path": manifest, "license": licence, "authors": ["Ada"] });
            texts_of(&crate::root(), &package)
        };
        assert!(texts("MIT").unwrap()[0].1.contains("Copyright (c) Ada\n\nPermission is hereby granted"));
        assert!(texts("MIT OR Apache-2.0").unwrap()[0].1.ends_with("END OF TERMS AND CONDITIONS"));
        assert!(texts("ISC").is_err() && texts("MIT AND ISC").is_err());
    }

    #[test]
    fn a_page_becomes_text() {
        assert_eq!(without_markup("<p>A &#60;a@b&#62;</p>\n\n \n<pre>&#34;B&#34;</pre>"), "A <a@b>\n\n\"B\"");
    }
}
