//! SNAPHEAD

pub(super) mod file;
pub(super) mod folder;
pub(super) mod store;
pub(super) mod transfer_retry;
