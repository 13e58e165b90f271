//! The service registry: services, their instances, and the leases by which instances live.
//!
//! It is a [`node::Protocol`] without a port. Front ends name [`SHARED`], write with [`submit`], and read the member's state with
//! the functions of this crate. It knows no wire format of clients, and checks no syntax of names.
//!
//! | [`Publisher`] | an instance ends | it is unhealthy |
//! |---|---|---|
//! | a session | with the lease of the client's connection | if the client says so |
//! | beats | after [`Timeouts::removal_milliseconds`] without a beat | after [`Timeouts::unhealthy_milliseconds`] |
//! | persistent | when it is deregistered | if a check or an operator says so |
//! | renewals | after its own lease without a renewal | unless its status in [`eureka`] is `UP` |
//!
//! Several publishers can publish one address, as a client does that moves to another member. Readers see the address once.
//! An operator's override wins over all of them.
//!
//! A session that publishes an address supersedes the last session that did. Readers skip the superseded publication, so it cannot
//! outlive a client that has moved. If its client is still connected, its member sends [`Confirm`].
//!
//! | module | content |
//! |---|---|
//! | `model`, `tables` | the values, and their rows and keys |
//! | `command`, `reply`, `client` | requests to the leader, its answers, and the calls of a front end |
//! | `prepare` | the leader's decisions |
//! | `presence`, `operator` | holds, which keep instances listed while many clients are silent, and the command that ends them |
//! | `read`, `explain` | reads of a state, and the answers of `conclave why` |
//! | [`eureka`] | the values, requests and reads of Eureka's front end |

mod client;
mod command;
pub mod eureka;
mod explain;
mod model;
mod offline;
mod operator;
mod prepare;
mod presence;
mod read;
mod reply;
mod tables;
#[cfg(test)]
mod tests;

pub use client::{Done, Error, hold_milliseconds, submit, submit_audited, watch_again, watch_all};
pub use command::{
    Action, Confirm, CreateService, DeleteService, Deregister, EndHold, EndSession, Limits, Publish, Register, Revive,
    SetCluster, SetHealth, SetOverride, SetPresence, UpdateService,
};
pub use explain::{INSTANCE_SUBJECT, SERVICE_SUBJECT, explain};
pub use model::{
    Address, CheckKind, Cluster, Instance, Metadata, Publisher, Service, ServiceName, SessionId, Timeouts,
};
pub use offline::decide;
pub use operator::Holds;
pub use prepare::SHARED;
pub use presence::{Clients, held_count, is_prompt};
pub use read::{
    Beat, Counts, Listed, Selection, Version, all_superseded, beat, counts, has_session, instance, instances,
    overridden_metadata, publication_count, publications, select, service, service_names, service_page, services,
    session_instances, superseded_session, version,
};
pub use reply::Refusal;
pub use tables::{INSTANCES, OVERRIDES, PROTOCOL, SERVICES, TABLES};
