//! The HTTP server of the admin address, and its table of routes.
//!
//! | module | job |
//! |---|---|
//! | `connections` | accepts connections, with limits on their number, time and memory |
//! | `routes` | the table of all routes, by role, and the index |
//! | `mount`, `local` | routes that the program adds, and the calls that they may use |
//! | `debug` | fault injection, in debug builds only |

pub(crate) mod connections;
#[cfg(debug_assertions)]
pub(crate) mod debug;
pub(crate) mod local;
pub(crate) mod mount;
pub(crate) mod routes;
