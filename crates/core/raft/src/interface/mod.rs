//! The interface between the core and its driver. This folder imports only `types`.

pub(crate) mod effects;
pub(crate) mod events;
pub(crate) mod input;
pub(crate) mod refusal;
pub(crate) mod status;
pub(crate) mod timers;
