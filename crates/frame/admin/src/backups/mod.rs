//! Backups out of a running member, and loads and live imports into it.
//!
//! | module | job |
//! |---|---|
//! | `snapshot` | `/snapshot`: a single backup |
//! | `archive` | `/backup`: the continuous backup |
//! | `load`, `import` | `/load` and `/import` |

pub mod archive;
pub(crate) mod import;
pub(crate) mod load;
pub(crate) mod snapshot;
