//! Nacos's official Python client on three members. `cargo xtask clients` has the other languages, and kills every member.

use conclave_e2e::nacos::failover::{self, Kills};
use conclave_e2e::nacos::python_client;

#[test]
fn nacos_clients_publish_and_discover_while_the_leader_dies() {
    let client = || {
        let mut client = python_client();
        // After one late health check, the client closes its connection, and that ends its instance.
        client.env("TIMEOUT_MILLISECONDS", "60000");
        client
    };
    failover::run(client, Kills::Leader).unwrap();
}
