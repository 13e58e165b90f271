//! ZooKeeper as the program starts it: by its description, from a section of the configuration.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use conclave_zookeeper::{FRONT_END, WORDS};
use frontend::{Listen, OpenContext, OpenedFrontEnd, Port, bind};
use settings::Section;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::authentication::auth;
use crate::client::{AUTH, CREATE, Client, Member, Raw, create, patient_options};

fn section(stated: &[(&str, &str)]) -> Section {
    let mut section = (FRONT_END.settings)();
    for (key, value) in stated {
        section.read(key, value).unwrap();
    }
    section
}

async fn open(settings: &Section, base: &Path, ports: Vec<Port>) -> Result<Box<dyn OpenedFrontEnd>, String> {
    let opening = OpenContext {
        settings,
        base,
        data: base,
        ports,
        encrypted_peers: false,
        surroundings: frontend::security::access::Surroundings::default(),
        console: &[],
    };
    (FRONT_END.open)(opening).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn clients_come_to_any_of_the_ports_and_tools_to_the_pages() {
    let member = Member::start(patient_options()).await;
    let folder = tempfile::tempdir().unwrap();
    let mut ports = Vec::new();
    let mut addresses = Vec::new();
    for _ in 0..2 {
        ports.push(bind(&Listen::at("127.0.0.1:0")).await.unwrap());
        addresses.push(ports.last().unwrap().local_addr().unwrap());
    }
    let opened = open(&(FRONT_END.settings)(), folder.path(), ports).await.unwrap();

    let (_stop, stopped) = watch::channel(false);
    let serving = opened.serve(member.running.handle(), stopped).unwrap();
    tokio::spawn(serving.work);
    for (number, address) in addresses.into_iter().enumerate() {
        let raw = Raw { socket: TcpStream::connect(address).await.unwrap() };
        let mut client = Client::establish(raw, 40_000, 0, [0; 16]).await;
        assert_eq!(client.call(CREATE, &create(&format!("/by-port-{number}"), 0)).await.code, 0);
    }

    let pages = serving.pages;
    let admin = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let admin_address = admin.local_addr().unwrap();
    let reader = pages.guarded.clone().merge(pages.private);
    let roles = reader.clone().merge(pages.changing).nest("/monitor", pages.guarded).nest("/reader", reader);
    tokio::spawn(axum::serve(admin, roles).into_future());
    let get = async |path: &str| {
        let mut raw = Raw { socket: TcpStream::connect(admin_address).await.unwrap() };
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        raw.socket.write_all(request.as_bytes()).await.unwrap();
        String::from_utf8(raw.rest().await).unwrap()
    };
    for (command, roles) in [("mntr", 3), ("dump", 2), ("cons", 2), ("srst", 1), ("crst", 1), ("%73rst", 1)] {
        for (rank, role) in ["", "/reader", "/monitor"].into_iter().enumerate() {
            let answer = get(&format!("{role}/commands/{command}")).await;
            assert_eq!(answer.starts_with("HTTP/1.1 200 "), rank < roles, "{role} {command}: {answer}");
        }
    }
    assert!(get("/commands").await.contains("<a href=\"/commands/monitor\">"));
    assert!(get("/commands/ruok").await.contains("\"error\":null"));
    assert!(get("/commands/other").await.contains("Unknown command: other"));
}

#[tokio::test]
async fn files_that_cannot_be_used_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let missing = section(&[("zookeeper.sasl_users", "users")]);
    let refusal = open(&missing, folder.path(), Vec::new()).await.err().unwrap();
    assert!(refusal.starts_with("zookeeper.sasl_users = ") && refusal.contains("cannot read"), "{refusal}");
    fs::write(folder.path().join("users"), "ada:secret\n\nbob\n").unwrap();
    let refusal = open(&missing, folder.path(), Vec::new()).await.err().unwrap();
    assert!(refusal.ends_with("users: line 3 is invalid: use `user:password`"), "{refusal}");
    assert_eq!(missing.check_files(folder.path()), [refusal], "`config check` reads the file too");
    let encrypted = section(&[("zookeeper.tls_certificate", "a.pem"), ("zookeeper.tls_key", "a.pem")]);
    let refusal = open(&encrypted, folder.path(), Vec::new()).await.err().unwrap();
    assert!(refusal.starts_with("zookeeper.tls_*: ") && refusal.contains("a.pem"), "{refusal}");
}

