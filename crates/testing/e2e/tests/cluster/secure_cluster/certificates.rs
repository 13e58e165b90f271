//! The recipes of `docs/certificates.md`. After each step, the members use the new files and accept a write on a new connection.

use super::recovery::replace_two_lost_machines;
use super::{PATIENT, fails, shows, started_cluster, steps, wait_for_output, wait_for_status};
use crate::machines::{HOSTS, Machines};

const PAGE: &str = include_str!("../../../../../../docs/certificates.md");

#[test]
fn certificates_are_renewed_and_cas_replaced_while_the_members_serve() {
    let machines = started_cluster();
    let [status, compare, sign, renew_one, renew_others, renew_clients, trust_both, replace, retire] = steps(PAGE);
    let compared = machines.succeeds(&compare);
    let (file, served) = compared.split_at(compared.len() / 2);
    assert!(file.contains("notAfter=") && file == served, "{compared}");
    wait_for_output(&machines, &status, &fingerprint(&machines, "cat m1/member.pem"));

    for step in [&sign, "cp m1.sh first.sh", &renew_one, &renew_others, &renew_clients] {
        machines.succeeds(step);
    }
    machines.succeeds("openssl verify -x509_strict -verify_ip 10.0.0.1 -CAfile clients/members-ca.pem m1/member.pem");
    assert_ne!(machines.succeeds(&compare), compared);
    fails(&machines, "ssh root@10.0.0.1 sh < first.sh", "is newer than the script");
    fails(&machines, "ssh root@10.0.0.1 sh < m2.sh", "this machine is the member m1");
    members_serve_their_files(&machines);

    for (ca, key, port, holder) in [
        ("members", "peers.tls_authorities", 7271, "m1/member"),
        ("etcd", "etcd.tls_client_authorities", 2379, "clients/etcd-billing"),
    ] {
        let run = |step: &str| machines.succeeds(&format!("ca={ca}\n{step}"));
        run(&format!("cp {holder}.pem old.pem; cp {holder}.key old.key; cp authorities/$ca-ca.pem old-$ca.pem"));
        let first = fingerprint(&machines, &format!("cat authorities/{ca}-ca.pem"));
        run(&trust_both.replace("ca=members\n", ""));
        // One row has all members, and it is not that of the first CA.
        wait_for_output(
            &machines,
            &format!("{status} | grep -v {first} | grep ^{key}").replace('\n', ""),
            "m1, m2, m3",
        );
        members_serve_their_files(&machines);
        fails(&machines, &format!("ca={ca}\n{retire}"), "is from the old CA");
        run(&replace);
        members_serve_their_files(&machines);
        run(&retire);
        let second = fingerprint(&machines, &format!("cat authorities/{ca}-ca.pem"));
        wait_for_status(&machines, &format!("^{key} *{second} .*m1, m2, m3"));
        members_serve_their_files(&machines);
        for host in HOSTS {
            let old = format!("openssl s_client -quiet -connect {host}:{port} -cert old.pem -key old.key");
            fails(&machines, &old, "alert unknown ca");
        }
    }
    let trusts_the_old_ca = "curl --silent --show-error --cacert old-members.pem https://10.0.0.1:7281/";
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
    replace_two_lost_machines(&machines);
    members_serve_their_files(&machines);
    shows(&etcdctl("--endpoints https://10.0.0.3:2379 get before-the-loss"), &["kept"]);
}

/// Replaces the members' CA and certificates without `config init`, which leaves the first CA in the folders `m1` to `m3`.
const BY_OPENSSL: &str = r#"
new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
ca=authorities/members-ca
openssl req -x509 $new -days 30 -subj '/C=DE/O=Example/CN=by hand' -addext 'keyUsage = critical, keyCertSign' -keyout $ca.key -out $ca.pem
for n in 1 2 3; do
    echo "subjectAltName = IP:10.0.0.$n, DNS:all.example" > extensions
    openssl req $new -subj /O=Example/CN=m$n -keyout m$n/member.key |
        openssl x509 -req -CA $ca.pem -CAkey $ca.key -days 30 -extfile extensions -out m$n/member.pem
    for file in $ca.pem m$n/member.key m$n/member.pem; do ssh root@10.0.0.$n "cat > /etc/conclave/${file#*/}" < $file; done
done
"#;

#[test]
fn certificates_from_openssl_are_renewed_with_their_names() {
    let machines = started_cluster();
    let [_, _, sign, renew_one, renew_others, _, trust_both, _, _] = steps(PAGE);
    for step in [BY_OPENSSL, &sign, &trust_both, &renew_one, &renew_others] {
        machines.succeeds(step);
    }
    let renewed =
        machines.succeeds("openssl x509 -noout -subject -ext subjectAltName -nameopt compat -in m2/member.pem");
    shows(&renewed, &["/O=Example/CN=m2", "IP Address:10.0.0.2, DNS:all.example"]);
    members_serve_their_files(&machines);

    // Without a new CA, the one from OpenSSL signs.
    machines.succeeds(&format!("rm authorities/*.new.*\n{renew_one}"));
    machines.succeeds("openssl verify -x509_strict -CAfile authorities/members-ca.pem m1/member.pem");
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
