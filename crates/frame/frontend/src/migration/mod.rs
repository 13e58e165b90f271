//! Moves the data of another system in.
//!
//! | module | job |
//! |---|---|
//! | [`survey`] | the load and the settings of old servers, for the dry run of a move |
//! | [`import`] | rows of another system, on their way into a backup |
//! | [`live`] | imports from a running system, and loads of backups |

pub mod import;
pub mod live;
pub mod survey;
