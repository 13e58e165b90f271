//! Links between the Markdown files of the repository, as `tidy` and the manual's site read them.

/// Whether the target of a link is a file or heading of the repository.
pub(crate) fn is_local(target: &str) -> bool {
    !(target.is_empty() || target.contains("://") || target.starts_with("mailto:"))
}

/// The file that a link on this page names, without `.` and `..`. An empty name is the page itself.
/// Both paths start at the same folder. A result above that folder keeps its `..`.
pub(crate) fn resolve(page: &str, file: &str) -> String {
    if file.is_empty() {
        return page.to_owned();
    }
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

#[cfg(test)]
mod tests {
    use super::resolve;

    #[test]
    fn a_link_starts_at_the_folder_of_its_page() {
        assert_eq!(resolve("docs/a/b.md", ""), "docs/a/b.md");
        assert_eq!(resolve("docs/a/b.md", "../c.md"), "docs/c.md");
        assert_eq!(resolve("docs/a/b.md", "./../../src/"), "src");
        assert_eq!(resolve("b.md", "../../c.md"), "../../c.md");
    }
}
