//! `xtask install`: packages whose pins are in the files of `systems/tests`. It knows no system.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::{GO_UNOPTIMISED, conda, copied, debian, folder, go_tool, install_once, npm, python_in};
use crate::long::must_succeed;

#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Registry {
    Conda,
    Debian,
    Go,
    Maven,
    Npm,
    Pip,
}

/// Installs the packages if they are missing. `systems/runner/packages.py` describes the pins and the returned folder.
pub(crate) fn install(root: &Path, registry: Registry, pins: &[String]) -> anyhow::Result<PathBuf> {
    let pins: Vec<&str> = pins.iter().map(String::as_str).collect();
    let (first, rest) = pins.split_first().context("no package is named")?;
    let mut hasher = DefaultHasher::new();
    pins.hash(&mut hasher);
    let readable: String = first.chars().take(60).map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let name = format!("systems/{readable}-{:08x}", hasher.finish() >> 32);
    let target = folder(root).join(&name);
    match registry {
        Registry::Conda => conda(&target, &pins),
        Registry::Debian => debian::extract(root, &target, &pins, true).map(|()| target),
        Registry::Go => install_once(&target, &pins.join(" "), || go(root, &target, first, rest)).map(|()| target),
        Registry::Maven => copied(&target, &pins.into_iter().map(jar).collect::<anyhow::Result<Vec<_>>>()?),
        Registry::Npm => npm(&target, &pins).map(|()| target),
        Registry::Pip => python_in(root, &name, &pins.join(" ")).map(|_| target.join("bin")),
    }
}

/// Splits a pin into group, name with its classifier, and version with its exclusions.
fn jar(pin: &str) -> anyhow::Result<(&str, &str, &str)> {
    let parts = || {
        let (group, rest) = pin.split_once(':')?;
        let name_end = rest.split(' ').next()?.rfind(':')?;
        Some((group, &rest[..name_end], &rest[name_end + 1..]))
    };
    parts().with_context(|| format!("{pin} is not GROUP:NAME:VERSION"))
}

/// Runs a command of Go in a module that requires `pin`. An argument `-replace=OLD=NEW@VERSION` goes into its `go.mod`.
fn go(root: &Path, target: &Path, pin: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let (module, version) = pin.split_once('@').with_context(|| format!("{pin} is not MODULE@VERSION"))?;
    std::fs::write(target.join("go.mod"), format!("module scratch\n\ngo 1.21\n\nrequire {module} {version}\n"))?;
    let (edits, arguments): (Vec<&str>, Vec<&str>) = arguments.iter().partition(|word| word.starts_with("-replace="));
    must_succeed(go_tool(root).args(["mod", "edit", "-fmt"]).args(edits).current_dir(target))?;
    let (command, arguments) = arguments.split_first().context("no command of Go is named")?;
    let flags = ["-mod=mod", GO_UNOPTIMISED, "-ldflags=-s", "-o", "./"];
    must_succeed(go_tool(root).arg(command).args(flags).args(arguments).current_dir(target))?;
    let listed = go_tool(root).args(["list", "-m", "-f", "{{.Dir}}", module]).current_dir(target).output()?;
    Ok(symlink(String::from_utf8(listed.stdout)?.trim(), target.join("source"))?)
}
