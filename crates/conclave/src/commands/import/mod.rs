//! `conclave import`: moves the data of another system in.
//!
//! | module | command |
//! |---|---|
//! | [`check`] | `import check PROTOCOL`: the dry run of a move |
//! | [`convert`] | `import PROTOCOL`: the system's files become a backup |
//! | [`follow`] | `import follow PROTOCOL`: copies from the system while it runs |
//! | [`open`] | `import open PROTOCOL`: ends that copy |

pub(super) mod check;
pub(super) mod convert;
pub(super) mod follow;
pub(super) mod open;
