//! The RocketMQ protocol over the member: brokers, clients and tools of RocketMQ use it unmodified, as name server and as
//! controller, on one port.
//!
//! | module | what it holds |
//! |---|---|
//! | `wire`, `json` | frames and bodies |
//! | `answer` | answers, as the leader decides them and as connections send them |
//! | `command` | requests to the leader |
//! | `tables` | the rows, and how they are read |
//! | `registration` | what a broker says of itself and its topics |
//! | `prepare` | the decisions, as functions of state and request |
//! | `routes`, `replicas` | what name servers and controllers answer, read from the state |
//! | `takeover` | which replica may be the master of a set that comes from other controllers |
//! | `sample` | sample requests, for the tests that every protocol gets |
//! | `translate` | `conclave config from-rocketmq` |
//! | `serve` | connections, signs of life of brokers, and messages to them |
//! | `front_end`, `settings`, `pages` | the description of the protocol for the program |

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed"))]

mod answer;
mod command;
mod front_end;
mod json;
mod pages;
mod prepare;
mod registration;
mod replicas;
mod routes;
mod sample;
mod serve;
mod settings;
mod tables;
mod takeover;
mod translate;
mod wire;

pub use front_end::{FRONT_END, RocketMqFrontEnd};
