//! Health of brokers beyond their sessions. A heartbeat proves neither that a broker applies metadata, nor that it copies records.
//! These observations stay in the memory of one member, and fence no broker.
//!
//! | module | content |
//! |---|---|
//! | [`contacts`] | brokers that are silent, behind the metadata log, or in search of the active controller, as a plain value |
//! | [`replicas`] | in-sync followers that stand still, as a plain value |
//! | [`poll`] | ListOffsets at the brokers |

mod contacts;
mod poll;
mod replicas;

pub(crate) use self::contacts::Contacts;
pub(crate) use self::poll::check_replicas;
pub(crate) use self::replicas::Findings;
#[cfg(test)]
pub(crate) use self::replicas::{Answer, ReplicaCheck};
