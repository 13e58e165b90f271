//! Placement of shards for any application with an etcd client.

mod service;
mod settings;
mod view;

pub use service::SERVICE;
