//! Asks all members, and merges their answers for the commands and the console.
//!
//! | module | job |
//! |---|---|
//! | `client`, `source` | the client of the members' admin addresses |
//! | `overview` | the answers of all members as one state |
//! | `why` | their election logs as one timeline |

pub mod client;
pub mod overview;
pub mod source;
pub mod why;
