//! The recipes of `docs/operators.md`, each with its effect on all members.

use super::{new_cluster, shows, steps, wait_for_output};
use crate::machines::{HOSTS, Machines};

const PAGE: &str = include_str!("../../../../../../docs/operators.md");

#[test]
fn an_operator_comes_and_goes_and_a_password_is_rotated() {
    let machines = new_cluster();
    let [log_in, add, save, revoke, ask, audit, add_password, remove_password] = steps(PAGE);
    shows(&machines.succeeds(&format!("{log_in}export -p > exported")), &["1 voter may fail"]);
    let all_answer = |code: u16| HOSTS.map(|host| format!("{host} {code}\n")).concat();

    machines.succeeds(&add);
    wait_for_output(&machines, &ask, &all_answer(200));
    shows(&machines.succeeds(&format!(". ./exported\n{save}")), &["alice.snapshot: OK"]);

    machines.succeeds(&revoke);
    wait_for_output(&machines, &ask, &all_answer(401));
    machines.succeeds(". ./exported; conclave snapshot save --admin 10.0.0.1:7281 admin.snapshot");
    wait_for_output(&machines, &audit, r#"kind="admin" user="alice""#);
    shows(&machines.succeeds(&audit), &[r#"kind="login" user="alice""#, r#"operation="GET /snapshot""#]);

    machines.succeeds(&format!("cp redis.password first.password\n{add_password}"));
    redis_answers(&machines, "redis.password.new", "PONG");
    redis_answers(&machines, "first.password", "PONG");
    machines.succeeds(&remove_password);
    redis_answers(&machines, "first.password", "WRONGPASS");
    redis_answers(&machines, "redis.password", "PONG");
}

/// Waits until each member answers so to a client with the password in this file.
fn redis_answers(machines: &Machines, file: &str, answer: &str) {
    for host in HOSTS {
        let ping = format!("REDISCLI_AUTH=$(cat {file}) redis-cli --tls --cacert members-ca.pem -h {host} ping");
        wait_for_output(machines, &ping, answer);
    }
}
