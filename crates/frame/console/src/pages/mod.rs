//! Pages of the console, with one module for each entry of the menu.

pub(crate) mod accounts;
pub(crate) mod backups;
pub(crate) mod data;
pub(crate) mod load;
pub(crate) mod members;
pub(crate) mod overview;
pub(crate) mod timeline;
pub(crate) mod why;
