//! The RocketMQ protocol over the member: brokers, clients and tools of RocketMQ use it unmodified, as name server and as
//! controller, on one port.
//!
//! | module | content |
//! |---|---|
//! | `front_end`, `settings` | the description of the protocol for the program |
//! | `wire`, `error`, `registration` | frames and their bodies, response codes, and the registration of a broker |
//! | `command` | requests to the leader |
//! | `tables`, `query` | the rows, and the responses that are read from them |
//! | `prepare` | the decisions, as functions of state and request |
//! | `progress` | lagging replicas and failing disks, from heartbeats and figures of brokers |
//! | `serve` | connections, liveness of brokers, and requests to them |
//! | `view`, `metrics`, `explain` | data for the admin address, `conclave status` and `conclave why` |
//! | `browser`, `labels` | broker sets, brokers and topics in the console |
//! | `migration`, `translate` | broker sets that come from other controllers, and `conclave config from-rocketmq` |
//! | `sample` | sample requests, for the tests that every protocol gets |

mod browser;
mod command;
mod error;
mod explain;
mod front_end;
mod labels;
mod metrics;
mod migration;
mod prepare;
mod progress;
mod query;
mod registration;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod view;
mod wire;

pub use front_end::FRONT_END;
