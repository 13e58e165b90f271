//! Differential oracles: a real server and Conclave get the same random requests, and their answers are compared.

pub(crate) mod etcd;
pub(crate) mod eureka;
#[cfg(feature = "kafka-oracle")]
pub(crate) mod kafka;
mod shrink;
pub(crate) mod zookeeper;
