//! Placement of shards for any application with an etcd client.

pub mod group;
mod json;
pub mod keys;
mod service;
mod settings;
pub mod spec;
pub mod values;
mod view;

pub use service::SERVICE;
