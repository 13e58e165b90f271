//! Placement of shards for any application with an etcd client: workers register, a spec names the shards, and the leader assigns them.
//!
//! | module | job |
//! |---|---|
//! | `service`, `settings` | the description for the program ([`SERVICE`]), and the configuration keys |
//! | [`keys`], [`spec`], [`values`], `json`, `extension` | the keys under `/conclave/placement/`, and their values |
//! | [`group`] | the decisions for one group, as a plain value |
//! | [`store`] | groups as keys of a state, and their transactions as etcd's requests |
//! | `driver` | the leader's tasks, which list, watch and write, and the limits of all groups |
//! | `view`, `explain` | data for `conclave status`, the metrics and `conclave why` |
//! | `browser`, `labels`, `survey`, `cli` | the console's pages, and `conclave placement` |
//!
//! It is a client of etcd inside the process. It has no port, table or protocol number.

mod browser;
mod cli;
mod driver;
mod explain;
mod extension;
pub mod group;
mod json;
pub mod keys;
mod labels;
mod service;
mod settings;
pub mod spec;
pub mod store;
mod survey;
pub mod values;
mod view;

pub use service::SERVICE;
