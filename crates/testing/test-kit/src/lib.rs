//! Support for the tests of all crates (development only). It depends on no protocol.
//!
//! The feature `cluster` builds on `node` and `frontend`. Their unit tests cannot use it: they are a second copy of those crates.

#[cfg(feature = "cluster")]
mod authority;
#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "cluster")]
mod http;
#[cfg(feature = "cluster")]
mod lag;
#[cfg(feature = "cluster")]
mod logs;
#[cfg(feature = "cluster")]
mod member;
#[cfg(feature = "cluster")]
pub mod notes;
mod patience;
mod ports;
mod process;
mod random;
mod relay;
mod wait;

#[cfg(feature = "cluster")]
pub use authority::Authority;
#[cfg(feature = "cluster")]
pub use cluster::{Cluster, Plan, PlannedFrontEnd, member_address, member_options, patient_limits};
#[cfg(feature = "cluster")]
pub use http::HttpAnswer;
#[cfg(feature = "cluster")]
pub use lag::Lag;
#[cfg(feature = "cluster")]
pub use logs::{capture_log, line_with};
#[cfg(feature = "cluster")]
pub use member::{Member, wait_for_status, within};
pub use patience::{PATIENT, PATIENT_TIMEOUT, STEADY, with_patience};
pub use ports::{free_address, occupy};
pub use process::{MemberProcess, http_request};
pub use random::Random;
pub use relay::Relay;
pub use wait::{Outcome, WAIT_TIMEOUT, Wait, eventually, wait_until};
