//! The rows of namespaces. Decides nothing.

use std::collections::BTreeMap;

use prost::Message;
use state::State;

use super::{NAMESPACES, decode};

/// The name by which Nacos 3 knows the public namespace. Rows and Nacos 2 use the empty text.
pub(crate) const PUBLIC: &str = "public";

/// The texts that operators give a namespace.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Description {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) description: String,
}

/// The ID of a namespace as rows have it.
pub(crate) fn stored_id(id: &str) -> &str {
    if id == PUBLIC || id.trim().is_empty() { "" } else { id }
}

/// The ID of a namespace as Nacos 3 and `conclave why` show it.
pub(crate) fn shown_id(id: &str) -> &str {
    if id.is_empty() { PUBLIC } else { id }
}

/// The name of a namespace in a report.
pub(crate) fn subject(id: &str) -> String {
    format!("namespace/{}", shown_id(id))
}

/// The created namespaces, by their IDs.
pub(crate) fn descriptions(state: &State) -> BTreeMap<String, Description> {
    let mut rows = state.prefix(NAMESPACES, &[]);
    std::iter::from_fn(|| {
        rows.next().map(|(id, row)| (String::from_utf8_lossy(id).into_owned(), decode::<Description>(row)))
    })
    .collect()
}
