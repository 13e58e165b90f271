//! Roles, accounts and certificates of the admin address, and its reports on access.
//!
//! | module | job |
//! |---|---|
//! | `caller`, `accounts` | the caller of a request; named operators and readers |
//! | `access` | the role of a caller |
//! | `host_check` | the refusal of other sites' web pages |
//! | `audit` | `/audit` |
//! | `certificates` | the certificates in use, and their expiry |
//! | `ports` | the rights of a stranger on each port of the member |

pub(crate) mod access;
pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod caller;
pub(crate) mod certificates;
pub(crate) mod host_check;
pub(crate) mod ports;
