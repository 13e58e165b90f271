//! Rows and fields of a protocol as tables, with the protocol's labels and with the units that their names end with.

use std::time::Duration;

use frontend::view::browser::Row;
use frontend::view::{Fields, Severity, Value};
use maud::{Markup, html};

use super::place::NAME_BYTES_MAX;
use super::protocol::Protocol;
use crate::html::{self, Table};
use crate::query::Link;
use crate::words::{Language, data as words};

/// The ends of names that are a unit.
const UNITS: [&str; 4] = ["_unix_milliseconds", "_milliseconds", "_seconds", "_bytes"];

/// The columns for the fields of some rows, in the order of their first use.
pub(super) struct Columns<'a> {
    /// The name of each field, and whether it is a number.
    names: Vec<(&'a str, bool)>,
}

impl<'a> Columns<'a> {
    /// A field without a value in any row gets no column.
    pub(super) fn of(rows: impl IntoIterator<Item = &'a Fields>) -> Columns<'a> {
        let mut names: Vec<(&str, Option<&Value>)> = Vec::new();
        for (name, value) in rows.into_iter().flat_map(Fields::iter) {
            let value = Some(value).filter(|value| **value != Value::Null);
            match names.iter_mut().find(|(other, _)| *other == name) {
                Some((_, first)) => *first = first.or(value),
                None => names.push((name, value)),
            }
        }
        let is_number = |name: &str, value: &Value| {
            matches!(value, Value::Unsigned(_) | Value::Signed(_)) && !name.ends_with("_unix_milliseconds")
        };
        Columns { names: names.into_iter().filter_map(|(name, first)| Some((name, is_number(name, first?)))).collect() }
    }

    pub(super) fn add_to(&self, table: Table, protocol: &Protocol) -> Table {
        self.names.iter().fold(table, |table, (name, is_number)| {
            let label = label(protocol, name);
            if *is_number { table.number_column(&label) } else { table.column(&label) }
        })
    }

    pub(super) fn cells(&self, language: Language, fields: &Fields) -> Vec<Markup> {
        let cell = |name| fields.get(name).map(|value| field(language, name, value)).unwrap_or_default();
        self.names.iter().map(|(name, _)| cell(*name)).collect()
    }
}

/// A table of rows. `first` gives the cell of a row's name. `last` gives its links, which have a column if any row has one.
pub(super) fn table(
    protocol: &Protocol,
    id: &str,
    rows: &[Row],
    first: impl Fn(&Row) -> Markup,
    last: impl Fn(&Row) -> Markup,
) -> Table {
    let language = protocol.context.language;
    let columns = Columns::of(rows.iter().map(|row| &row.fields));
    let links: Vec<Markup> = rows.iter().map(last).collect();
    let has_links = links.iter().any(|cell| !cell.0.is_empty());
    let mut table = columns.add_to(Table::new(id).column(language.of(words::NAME)), protocol);
    if has_links {
        table = table.column("");
    }
    for (row, links) in rows.iter().zip(links) {
        let name = html! { (first(row)) (badge(language, row.severity)) };
        table.row([name].into_iter().chain(columns.cells(language, &row.fields)).chain(has_links.then_some(links)));
    }
    table
}

/// The fields of one item.
pub(super) fn facts(protocol: &Protocol, fields: &Fields) -> Markup {
    let language = protocol.context.language;
    html::facts(fields.iter().map(|(name, value)| (label(protocol, name), field(language, name, value))))
}

/// The mark of a row or an item that needs attention, after a space.
pub(super) fn badge(language: Language, severity: Option<Severity>) -> Markup {
    let Some(severity) = severity else { return html! {} };
    let word = if severity == Severity::Critical { words::CRITICAL } else { words::WARNING };
    html! { " " (html::badge(severity.into(), language.of(word))) }
}

/// `shown` as a link to the item or folder with this name, unless that is too long.
pub(super) fn linked(language: Language, shown: &[u8], name: &[u8], link: impl FnOnce() -> Link) -> Markup {
    html! {
        @if name.len() > NAME_BYTES_MAX {
            (html::name(shown)) " " span.note { (words::name_too_long(language, name.len(), NAME_BYTES_MAX)) }
        } @else if shown.is_empty() {
            a href=(link()) { (language.of(words::EMPTY_NAME)) }
        } @else {
            a href=(link()) { (html::name(shown)) }
        }
    }
}

pub(super) fn label(protocol: &Protocol, name: &str) -> String {
    label_in(protocol.context.language, protocol.component.labels, name)
}

/// The label of a figure or a field. Without one, its name stands in.
pub(crate) fn label_in(language: Language, labels: frontend::view::Labels, name: &str) -> String {
    let own = [("items", words::ITEMS), ("folder_bytes", words::FOLDER_SIZE)].into_iter().find(|(own, _)| *own == name);
    if let Some(label) = labels.field(name).or(own.map(|(_, label)| label)) {
        return language.of(label).to_owned();
    }
    UNITS.iter().find_map(|unit| name.strip_suffix(unit)).unwrap_or(name).replace('_', " ")
}

/// A value in the unit with which its name ends.
pub(crate) fn field(language: Language, name: &str, value: &Value) -> Markup {
    let number = match *value {
        Value::Unsigned(number) => Some(number),
        Value::Signed(number) => u64::try_from(number).ok(),
        _ => None,
    };
    match (number, UNITS.into_iter().find(|unit| name.ends_with(unit))) {
        (Some(number), Some("_unix_milliseconds")) => html::time(number),
        (Some(number), Some("_milliseconds")) => html! { (html::duration(language, Duration::from_millis(number))) },
        (Some(number), Some("_seconds")) => html! { (html::duration(language, Duration::from_secs(number))) },
        (Some(number), Some("_bytes")) => html! { (html::size(number)) },
        _ => html::value(language, value),
    }
}
