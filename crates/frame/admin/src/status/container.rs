//! Limits of the process's control group (cgroup), and whether the member fits into them.

use std::fs;
use std::path::Path;

const GROUPS: &str = "/proc/self/cgroup";
const MOUNTS: &str = "/proc/self/mountinfo";

/// Version 1 shows a number above this for a group without a limit.
const UNLIMITED: u64 = 1 << 60;

/// The kernel rounds a limit down to whole pages, which have at most this size.
const PAGE_BYTES: u64 = 64 * 1024;

/// The file `name` of this process's group and of each group above it. Version 1 has a hierarchy for each `controller`.
#[must_use]
pub fn settings(controller: &str, name: &str) -> Vec<String> {
    settings_in(|file| Some(String::from_utf8_lossy(&fs::read(file).ok()?).into_owned()), controller, name)
}

fn settings_in(read: impl Fn(&Path) -> Option<String>, controller: &str, name: &str) -> Vec<String> {
    let [groups, mounts] = [GROUPS, MOUNTS].map(|file| read(Path::new(file)).unwrap_or_default());
    let has_controller = |list: &str| list.split(',').any(|one| one == controller);
    let of_mount = |line: &str| {
        let (place, system) = line.split_once(" - ")?;
        let is_unified = system.starts_with("cgroup2 ");
        if !(is_unified || system.starts_with("cgroup ") && has_controller(system.rsplit(' ').next()?)) {
            return None;
        }
        let mut fields = place.split(' ').skip(3);
        let root = fields.next()?;
        let mounted = Path::new(fields.next()?);
        let mut groups = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (_, group) = groups.find(|(list, _)| if is_unified { list.is_empty() } else { has_controller(list) })?;
        // A container may see its group under the host's name, with only that group mounted.
        let below = Path::new(group).strip_prefix(root.replace("\\134", "\\")).ok()?;
        let files = below.ancestors().map(|group| mounted.join(group).join(name));
        Some(files.filter_map(|file| read(&file)).collect::<Vec<_>>())
    };
    mounts.lines().filter_map(of_mount).flatten().collect()
}

/// The memory beyond which the kernel kills this process. `None`: no group has a limit.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    least_limit(|name| settings("memory", name))
}

/// The memory of this machine, or of this process's group if that is less.
#[must_use]
pub fn machine_memory() -> Option<u64> {
    let facts = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    meminfo_bytes(&facts, "MemTotal:").into_iter().chain(memory_limit()).min()
}

/// A number of bytes in the text of `/proc/meminfo`.
#[must_use]
pub fn meminfo_bytes(facts: &str, name: &str) -> Option<u64> {
    let line = facts.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

fn least_limit(settings: impl Fn(&str) -> Vec<String>) -> Option<u64> {
    let files = ["memory.max", "memory.limit_in_bytes", "memory.stat"].map(settings).concat();
    // Version 1 also tells the limit of the groups that a container cannot see.
    let lines = files.iter().flat_map(|file| file.lines());
    let limits = lines.filter_map(|line| line.trim_start_matches("hierarchical_memory_limit ").parse().ok());
    limits.filter(|bytes| *bytes < UNLIMITED).min()
}

/// Whether a group's `limit` has room for `bytes`.
#[must_use]
pub fn has_room(limit: u64, bytes: u64) -> bool {
    bytes < limit.saturating_add(PAGE_BYTES)
}

/// Why the member has too little memory. `stated_bytes` is `limits.memory_bytes`, and `short_bytes` the mark of short memory.
pub(crate) fn shortage(stated_bytes: Option<u64>, short_bytes: u64) -> Option<String> {
    judge(memory_limit().unwrap_or(u64::MAX), stated_bytes, node::held_bytes(), short_bytes)
}

fn judge(limit: u64, stated_bytes: Option<u64>, held_bytes: u64, short_bytes: u64) -> Option<String> {
    if held_bytes > short_bytes {
        let held = held_bytes >> 20;
        return Some(format!(
            "the member holds {held} MiB, which is nearly all of its memory: delete data, or add memory"
        ));
    }

    let stated = stated_bytes.filter(|bytes| !has_room(limit, *bytes))?.div_ceil(1 << 20);
    Some(format!(
        "the container (cgroup) allows {} MiB of memory, but limits.memory_bytes is {stated} MiB: add memory, or lower that key",
        limit >> 20
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit of a process in these groups, if the group `root` is mounted with these files.
    fn limit(groups: &str, root: &str, system: &str, files: &[(&str, &str)]) -> Option<u64> {
        let mounts = format!("1 0 8:1 / / rw - ext4 disk rw\n2 1 0:2 {root} /groups rw shared:1 - {system}\n");
        let files = [files, &[(GROUPS, groups), (MOUNTS, mounts.as_str())]].concat();
        let read = |path: &Path| {
            files.iter().find(|(file, _)| Path::new("/groups").join(file) == path).map(|(_, text)| format!("{text}\n"))
        };
        least_limit(|name| settings_in(read, "memory", name))
    }

    #[test]
    fn the_lowest_limit_of_nested_groups_counts_in_both_versions() {
        let files =
            [("a/b/c/memory.max", "max"), ("a/b/memory.max", "900"), ("a/memory.max", "500"), ("z/memory.max", "1")];
        assert_eq!(limit("0::/a/b/c\n", "/", "cgroup2 cgroup2 rw", &files), Some(500));
        assert_eq!(limit("0::/\n", "/", "cgroup2 cgroup2 rw", &[("memory.max", "700")]), Some(700));
        let groups = "5:cpu:/z\n4:memory:/pod/a\n0::/\n";
        let system = "cgroup cgroup rw,memory";
        let none = ("pod/a/memory.limit_in_bytes", "9223372036854771712");
        assert_eq!(limit(groups, "/", system, &[none]), None);
        assert_eq!(limit(groups, "/", system, &[none, ("pod/memory.limit_in_bytes", "300")]), Some(300));
        assert_eq!(limit(groups, "/pod", system, &[("a/memory.limit_in_bytes", "200")]), Some(200));
        assert_eq!(
            limit(groups, "/pod/a", system, &[("memory.stat", "rss 5\nhierarchical_memory_limit 100")]),
            Some(100)
        );
    }

    #[test]
    fn a_member_is_judged_by_its_setting_and_by_what_it_holds() {
        const MIB: u64 = 1 << 20;
        let too_large = judge(255 * MIB, Some(256 * MIB), 0, 210 * MIB).unwrap();
        assert!(too_large.contains("255 MiB of memory, but limits.memory_bytes is 256 MiB"));
        assert_eq!(judge(256 * MIB, Some(256 * MIB + 100), 200 * MIB, 210 * MIB), None);
        assert_eq!(judge(256 * MIB, None, 200 * MIB, 210 * MIB), None);
        assert!(judge(256 * MIB, None, 211 * MIB, 210 * MIB).unwrap().starts_with("the member holds 211 MiB"));
    }
}
