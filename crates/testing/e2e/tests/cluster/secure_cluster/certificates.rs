//! The recipes of `docs/certificates.md`. After each step, the members use the new files and accept a write on a new connection.

use super::recovery::replace_two_lost_machines;
use super::{PATIENT, fails, shows, started_cluster, steps, wait_for_output, wait_for_status};
use crate::machines::{HOSTS, Machines};

const PAGE: &str = include_str!("../../../../../../docs/certificates.md");

#[test]
fn certificates_are_renewed_and_cas_replaced_while_the_members_serve() {
    let machines = started_cluster();
    let [status, compare, script, sign, renew_one, renew_others, create, trust_both, members, clients, remove] =
        steps(PAGE);
    let compared = machines.succeeds(&compare);
    let (file, served) = compared.split_at(compared.len() / 2);
    assert!(file.contains("notAfter=") && file == served, "{compared}");
    wait_for_output(&machines, &status, &fingerprint(&machines, "cat m1/member.pem"));

    machines.succeeds(&(script + &sign));
    machines.succeeds("openssl verify -x509_strict -verify_ip 10.0.0.4 -CAfile clients/members-ca.pem m4/member.pem");
    for renewal in [renew_one, renew_others] {
        let before = machines.succeeds("cat m?/member.pem");
        machines.succeeds(&renewal);
        assert_ne!(machines.succeeds("cat m?/member.pem"), before);
        members_serve_their_files(&machines);
    }

    for (ca, key, replace, port, holder) in [
        ("members-ca", "peers.tls_authorities", members, 7271, "m1/member"),
        ("etcd-ca", "etcd.tls_client_authorities", clients, 2379, "clients/etcd-billing"),
    ] {
        let run = |step: &str| machines.succeeds(&format!("ca={ca}\n{step}"));
        run(&format!("cp {holder}.pem old.pem; cp {holder}.key old.key"));
        let first = fingerprint(&machines, &format!("cat authorities/{ca}.pem"));
        run(&create.replace("ca=members-ca\n", ""));
        run(&trust_both);
        // One row has all members, and it is not that of the first CA.
        wait_for_output(
            &machines,
            &format!("{status} | grep -v {first} | grep ^{key}").replace('\n', ""),
            "m1, m2, m3",
        );
        members_serve_their_files(&machines);
        run(&replace);
        members_serve_their_files(&machines);
        run(&remove);
        let second = fingerprint(&machines, &format!("cat authorities/{ca}.pem"));
        wait_for_status(&machines, &format!("^{key} *{second} .*m1, m2, m3"));
        members_serve_their_files(&machines);
        for host in HOSTS {
            let old = format!("openssl s_client -quiet -connect {host}:{port} -cert old.pem -key old.key");
            fails(&machines, &old, "alert unknown ca");
        }
    }
    let trusts_the_old_ca = "curl --silent --show-error --cacert authorities/members-ca.old.pem https://10.0.0.1:7281/";
    fails(&machines, trusts_the_old_ca, "certificate problem");

    // Only a restart makes the members connect to each other with the new certificates.
    for host in HOSTS {
        machines
            .succeeds(&format!("ssh root@{host} systemctl stop conclave; ssh root@{host} systemctl start conclave"));
        machines.succeeds(&format!("until curl --fail --silent http://{host}:7281/health; do sleep 0.1; done"));
    }
    wait_for_status(&machines, "1 voter may fail");

    let etcdctl = |arguments: &str| {
        let credentials = "--cacert members-ca.pem --cert etcd-billing.pem --key etcd-billing.key";
        machines.succeeds(&format!("{PATIENT}; cd clients; etcdctl {credentials} {arguments}"))
    };
    etcdctl("--endpoints https://10.0.0.1:2379 put before-the-loss kept");
    // The scripts of `config init` would give new machines the first certificates and CAs.
    replace_two_lost_machines(&machines);
    members_serve_their_files(&machines);
    shows(&etcdctl("--endpoints https://10.0.0.3:2379 get before-the-loss"), &["kept"]);
}

/// The fingerprint of the certificate that a command prints, as `conclave status` shows it.
fn fingerprint(machines: &Machines, command: &str) -> String {
    let printed = machines.succeeds(&format!("{command} | openssl x509 -noout -fingerprint -sha256"));
    printed.split_once('=').unwrap().1.replace(':', "")[..16].to_owned()
}

/// Each member comes to serve the certificate in its folder on the workstation, and takes a write from a client with the present files.
fn members_serve_their_files(machines: &Machines) {
    for (host, number) in HOSTS.into_iter().zip(1..) {
        let wanted = fingerprint(machines, &format!("cat m{number}/member.pem"));
        wait_for_status(machines, &format!("^tls.certificate *{wanted} .*m{number}"));
        for port in [7271, 7281, 2379] {
            let served = format!("openssl s_client -connect {host}:{port} < /dev/null 2> /dev/null");
            assert_eq!(fingerprint(machines, &served), wanted, "{host}:{port}");
        }
        let credentials = "--cacert members-ca.pem --cert etcd-billing.pem --key etcd-billing.key";
        let put = format!("{PATIENT}; cd clients; etcdctl --endpoints https://{host}:2379 {credentials} put key value");
        shows(&machines.succeeds(&put), &["OK"]);
    }
}
