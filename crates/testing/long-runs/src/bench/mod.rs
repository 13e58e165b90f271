//! Benchmarks of single protocols and parts. Most compare members with the real server.

pub(crate) mod clusters;
pub(crate) mod console;
pub(crate) mod eureka;
pub(crate) mod footprint;
pub(crate) mod growth;
pub(crate) mod kafka;
pub(crate) mod nacos;
pub(crate) mod neighbours;
pub(crate) mod redis;
pub(crate) mod rocketmq;
mod rounds;
pub(crate) mod storage;
pub(crate) mod workers;
