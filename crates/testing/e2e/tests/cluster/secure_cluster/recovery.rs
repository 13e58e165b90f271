//! The recovery from two lost members in `docs/disaster-recovery.md`, with new machines in their places.

use super::{RECOVERY, wait_for_status};
use crate::machines::{HOSTS, Machines};
use crate::manual::blocks;

/// m2 and m3 lose their data and their configuration. Afterwards the cluster has three voters again.
pub(super) fn replace_two_lost_machines(machines: &Machines) {
    for host in &HOSTS[1..] {
        machines.succeeds(&format!(
            "ssh root@{host} 'systemctl stop conclave; find /etc/conclave /var/lib/conclave -mindepth 1 -delete'"
        ));
    }
    let on_m1 = |commands: &str| machines.succeeds(&format!("ssh root@{} sh -e <<'END'\n{commands}END", HOSTS[0]));
    on_m1(&step("recover-majority --fence").replace("--fence", "--fence --yes"));
    on_m1("systemctl start conclave\n");
    machines.succeeds(&format!("until curl --fail --silent http://{}:7281/health; do sleep 0.1; done", HOSTS[0]));
    machines.succeeds(&step("join-m$n.sh"));
    wait_for_status(machines, "1 voter may fail");
}

/// The commands of the one block that has these words.
fn step(words: &str) -> String {
    let steps = blocks(RECOVERY).into_iter().map(|block| block.commands).filter(|step| step.contains(words));
    let [step] = steps.collect::<Vec<_>>().try_into().expect("one block has the words");
    step
}
