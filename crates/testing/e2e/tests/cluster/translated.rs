//! Translated configurations with the commands of the manual: beside the old server, and with an admin address that only their own
//! machine reaches.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use conclave_e2e::certificates::certificates;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::serve;
use conclave_e2e::etcd::server::RealServer;
use conclave_e2e::process::run;
use conclave_e2e::{admin, free_addresses};
use test_kit::wait_until;

use crate::backups::{OF_THE_MACHINE, refused};
use crate::storage::{conclave, text, well};

/// An address of this machine that no other process of the tests uses, so the usual ports are free there.
fn machine(number: u32) -> String {
    let [_, high, middle, low] = ((number << 22) | (std::process::id() & 0x3F_FFFF)).to_be_bytes();
    format!("127.{high}.{middle}.{low}")
}

/// The tests of one process take turns on its machines.
fn take_machines() -> MutexGuard<'static, ()> {
    static MACHINES: Mutex<()> = Mutex::new(());
    MACHINES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn wait_until_ready(address: &str) {
    admin::wait_until(address, "a member that commits", |report| report["can_commit"] == true).unwrap();
}

#[test]
fn a_live_move_on_the_same_machines_works_from_the_translated_files() {
    let _turn = take_machines();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let old = RealServer::start(folder.path()).unwrap();
    etcdctl(&old.address, &["put", "key", "value"], "").unwrap();
    let hosts = [1, 2].map(machine);
    let _old_peer_port = TcpListener::bind((hosts[0].as_str(), 2380)).unwrap();
    let clients = [old.address.clone(), format!("{}:2379", hosts[1])];
    let admins = free_addresses::<2>();
    for (at, name) in ["m1", "m2"].into_iter().enumerate() {
        let flags = format!(
            "--name {name} --listen-peer-urls http://{}:2380 --listen-client-urls http://{client} --advertise-client-urls \
             http://{client} --initial-cluster m1=http://{}:2380,m2=http://{}:2380",
            hosts[at],
            hosts[0],
            hosts[1],
            client = clients[at]
        );
        let translated = well(&["config", "from-etcd", "--live", "--data", text(&path(name)), "--", &flags]);
        assert!(["zookeeper", "kafka", "rocketmq"].iter().all(|other| !translated.contains(other)), "{translated}");
        // As on a machine whose address is not a loopback address.
        let open = format!("[listen]\nadmin = \"{}:7281\"", hosts[at]);
        assert!(translated.contains(&open), "{translated}");
        let closed = translated.replace(&open, &format!("[listen]\nadmin = \"{}\"", admins[at]));
        fs::write(path(&format!("{name}.toml")), closed).unwrap();
    }
    let config = path("m1.toml");
    let own = ["--config", text(&config)];
    assert!(well(&[&["preflight"], &own[..], &OF_THE_MACHINE].concat()).contains("the member waits until it is free"));
    let _members = [serve(&config), serve(&path("m2.toml"))];
    admins.iter().for_each(|address| wait_until_ready(address));
    for command in [&["member", "list"][..], &["upgrade", "status"], &["why"]] {
        for way in [own, ["--admin", &admins[0]]] {
            assert!(well(&[command, &way].concat()).contains("m1"), "{command:?} {way:?}");
        }
    }

    let follow = [&["import", "follow", "etcd", "--finish", "--endpoints", &old.address], &own[..]].concat();
    let errors = refused(&follow);
    assert!(errors.contains("listen.admin") && errors.contains("--skip-unreachable"), "{errors}");
    assert!(well(&[&follow[..], &["--skip-unreachable"]].concat()).contains("equal at revision 2"));
    let early = path("early.backup");
    let exported = path("early.db");
    let saved = well(&[&["snapshot", "save", text(&early)], &own[..]].concat());
    assert!(saved.contains("the live import of etcd was not over"), "{saved}");
    let errors = refused(&["export", "etcd", text(&early), "--output", text(&exported)]);
    assert!(errors.contains("has only a part of the data"), "{errors}");

    // The operator goes back to etcd, and later forgets that.
    let open = [&["import", "open", "etcd"], &own[..]].concat();
    etcdctl(&old.address, &["alarm", "disarm"], "").unwrap();
    assert!(refused(&open).contains("takes writes again"));
    well(&follow);
    etcdctl(&old.address, &["alarm", "disarm"], "").unwrap();
    etcdctl(&old.address, &["put", "key", "newer"], "").unwrap();
    assert!(refused(&open).contains("is at revision 3, and the copy at 2"));
    assert!(refused(&open).contains("the last changes of the source may be missing"), "the members noted it");
    well(&follow);

    drop(old);
    assert!(well(&open).contains("at etcd's revision 3. etcd is stopped or did not answer"));
    wait_until("the old address", || TcpStream::connect(&clients[0]));
    assert_eq!(etcdctl(&clients[0], &["get", "key"], "").unwrap(), "key\nnewer\n");
}

