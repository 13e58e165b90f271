//! Nacos's official Python client on three members. `cargo xtask clients` has the other languages, and kills every member.

use conclave_e2e::nacos::failover::{self, Kills};
use conclave_e2e::nacos::python_client;

#[test]
fn nacos_clients_publish_and_discover_while_the_leader_dies() {
    failover::run(python_client, Kills::Leader).unwrap();
}
