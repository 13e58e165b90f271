//! Decisions against a state: what the real server answered to the same requests, and what holds after any of them.

mod counts;
mod explained;
mod fixture;
mod golden;
mod keeper;
mod large;
mod quotas;
mod random;
mod sessions;