#[test]
fn an_etcd_that_grew_by_member_add_ends_with_three_members() {
    let _turn = take_machines();
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let hosts = [1, 2, 3].map(machine);
    let clients = hosts.each_ref().map(|host| format!("{host}:2379"));
    let peers = hosts.each_ref().map(|host| format!("http://{host}:2380"));
    // The flags of a member whose list has the first members, as kubeadm writes them.
    let flags = |place: usize, listed: usize| {
        let list: Vec<String> = (0..listed).map(|place| format!("cp{place}={}", peers[place])).collect();
        let state = if place == 0 { "new" } else { "existing" };
        format!(
            "--name cp{place} --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {} \
             --initial-cluster-state {state}",
            list.join(","),
            peer = peers[place]
        )
    };
    let mut old = Vec::new();
    for place in 0..3 {
        if place > 0 {
            let add = ["member", "add", &format!("cp{place}"), "--peer-urls", &peers[place]];
            let is_listed =
                || etcdctl(&clients[0], &["member", "list"], "").is_ok_and(|list| list.contains(&peers[place]));
            wait_until("a further member", || etcdctl(&clients[0], &add, "").is_ok() || is_listed());
        }
        old.push(RealServer::start_member(folders[place].path(), &clients[place], &flags(place, place + 1)).unwrap());
        wait_until("a write", || etcdctl(&clients[place], &["put", "key", "value"], ""));
    }
    let translate = |place: usize, listed: usize| {
        let data = folders[place].path().join(format!("conclave-{listed}"));
        let client = &clients[place];
        let flags = format!(
            "{} --listen-client-urls http://{client} --advertise-client-urls http://{client}",
            flags(place, listed)
        );
        let config = data.with_extension("toml");
        fs::write(&config, well(&["config", "from-etcd", "--live", "--data", text(&data), "--", &flags])).unwrap();
        config
    };
    let endpoints = format!("--endpoints={}", clients.join(","));

    // The first member's own flags name only itself.
    let outdated = translate(0, 1);
    let check = conclave(&["import", "check", "etcd", &endpoints, "--accept-unchecked", "--config", text(&outdated)]);
    assert!(!check.success && check.output.contains("has 3 servers, and the new one only 1"), "{check:?}");
    let alone = serve(&outdated);
    wait_until_ready(&format!("{}:7281", hosts[0]));
    let refusal = refused(&["import", "follow", "etcd", "--finish", &endpoints, "--config", text(&outdated)]);
    assert!(refusal.contains("--fewer-members"), "{refusal}");
    drop(alone);

    // The guide takes the list from `etcdctl member list`.
    let configs = [0, 1, 2].map(|place| translate(place, 3));
    let own = ["--config", text(&configs[0])];
    well(&[&["import", "check", "etcd", &endpoints, "--accept-unchecked"], &own[..]].concat());
    let _members = configs.each_ref().map(|config| serve(config));
    hosts.iter().for_each(|host| wait_until_ready(&format!("{host}:7281")));
    well(&[&["import", "follow", "etcd", "--finish", "--skip-unreachable", &endpoints], &own[..]].concat());
    drop(old);
    well(&[&["import", "open", "etcd"], &own[..]].concat());
    for client in &clients {
        assert_eq!(wait_until("the old address", || etcdctl(client, &["get", "key"], "")), "key\nvalue\n");
    }
    assert_eq!(etcdctl(&clients[0], &["member", "list"], "").unwrap().lines().count(), 3);
}