/// Serves these settings beside a member, until the sender is dropped.
async fn served(member: &Member, stated: &[(&str, &str)], base: &Path) -> (SocketAddr, watch::Sender<bool>) {
    let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
    let address = port.local_addr().unwrap();
    let opened = open(&section(stated), base, vec![port]).await.unwrap();
    let (stop, stopped) = watch::channel(false);
    tokio::spawn(opened.serve(member.running.handle(), stopped).unwrap().work);
    (address, stop)
}

#[tokio::test]
async fn a_member_shows_paths_and_sessions_only_by_words_that_are_listed() {
    let member = Member::start(patient_options()).await;
    let private = ["cons", "crst", "dump", "srst", "stmk", "wchc", "wchp"];
    for (stated, expected) in [
        (&[][..], &private[..]),
        (&[("zookeeper.words", "auto,cons")], &private[1..]),
        (&[("zookeeper.words", "*")], &[]),
    ] {
        let (address, _stop) = served(&member, stated, Path::new("/")).await;
        let mut refused = Vec::new();
        for word in WORDS {
            let mut raw = Raw { socket: TcpStream::connect(address).await.unwrap() };
            let mask = if word == "stmk" { &[0; 8][..] } else { &[] };
            raw.send(&[word.as_bytes(), mask].concat()).await;
            if raw.rest().await.ends_with(b"not in the whitelist.\n") {
                refused.push(word);
            }
        }
        assert_eq!(refused, expected, "{stated:?}");
    }
}

#[tokio::test]
async fn with_a_list_of_digest_users_an_invented_password_is_refused() {
    let member = Member::start(patient_options()).await;
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("users"), "ada:secret\n").unwrap();
    let stated = [
        ("zookeeper.required_schemes", "digest"),
        ("zookeeper.digest_users", "users"),
        ("zookeeper.super_digest", "super:xQJmxLMiHGwaqBvst5y6rkB6HQs="),
    ];
    let (address, _stop) = served(&member, &stated, folder.path()).await;
    for (credentials, code) in [("ada:invented", -124), ("eve:secret", -124), ("ada:secret", 0), ("super:admin", 0)] {
        let raw = Raw { socket: TcpStream::connect(address).await.unwrap() };
        let mut client = Client::establish(raw, 40_000, 0, [0; 16]).await;
        assert_eq!(client.call(AUTH, &auth("digest", credentials.as_bytes())).await.code, 0);
        assert_eq!(client.call(CREATE, &create(&format!("/{credentials}"), 0)).await.code, code, "{credentials}");
    }
}

#[test]
fn settings_that_contradict_each_other_are_found() {
    let found = |stated: &[(&str, &str)]| section(stated).check().join("\n");
    assert_eq!(found(&[]), "");
    assert!(found(&[("zookeeper.tls_listen", "127.0.0.1:2281")]).contains("tls_certificate is missing"));
    let files = [("zookeeper.tls_certificate", "a.pem"), ("zookeeper.tls_key", "a.pem")];
    assert!(found(&files).contains("zookeeper.tls_certificate has no effect"));
    assert!(found(&files[..1]).contains("zookeeper.tls_key is missing"));
    let required = ("zookeeper.tls_required", "true");
    assert!(found(&[required]).contains("tls_certificate is missing"));
    assert_eq!(found(&[files[0], files[1], required]), "");
    let both = found(&[files[0], files[1], required, ("zookeeper.tls_on_plain_port", "true")]);
    assert!(both.contains("zookeeper.tls_on_plain_port"), "{both}");
    assert_eq!(found(&[files[0], files[1], ("zookeeper.tls_mode", "optional")]), "");
    assert!(found(&[("zookeeper.digest_users", "users")]).contains("zookeeper.digest_users has no effect"));
    assert!(found(&[("zookeeper.advertised_addresses", "7")]).contains("zookeeper.advertised_addresses: "));
}
