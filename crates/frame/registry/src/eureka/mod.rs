//! Eureka's side of the registry: applications, instances with an ID and a status, and the delta.
//!
//! Eureka sees the services of one [`Scope`]. Services whose names differ only in case are one application.
//!
//! | | Eureka's instance, for other protocols | a *foreign* instance, for Eureka |
//! |---|---|---|
//! | name | the virtual address if it is the application's name in any case, else that name in lower case | the name in upper case |
//! | address | the secure port with `secure=true` if it is enabled, else the port; cluster `DEFAULT` | the ID is `IP:NAME:PORT[:CLUSTER]` |
//! | state | healthy if `UP`, disabled if `OUT_OF_SERVICE` | `OUT_OF_SERVICE` if disabled or of weight 0, else `DOWN` if unhealthy |
//!
//! If both sides have registered one IP address and port, each side sees only its own instance. An operator's override that disables
//! an address holds for both sides.

mod command;
mod delta;
mod explain;
pub(crate) mod mapping;
mod model;
pub(crate) mod read;
pub(crate) mod rows;

pub use command::{Cancel, MergeMetadata, Register, Renew, SetStatus, Source, Target};
pub use delta::{Changed, changed, changes, each_change, revision};
pub use explain::{APPLICATION_SUBJECT, INSTANCE_SUBJECT, explain, last_scope};
pub use model::{Change, DataCenter, Entry, Port, Registration, Scope, Standing, Status, application_name};
pub use read::{
    Application, Renewal, application, applications, each_entry, entries, entry, entry_by_id, registered_count,
    removed, renewal, rival_spellings, standing, standings,
};
pub use rows::RECENT_ROWS;
