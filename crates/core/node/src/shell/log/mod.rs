//! LOGHEAD

pub(super) mod applied;
mod collector;
pub(super) mod intact_entries;
pub(super) mod layout;
pub(super) mod reader;
pub(super) mod writer;
