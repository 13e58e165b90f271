//! `conclave config`: lists the keys, and writes and checks configuration files. [`edit`] serves `init` and `install`.
//!
//! The protocols add the commands that convert the files of other systems.

pub(super) mod check;
mod edit;
pub(super) mod init;
pub(super) mod install;
pub(super) mod keys;
