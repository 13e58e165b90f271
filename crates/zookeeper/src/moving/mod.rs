//! Moves data between ZooKeeper's own servers and Conclave: `conclave import zookeeper` and `conclave export zookeeper`. Files are read and
//! written by the crate `zkdata`; here nodes become rows, and rows nodes. It knows no sockets.

mod export;
mod import;
mod password;
mod rows;
#[cfg(test)]
mod tests;

pub(crate) use export::export;
pub(crate) use import::import;
