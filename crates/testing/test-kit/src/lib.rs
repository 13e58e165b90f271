//! Support for the tests of all crates (development only). It knows no protocol.

mod ports;
mod random;
mod wait;

pub use ports::{free_address, occupy};
pub use random::Random;
pub use wait::{Outcome, WAIT_TIMEOUT, Wait, eventually, wait_until};