#[test]
fn a_member_at_its_listen_address_is_known_by_the_certificate_for_its_listed_one() {
    let _turn = take_machines();
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &[]).unwrap();
    let [peer, etcd, listed] = free_addresses();
    let listened = format!("{}:7281", machine(3));
    let config = folder.path().join("m1.toml");
    let backup = folder.path().join("backup");
    let file = format!(
        "ensemble = \"e\"\nmember = \"m1\"\ndata = \"data\"\n[[members]]\nid = 1\nname = \"m1\"\npeer = {peer:?}\netcd = {etcd:?}\n\
         admin = {listed:?}\n[listen]\nadmin = {listened:?}\n\
         [peers]\ntls_certificate = \"server.crt\"\ntls_key = \"server.key\"\ntls_authorities = \"ca.crt\"\n"
    );
    fs::write(&config, file).unwrap();
    let _member = serve(&config);
    wait_until_ready(&listened);
    well(&["snapshot", "save", "--config", text(&config), text(&backup)]);
    assert!(well(&["member", "update", "m1", "--set", "priority=3", "--config", text(&config)]).contains("priority 3"));
    fs::remove_file(folder.path().join("server.key")).unwrap();
    let checked = well(&["config", "check", "--config", text(&config)]);
    assert!(checked.starts_with("warning: cannot read ") && checked.contains("(peers.tls_key)"), "{checked}");
}

#[test]
fn a_zookeeper_server_for_encrypted_clients_becomes_a_member_without_a_plain_port() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let host = machine(0);
    certificates(folder.path(), &[]).unwrap();
    fs::write(path("store.pem"), ["server.key", "server.crt"].map(|name| fs::read(path(name)).unwrap()).concat())
        .unwrap();
    let original = format!(
        "dataDir=data\nclientPort=0\nsecureClientPort=2281\nsecureClientPortAddress={host}\nssl.keyStore.location=store.pem\n\
         ssl.clientAuth=none\nstandaloneEnabled=false\nserver.1={host}:2888:3888\n"
    );
    fs::write(path("zoo.cfg"), original).unwrap();
    let translated = well(&["config", "from-zoo-cfg", text(&path("zoo.cfg"))]);
    assert!(!translated.contains(":2181") && !translated.contains("etcd"), "{translated}");
    fs::write(path("m1.toml"), translated).unwrap();
    let _member = serve(&path("m1.toml"));
    wait_until_ready(&format!("{host}:7281"));
    let address = format!("{host}:2281");
    let encrypted = run(Command::new("openssl").args(["s_client", "-quiet", "-connect", &address]), "srvr").unwrap();
    assert!(encrypted.output.contains("Mode: "), "{encrypted:?}");
    let mut plain = TcpStream::connect(&address).unwrap();
    plain.write_all(b"srvr\n").unwrap();
    let mut answer = Vec::new();
    // The member may reset the connection.
    let _ = plain.read_to_end(&mut answer);
    assert!(!String::from_utf8_lossy(&answer).contains("Mode: "));
}

#[test]
fn the_console_of_translated_nacos_servers_hears_all_members_and_is_linked() {
    let folder = tempfile::tempdir().unwrap();
    let host = machine(0);
    let properties = folder.path().join("application.properties");
    let servers = [18848, 18858, 18868].map(|port| format!("{host}:{port}"));
    let lines = format!("server.address={host}\nmaxContent=3000000\nnacos.member.list={}\n", servers.join(","));
    fs::write(&properties, lines).unwrap();
    let _members = servers.each_ref().map(|server| {
        let config = folder.path().join(format!("{}.toml", server.replace(':', "-")));
        let translated = well(&["config", "from-nacos", text(&properties), "--host", server]);
        // Another test has the usual ports at this address.
        let translated = translated.replace(":72", ":172");
        fs::write(&config, translated.replace("/var/lib/conclave", text(&config.with_extension("data")))).unwrap();
        serve(&config)
    });
    for port in 17281..=17283 {
        wait_until_ready(&format!("{host}:{port}"));
    }
    let link = format!("http://{host}:17281/console/");
    wait_until("the link", || admin::get(&servers[0], "/nacos").is_ok_and(|(_, page)| page.contains(&link)));
    wait_until("an overview with all members", || {
        let (_, page) = admin::get(&format!("{host}:17281"), "/console/overview").unwrap();
        // This attribute has the text for a lost connection to the page's own member.
        let page = page.replace("data-silent=", "");
        page.contains("One voter can fail")
            && ["silent", "no answer", "is an operator"].iter().all(|word| !page.contains(word))
    });
}
