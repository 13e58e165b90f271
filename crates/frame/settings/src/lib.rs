//! Configuration keys. A crate lists its keys once, each with its range and its meaning, and the field that it fills. Reading a
//! file, checking it, the listing of `conclave config keys` and the manual page all derive from that table.
//!
//! | module | what it holds |
//! |---|---|
//! | [`kind`] | the kinds of values: how each is read, shown and bounded |
//! | [`key`] | one key with its properties, and tables of keys |
//! | [`section!`], [`keys!`] | the declaration of keys, with their fields and defaults |
//! | [`memory`] | keys whose defaults follow from the memory of a member |
//! | [`mod@section`], [`values`] | the settings of one protocol, for a program that does not know their type |
//! | [`text`] | configuration files as editors save them |
//! | [`users`] | files of users and passwords |
//! | [`archive`] | compressed files and archives |
//! | [`translation`] | configurations of other systems as ours |
//!
//! It knows no protocol, and no key by name but those that every translation sets.

pub mod archive;
mod declaration;
pub mod key;
pub mod kind;
pub mod memory;
pub mod section;
pub mod text;
pub mod translation;
pub mod users;
pub mod values;

pub use key::{GIB, KIB, Keys, MIB, Mark, Presence, SettingKey, key, marked_key, milliseconds, seconds};
pub use kind::{Addresses, Kind, Number, check_address};
pub use memory::{LEAST_MEMORY_BYTES, MemoryKey};
pub use section::{KeyDescription, Section};
pub use values::Values;
