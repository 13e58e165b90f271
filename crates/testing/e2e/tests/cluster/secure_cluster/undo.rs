//! `conclave data` on the first cluster, whose users of etcd and ZooKeeper have only certificates.

use super::{fails, shows, zookeeper_as_app};
use crate::machines::Machines;

pub(super) fn one_command_of_the_operator_undoes_a_delete(machines: &Machines) {
    let shell =
        |commands: &str| machines.succeeds(&format!(". ./exported; export CONCLAVE_ADMIN=10.0.0.1\n{commands}"));
    let as_app = "etcdctl --cert etcd-app.pem --key etcd-app.key";
    let as_shop = "--user shop:$(cat nacos-shop.password)";
    let nodes = "create /app/cfg top x509:CN=app:cdrwa\ncreate /app/cfg/db secret x509:CN=app:r\ndeleteall /app/cfg\n";
    shows(&zookeeper_as_app(machines, nodes), &["Created /app/cfg/db"]);
    shell(&format!("{as_app} del --prefix /app/\nconclave data rm nacos/dev/b/a {as_shop}"));

    for (path, count) in [("zookeeper/app/cfg", 2), ("etcd//app/", 1), ("nacos/dev/b/a", 1)] {
        shows(&shell(&format!("conclave data undelete {path} --yes")), &[&format!("restored: {count}")]);
    }
    shows(
        &zookeeper_as_app(machines, "sync /\nget /app/cfg/db\ngetAcl /app/cfg/db\n"),
        &["secret", "'x509,'CN=app\n: r\n"],
    );
    shows(&shell(&format!("{as_app} get /app/greeting")), &["hello"]);
    assert_eq!(shell(&format!("conclave data get nacos/dev/b/a {as_shop}")), "c");
    fails(
        machines,
        ". ./exported; conclave data put etcd//app/greeting other --admin 10.0.0.1",
        "--user NAME:PASSWORD",
    );
}

pub(super) fn a_user_of_nacos_needs_only_the_ca(machines: &Machines) {
    let options = "--admin 10.0.0.1 --admin-ca members-ca.pem --user shop:$(cat nacos-shop.password)";
    assert_eq!(machines.succeeds(&format!("conclave data get nacos/dev/b/a {options}")), "c");

    let hidden = r#"{"path":"nacos/production/b/hidden","value":"c"}"#;
    machines.succeeds(&format!(". ./exported; echo '{hidden}' | conclave data import - --yes --admin 10.0.0.1"));
    for task in ["export", "restore --at 1s"] {
        let command = format!("conclave data {task} nacos/production {options}");
        fails(machines, &command, "may not read all configurations of nacos/production\n");
    }
}
