//! Disk usage of a member's data folder, for reports.

use std::path::Path;

use super::shared::Shared;

/// Bytes of the two parts of a data folder. The real server calls the first one its data and the second one its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sizes {
    pub(super) snapshots: u64,
    pub(super) log: u64,
}

/// How large the files are now. What cannot be read counts nothing.
pub(super) fn sizes(shared: &Shared) -> Sizes {
    let folder = Path::new(&shared.options.data_folder);
    Sizes { snapshots: bytes_in(&folder.join("snapshots")), log: bytes_in(&folder.join("log")) }
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    entries.filter_map(|entry| entry.metadata().ok()).filter(std::fs::Metadata::is_file).map(|file| file.len()).sum()
}
