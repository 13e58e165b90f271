//! Items of a protocol's lists: resources and clients. They hold names, sizes and owners, but no values and no secrets.

use std::fmt::{Display, Write as _};

use serde::Serialize;

use super::browser::Row;
use super::value::{Fields, TEXT_BYTES_MAX, Value, cut};

/// An item of a [`super::Page`].
pub trait Item: Serialize {
    /// The bytes of its texts and numbers.
    fn bytes(&self) -> usize;
}

/// A kind of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ResourceKind {
    /// Its name in the path: a plural in snake case.
    pub name: &'static str,
    /// A few words for people.
    pub about: &'static str,
}

/// One thing that a protocol keeps for its clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Resource {
    /// Its name. A byte that is not UTF-8 stands as `\xNN`, and a backslash is doubled.
    pub name: String,
    /// Its name for [`crate::Description::explain`], if that accepts it.
    pub subject: Option<String>,
    /// Its details.
    pub fields: Fields,
}

impl Resource {
    /// A resource with any bytes as its name. The name is cut at 1 KiB.
    pub fn new(name: impl AsRef<[u8]>) -> Resource {
        let name = name.as_ref();
        let mut escaped = String::new();
        // The rest of a character at the limit must not look like invalid bytes.
        for chunk in name[..name.len().min(TEXT_BYTES_MAX + 4)].utf8_chunks() {
            escaped += &chunk.valid().replace('\\', "\\\\");
            for byte in chunk.invalid() {
                let _ = write!(escaped, "\\x{byte:02x}");
            }
        }
        Resource { name: cut(&escaped), subject: None, fields: Fields::default() }
    }
}

impl From<Row> for Resource {
    fn from(row: Row) -> Resource {
        let subject = row.subject.filter(|subject| subject.len() <= TEXT_BYTES_MAX);
        Resource { subject, fields: row.fields, ..Resource::new(row.name) }
    }
}

impl Item for Resource {
    fn bytes(&self) -> usize {
        self.name.len() + self.subject.as_ref().map_or(0, String::len) + self.fields.bytes()
    }
}

/// One connection of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Client {
    /// The client's host and port.
    pub address: String,
    /// The user that it has authenticated as.
    pub user: Option<String>,
    /// Its details.
    pub fields: Fields,
}

impl Client {
    /// A client at this address.
    pub fn new(address: impl Display) -> Client {
        Client { address: cut(&address.to_string()), user: None, fields: Fields::default() }
    }

    /// Sets its user.
    #[must_use]
    pub fn user(self, user: Option<impl Into<String>>) -> Client {
        Client { user: user.map(|user| cut(&user.into())), ..self }
    }

    /// Adds a field. Its name is in snake case, with the unit.
    #[must_use]
    pub fn field(mut self, name: &'static str, value: impl Into<Value>) -> Client {
        self.fields.push(name, value.into());
        self
    }
}

impl Item for Client {
    fn bytes(&self) -> usize {
        self.address.len() + self.user.as_ref().map_or(0, String::len) + self.fields.bytes()
    }
}
