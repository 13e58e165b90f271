//! Tells clients that died from clients that the network cuts off.
//!
//! | module | job |
//! |---|---|
//! | [`failure_detector`] | finds outside processes that died, before their leases end |
//! | [`unreachable_clients`] | notices that the network drops the packets of most clients |

pub mod failure_detector;
pub mod unreachable_clients;
