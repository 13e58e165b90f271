//! A control group for each member, in which the kernel kills a member that passes its memory.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tempfile::TempDir;

/// The groups of one cluster, below the group of this process. They are removed with this value, after the members.
pub(super) struct ControlGroups {
    parent: PathBuf,
    /// The file of a group that takes its limit.
    limit_file: &'static str,
    mebibytes: u64,
    scripts: TempDir,
}

impl ControlGroups {
    pub(super) fn new(mebibytes: u64) -> anyhow::Result<ControlGroups> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = |controller: &str| groups.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(controller));
        let (folder, limit_file) = match own("memory:") {
            Some(group) => (format!("/sys/fs/cgroup/memory{group}"), "memory.limit_in_bytes"),
            None => (format!("/sys/fs/cgroup{}", own(":").unwrap_or_default()), "memory.max"),
        };

        let parent = Path::new(&folder).join(format!("footprint-{}", std::process::id()));
        fs::create_dir(&parent).with_context(|| format!("cannot create {}: run this as root", parent.display()))?;
        if limit_file == "memory.max" {
            fs::write(parent.join("cgroup.subtree_control"), "+memory").context("cannot use the memory controller")?;
        }
        Ok(ControlGroups { parent, limit_file, mebibytes, scripts: tempfile::tempdir()? })
    }

    /// A script that stands for `program`, and runs each member in a new group. `name` names the script.
    pub(super) fn wrap(&self, program: &Path, name: &str) -> anyhow::Result<PathBuf> {
        let ControlGroups { parent, limit_file, mebibytes, scripts } = self;
        let text = format!(
            "#!/bin/sh -e\n\
             if [ \"$1\" = serve ]; then\n\
             mkdir '{parent}'/$$\n\
             echo {mebibytes}M > '{parent}'/$$/{limit_file}\n\
             echo $$ > '{parent}'/$$/cgroup.procs\n\
             fi\n\
             exec '{program}' \"$@\"\n",
            parent = parent.display(),
            program = program.display()
        );
        let script = scripts.path().join(name);
        fs::write(&script, text)?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;
        Ok(script)
    }
}

impl Drop for ControlGroups {
    fn drop(&mut self) {
        // A group that stays does no harm, and the files of a group cannot be removed one by one.
        for entry in fs::read_dir(&self.parent).into_iter().flatten().flatten() {
            let _ = fs::remove_dir(entry.path());
        }
        let _ = fs::remove_dir(&self.parent);
    }
}
