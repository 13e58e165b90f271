//! The interface between this crate and its *driver*: the caller, which does all I/O. This folder imports only `types`.

pub(crate) mod effects;
pub(crate) mod events;
pub(crate) mod input;
pub(crate) mod refusal;
pub(crate) mod status;
pub(crate) mod timers;
