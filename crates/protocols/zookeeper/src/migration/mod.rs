//! Moves data between ZooKeeper's own servers and Conclave: `conclave import zookeeper`, `conclave import follow zookeeper` and
//! `conclave export zookeeper`. The crate `zkdata` knows their files and connections; here nodes become rows, and rows nodes.

mod check;
mod dial;
mod export;
mod follow;
mod import;
mod password;
mod rows;
#[cfg(test)]
mod tests;

pub(crate) use check::check;
pub(crate) use export::export;
pub(crate) use follow::{check_source, follow};
pub(crate) use import::import;

/// Neither the files nor the transactions of a server show that it demands logins.
const LOGINS: &str = "a demand for logins is not part of the data: members take it from zookeeper.required_schemes. \
                      `conclave import check zookeeper` finds it at running servers";
