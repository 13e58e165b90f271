//! Gives each protocol threads of its own, so that its panics stay with it.
//!
//! | module | job |
//! |---|---|
//! | [`scope`] | a protocol's threads, connections and panics |
//! | [`scoped_runtime`] | a runtime whose threads are in one scope |
//! | `faults` | panics and stalls that tests ask for, in debug builds |

#[cfg(debug_assertions)]
pub mod faults;
pub mod scope;
pub mod scoped_runtime;
