//! Decides who may use a port, and records what they did.
//!
//! | module | job |
//! |---|---|
//! | [`credentials`] | hashes and files of passwords, the limit on failed logins, networks, and trusted proxies |
//! | [`access`] | the rights of strangers on a port |
//! | [`audit`] | the audit log |

pub mod access;
pub mod audit;
pub mod credentials;
