//! Tables of the manual that go protocol by protocol name all protocols of the program, and its services where they belong.
//! It knows no protocol by name.

use super::File;

/// The source that lists the protocols, each in a line such as `&etcd::FRONT_END,`. A protocol has the name of its crate.
const PROTOCOLS: &str = "crates/conclave/src/protocols.rs";

/// A table that must be complete.
struct Table {
    page: &'static str,
    /// One of the tables between this heading and the next one counts.
    heading: &'static str,
    /// The column with the names, from 0 on. A row may name several.
    column: usize,
    has_services: bool,
}

const TABLES: [Table; 11] = [
    Table {
        page: "reference/backup.md",
        heading: "Clients and brokers after a restore",
        column: 0,
        has_services: true,
    },
    Table { page: "reference/backup.md", heading: "Load one protocol", column: 0, has_services: true },
    Table { page: "first-cluster.md", heading: "Ports", column: 1, has_services: false },
    Table { page: "reference/guarantees.md", heading: "By protocol", column: 0, has_services: true },
    Table { page: "reference/guarantees.md", heading: "Without a quorum", column: 0, has_services: true },
    Table { page: "membership.md", heading: "Brokers and clients", column: 0, has_services: false },
    Table { page: "security.md", heading: "A secure cluster", column: 0, has_services: false },
    Table { page: "security.md", heading: "TLS", column: 0, has_services: false },
    Table { page: "sizing.md", heading: "Quotas", column: 0, has_services: false },
    Table { page: "troubleshooting.md", heading: "Decisions of protocols", column: 0, has_services: true },
    Table { page: "reference/errors.md", heading: "Errors", column: 0, has_services: false },
];

/// Checks all [`TABLES`].
pub(super) fn check(files: &[File]) -> Vec<String> {
    check_tables(files, &TABLES)
}

fn check_tables(files: &[File], tables: &[Table]) -> Vec<String> {
    let text = |path: &str| files.iter().find(|file| file.path == path).map_or("", |file| &file.text);
    let protocols: Vec<&str> = text(PROTOCOLS)
        .lines()
        .filter_map(|line| line.trim().strip_prefix('&')?.strip_suffix("::FRONT_END,"))
        .collect();
    let services: Vec<&str> = files.iter().filter_map(service).collect();
    if protocols.is_empty() || services.is_empty() {
        return vec![format!("{}: found no protocols in {PROTOCOLS}, or no services in crates/services", file!())];
    }
    let finding = |table: &Table| {
        let path = format!("docs/{}", table.page);
        let heading = table.heading;
        let names = protocols.iter().chain(services.iter().filter(|_| table.has_services)).copied();
        let missing = |column: &String| -> Vec<&str> {
            names
                .clone()
                .filter(|name| !column.split(|one: char| !one.is_alphanumeric()).any(|word| word == *name))
                .collect()
        };
        match columns(text(&path), table).iter().map(missing).min_by_key(Vec::len) {
            None => Some(format!("{path}: there is no table below the heading {heading:?}, which {} lists", file!())),
            Some(missing) if missing.is_empty() => None,
            Some(missing) => Some(format!("{path}: the table below {heading:?} has no row for {}", missing.join(", "))),
        }
    };
    tables.iter().filter_map(finding).collect()
}

/// The name of the service that this file declares.
fn service(file: &File) -> Option<&str> {
    file.path.strip_prefix("crates/services/")?.strip_suffix("/src/service.rs")?;
    file.text.lines().find_map(|line| line.trim().strip_prefix("name: \"")?.strip_suffix("\","))
}

/// The column with the names, in small letters, of each table below the heading.
fn columns(page: &str, table: &Table) -> Vec<String> {
    let is_heading = |line: &str| line.starts_with('#') && line.trim_start_matches('#').trim() == table.heading;
    let below = page.lines().skip_while(|line| !is_heading(line)).skip(1);
    let section: Vec<&str> = below.take_while(|line| !line.starts_with("##")).collect();
    let column = |rows: &[&str]| {
        let cells: Vec<&str> = rows.iter().filter_map(|row| row.split('|').nth(table.column + 1)).collect();
        cells.join(" ").to_lowercase()
    };
    section.split(|line| !line.starts_with('|')).filter(|rows| !rows.is_empty()).map(column).collect()
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::{PROTOCOLS, Table, check_tables};

    #[test]
    fn a_table_that_lacks_a_protocol_or_a_service_is_found() {
        let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
        let page = "## Whole\n| key | x |\n\n| One, `two/ID` | x |\n## Part\n| one | two |\n| twofold | x |\n## Next\n| two | x |\n";
        let files = [
            file("docs/page.md", page),
            file("crates/services/a/src/service.rs", "    name: \"planner\",\n"),
            file(PROTOCOLS, "    &one::FRONT_END,\n    &two::FRONT_END,\n"),
        ];
        let findings = |files: &[File], heading, has_services| {
            check_tables(files, &[Table { page: "page.md", heading, column: 0, has_services }]).concat()
        };
        assert_eq!(findings(&files, "Whole", false), "");
        assert_eq!(findings(&files, "Whole", true), "docs/page.md: the table below \"Whole\" has no row for planner");
        assert_eq!(findings(&files, "Part", false), "docs/page.md: the table below \"Part\" has no row for two");
        assert!(findings(&files, "Gone", false).contains("there is no table"));
        assert!(findings(&files[..2], "Whole", false).contains("found no protocols"));
    }
}
