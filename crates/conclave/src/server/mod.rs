//! The running member: the parts of `conclave serve` around the crates that do the work. It uses no command.
//!
//! | module | job |
//! |---|---|
//! | [`lifecycle`] | binds the ports, starts the member and the protocols, and stops them in order |
//! | [`supervisor`], [`scopes`] | the threads and limits of each protocol and service, and its restart after a failure |
//! | [`deferred_start`] | ports that open only after a live import |
//! | [`admin_options`], [`member_template`] | the settings of the admin address, and the file for a member that the console adds |
//! | [`auto_join`] | an empty member's request to be added |
//! | [`keep_quorum`], [`peer_status`] | delays a stop while the quorum needs the member |
//! | [`fence`], [`loopback`] | refuses to run in a replaced cluster, or where no peer can reach the member |
//! | [`logging`], [`panics`] | the log on standard error, and which panics abort the process |
//! | [`systemd`] | tells systemd when the member has started |
//! | [`open_files`], [`file_owner`] | the limit on open files, and the owner of the data folder |

mod admin_options;
mod auto_join;
pub(crate) mod deferred_start;
mod fence;
pub(crate) mod file_owner;
mod keep_quorum;
pub(crate) mod lifecycle;
pub(crate) mod logging;
pub(crate) mod loopback;
mod member_template;
pub(crate) mod open_files;
pub(crate) mod panics;
pub(crate) mod peer_status;
mod scopes;
mod supervisor;
mod systemd;

/// The exit code of a member that was removed from its ensemble: to start it again is of no use.
pub(crate) const REMOVED: u8 = 4;
