//! Kubernetes: the oldest release that is tested, from conda-forge, and the newest one. No package has that, so its Go modules are built.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use super::{conda, folder, go_tool, install_once};
use crate::long::must_succeed;

const OLDEST: [&str; 2] = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3"];

const NODE: [&str; 3] = ["runc=1.4.1", "cni-plugins=1.3.0", "coredns=1.8.4"];

const NEWEST: &str = "k8s.io/kubernetes@v1.37.3";

const PROGRAMS: [&str; 2] = ["k8s.io/kubernetes/cmd/kube-apiserver", "k8s.io/kubernetes/cmd/kube-controller-manager"];

/// The folder with the oldest servers, the kubelet and kubectl.
pub(crate) fn oldest(root: &Path) -> anyhow::Result<PathBuf> {
    conda(&folder(root).join("kubernetes"), &OLDEST)
}

/// The folder with runc and CoreDNS. The network plugins are in `lib/cni` beside it.
pub(crate) fn node(root: &Path) -> anyhow::Result<PathBuf> {
    conda(&folder(root).join("kubernetes-node"), &NODE)
}

/// The folder with the newest servers, and with the oldest kubectl.
pub(crate) fn newest(root: &Path) -> anyhow::Result<PathBuf> {
    let kubectl = oldest(root)?.join("kubectl");
    let scratch = folder(root).join("kubernetes-newest");
    let (module, version) = NEWEST.split_once('@').expect("the pin has a version");
    install_once(&scratch, version, || {
        let manifest = format!("module scratch\n\ngo 1.26.0\n\nrequire {module} {version}\n");
        std::fs::write(scratch.join("go.mod"), manifest + &replacements(root, version)?)?;

        // The servers take their features' defaults from this version.
        let stamp = format!("-ldflags=-s -X k8s.io/component-base/version.gitVersion={version}");
        must_succeed(
            go_tool(root).args(["build", "-mod=mod", &stamp, "-o", "bin/"]).args(PROGRAMS).current_dir(&scratch),
        )?;
        Ok(std::fs::hard_link(&kubectl, scratch.join("bin/kubectl"))?)
    })?;
    Ok(scratch.join("bin"))
}

/// Kubernetes takes its own libraries from a folder that its module leaves out. These lines name their published versions instead.
fn replacements(root: &Path, version: &str) -> anyhow::Result<String> {
    let listed = go_tool(root).args(["list", "-m", "-f", "{{.GoMod}}", NEWEST]).output().context("cannot start go")?;
    ensure!(listed.status.success(), "cannot find {NEWEST}: {}", String::from_utf8_lossy(&listed.stderr));

    // The libraries of v1.37.3 have the version v0.37.3.
    let published = version.replacen("v1.", "v0.", 1);
    let manifest = std::fs::read_to_string(String::from_utf8(listed.stdout)?.trim())?;
    let libraries = manifest.lines().filter_map(|line| Some(line.split_once(" => ./staging/")?.0.trim()));
    Ok(libraries.map(|library| format!("replace {library} => {library} {published}\n")).collect())
}
