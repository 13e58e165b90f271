//! Responses that any member reads from its own state. Changes nothing.

pub(crate) mod replicas;
pub(crate) mod routes;
