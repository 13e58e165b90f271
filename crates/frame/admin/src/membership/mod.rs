//! Changes of the cluster's members and of their versions.
//!
//! | module | job |
//! |---|---|
//! | `members` | `/members`: the list, and orders to change it |
//! | `preview`, `template` | the dry run of a change; the configuration file of a new member |
//! | `join` | `/members/join`, and the requests of an empty member to it |
//! | `upgrade` | `/upgrade` |
//! | `take_over` | fencing of a replaced cluster |

pub(crate) mod join;
pub(crate) mod members;
pub mod preview;
pub mod take_over;
pub(crate) mod template;
pub(crate) mod upgrade;
