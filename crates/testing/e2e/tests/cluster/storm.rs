//! Small storms; the full size is a command of its own (`cargo xtask storm etcd`).

use std::time::Duration;

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::storm::etcd::{Size, run};

#[tokio::test(flavor = "multi_thread")]
async fn no_lease_and_no_event_is_lost_in_a_storm() {
    let size = Size {
        leases: 300,
        ttl: Duration::from_secs(10),
        silence: WAIT_TIMEOUT,
        watchers: 600,
        checks_order: true,
        rooms: 60,
        connections: 18,
        writers: 16,
        pause: Duration::ZERO,
        burst: Duration::from_secs(15),
    };
    let mut told = Vec::new();
    run(Ensemble::start(3).unwrap(), size, |line| {
        told.push(line.to_owned());
        Ok(())
    })
    .await
    .unwrap_or_else(|error| panic!("{error:?}; before it:\n{}", told.join("\n")));
}
