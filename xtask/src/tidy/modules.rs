//! The order of the member's modules, and the number of files that can change all of `Member`.

use super::File;

const FOLDER: &str = "crates/core/member/src/member/";

/// A module may import only the modules before it, so no two modules import each other.
const MODULES: [&str; 13] = [
    "common",
    "peers",
    "leases",
    "apply",
    "consensus",
    "membership",
    "storage",
    "health",
    "repair",
    "leader",
    "requests",
    "reports",
    "driver",
];

/// Every file of `driver` can change all fields of `Member`. Tests do not count.
const DRIVER_FILES_MAX: usize = 5;

pub(super) fn check(files: &[File]) -> Vec<String> {
    let mut findings = Vec::new();
    let mut driver_files = 0;
    for File { path, text } in files {
        let Some(inner) = path.strip_prefix(FOLDER).filter(|inner| *inner != "mod.rs") else { continue };
        let module = inner.split('/').next().unwrap_or_default();
        if module == "driver" {
            driver_files += usize::from(!inner.starts_with("driver/tests/"));
        } else if let Some(position) = MODULES.iter().position(|known| *known == module) {
            let is_forbidden = |name: &&str| !MODULES[..=position].contains(name);
            let forbidden = imports(inner, text).into_iter().filter(is_forbidden);
            findings.extend(
                forbidden.map(|name| format!("{path}: `{module}` may import only earlier modules, not `{name}`")),
            );
        } else {
            findings
                .push(format!("{path}: move this file into a module, or add its module to xtask/src/tidy/modules.rs"));
        }
    }
    if driver_files > DRIVER_FILES_MAX {
        findings
            .push(format!("{FOLDER}driver: {driver_files} files can change `Member`; the limit is {DRIVER_FILES_MAX}"));
    }
    findings
}

/// The names that a file takes from the module `member`. `inner` is the file's path below [`FOLDER`].
fn imports<'a>(inner: &str, text: &'a str) -> Vec<&'a str> {
    let depth = inner.trim_end_matches("/mod.rs").split('/').count();
    let relative = format!("use {}", "super::".repeat(depth));
    let mut names = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        let paths = line.split("crate::member::").skip(1).chain(line.strip_prefix(&relative));
        names.extend(paths.filter_map(|path| path.split([':', ';']).next()));
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(inner: &str, text: &str) -> File {
        File { path: format!("{FOLDER}{inner}"), text: text.to_owned() }
    }

    #[test]
    fn a_module_imports_only_earlier_modules() {
        let count = |inner, text| check(&[file(inner, text)]).len();
        assert_eq!(
            count("apply/ahead.rs", "use crate::member::peers::Connections;\nuse super::batch::apply_batch;"),
            0
        );
        assert_eq!(count("apply/ahead.rs", "use crate::member::leader::Leader;"), 1);
        assert_eq!(count("apply/ahead.rs", "use super::super::leader::Leader;"), 1);
        assert_eq!(count("apply/mod.rs", "use super::Member;"), 1);
        assert_eq!(count("loose.rs", ""), 1);
    }

    #[test]
    fn the_driver_has_few_files() {
        let files: Vec<File> = (0..=DRIVER_FILES_MAX).map(|number| file(&format!("driver/{number}.rs"), "")).collect();
        assert_eq!(check(&files).len(), 1);
        assert!(check(&files[1..]).is_empty());
    }
}
