//! Tables. On a narrow screen each row is a card, whose cells repeat the titles of their columns.

use maud::{Markup, Render, html};

use crate::query::Link;

/// Columns first, then rows. It is rendered as `(table)` in `html!`.
pub(crate) struct Table {
    id: String,
    columns: Vec<Column>,
    rows: Vec<Markup>,
}

struct Column {
    title: String,
    is_number: bool,
    order: Option<Order>,
}

struct Order {
    /// The link that sorts by the column.
    link: Link,
    /// Whether the rows have that order.
    is_current: bool,
}

impl Column {
    fn class(&self) -> Option<&'static str> {
        self.is_number.then_some("number")
    }
}

impl Table {
    pub(crate) fn new(id: &str) -> Table {
        Table { id: id.to_owned(), columns: Vec::new(), rows: Vec::new() }
    }

    /// Adds a column of text.
    pub(crate) fn column(self, title: &str) -> Table {
        self.with_column(title, false)
    }

    /// Adds a column whose cells are aligned right.
    pub(crate) fn number_column(self, title: &str) -> Table {
        self.with_column(title, true)
    }

    fn with_column(mut self, title: &str, is_number: bool) -> Table {
        self.columns.push(Column { title: title.to_owned(), is_number, order: None });
        self
    }

    /// Makes the title of the last column a link that sorts by it: numbers downwards, texts upwards.
    pub(crate) fn sorted_by(mut self, link: Link, is_current: bool) -> Table {
        self.columns.last_mut().expect("a column is added before its order").order = Some(Order { link, is_current });
        self
    }

    /// Adds a row. Cells that are missing at its end stay empty.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = Markup>) {
        self.push(None, cells);
    }

    /// Adds a grey row, for figures that are not current.
    pub(crate) fn quiet_row(&mut self, cells: impl IntoIterator<Item = Markup>) {
        self.push(Some("quiet"), cells);
    }

    fn push(&mut self, class: Option<&str>, cells: impl IntoIterator<Item = Markup>) {
        let mut cells = cells.into_iter();
        let row = html! {
            tr class=[class] {
                @for (number, column) in self.columns.iter().enumerate() {
                    // The first cell is the title of its card.
                    @let label = Some(&column.title).filter(|title| number > 0 && !title.is_empty());
                    td class=[column.class()] data-label=[label] { (cells.next().unwrap_or_default()) }
                }
            }
        };
        debug_assert!(cells.next().is_none(), "table {} has a column for each cell", self.id);
        self.rows.push(row);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

impl Render for Table {
    fn render(&self) -> Markup {
        html! {
            div.table {
                table id=(self.id) {
                    thead { tr { @for column in &self.columns { (title(column)) } } }
                    tbody { @for row in &self.rows { (row) } }
                }
            }
        }
    }
}

fn title(column: &Column) -> Markup {
    let direction = if column.is_number { "descending" } else { "ascending" };
    html! {
        @if let Some(Order { link, is_current }) = &column.order {
            th class=[column.class()] aria-sort=[is_current.then_some(direction)] { a href=(link) { (column.title) } }
        } @else if column.title.is_empty() {
            td {}
        } @else {
            th class=[column.class()] { (column.title) }
        }
    }
}
