//! The folders of the pinned programs, which `cargo xtask` names in variables.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::Context as _;

#[derive(Clone)]
pub(crate) struct Programs {
    pub(super) kubernetes: PathBuf,
    /// Has runc and CoreDNS. The network plugins are in `lib/cni` beside it.
    pub(super) node: PathBuf,
    containerd: PathBuf,
    helm: PathBuf,
}

impl Programs {
    pub(super) fn find() -> anyhow::Result<Programs> {
        let folder =
            |variable| std::env::var_os(variable).map(PathBuf::from).with_context(|| format!("{variable} is not set"));
        Ok(Programs {
            kubernetes: folder("CONCLAVE_KUBERNETES")?,
            node: folder("CONCLAVE_KUBERNETES_NODE")?,
            containerd: folder("CONCLAVE_CONTAINERD")?,
            helm: folder("CONCLAVE_HELM")?,
        })
    }

    /// A `PATH` with these programs before the machine's own.
    pub(super) fn path(&self) -> anyhow::Result<OsString> {
        let pinned = [&self.helm, &self.kubernetes, &self.containerd, &self.node];
        Ok(std::env::join_paths(pinned.into_iter().chain(&["/usr/bin".into(), "/bin".into()]))?)
    }
}
