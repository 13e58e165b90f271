//! The control group of the run. It lies below the caller's group in each hierarchy, so the caller's limits still hold.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use test_kit::Wait;

/// The name is fixed, so that a run removes the empty groups of an interrupted one.
const NAME: &str = "conclave-chart";

/// The group's folder in each mounted hierarchy.
fn folders() -> anyhow::Result<Vec<PathBuf>> {
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let folder = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let controller = controllers.split(',').next()?;
        let root = mounts.lines().find_map(|mount| match mount.split(' ').collect::<Vec<_>>()[..] {
            [_, root, "cgroup2", ..] if controller.is_empty() => Some(root),
            [_, root, "cgroup", options, ..] if options.split(',').any(|option| option == controller) => Some(root),
            _ => None,
        })?;
        Some(Path::new(root).join(path).join(NAME))
    };
    Ok(groups.lines().filter_map(folder).collect())
}

/// Creates the group, and moves this process into it.
pub(crate) fn enter() -> anyhow::Result<()> {
    for folder in folders()? {
        fs::create_dir(&folder).with_context(|| format!("cannot create the control group {}", folder.display()))?;
        // In version 1, a new group has neither cores nor memory.
        for file in ["cpuset.cpus", "cpuset.mems"] {
            if folder.join("tasks").exists() && folder.join(file).exists() {
                fs::write(folder.join(file), fs::read(folder.with_file_name(file))?)?;
            }
        }
        fs::write(folder.join("cgroup.procs"), "0")?;
    }
    Ok(())
}

/// Removes the group, with those of the containers, once they are empty. The caller is outside.
pub(crate) fn remove() -> anyhow::Result<()> {
    for folder in folders()?.iter().filter(|folder| folder.exists()) {
        Wait::new(&format!("the end of all processes in {}", folder.display())).until(|| remove_tree(folder))?;
    }
    Ok(())
}

fn remove_tree(folder: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_tree(&path)?;
        }
    }
    Ok(fs::remove_dir(folder)?)
}
