//! The rows of namespaces. Decides nothing.

use prost::Message;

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
