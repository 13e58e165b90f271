//! Tests of the Jobs' commands against a stand-in for the API server.

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use super::*;

fn acceptor(folder: &Path, certificate: &str, key: &str, client_authorities: Option<PathBuf>) -> tls::Acceptor {
    let files = [("tls.crt", certificate), ("tls.key", key)].map(|(name, text)| {
        std::fs::write(folder.join(name), text).unwrap();
        folder.join(name)
    });
    let clients =
        if client_authorities.is_some() { tls::ClientCertificates::Required } else { tls::ClientCertificates::Ignored };
    let [certificate, key] = files;
    tls::Acceptor::new(tls::Settings {
        certificate,
        key,
        client_authorities,
        clients,
        application_protocols: Vec::new(),
    })
    .unwrap()
}

/// Answers one request with each status, and repeats its body. The task returns the heads and bodies of the requests.
async fn server(folder: &Path, statuses: &'static [u16]) -> (Api, JoinHandle<Vec<(String, String)>>) {
    let authority = Authority::new("kubernetes").unwrap();
    let pair = authority.issue_lasting("api", vec!["127.0.0.1".to_owned()], 30).unwrap();
    for (name, text) in [("ca.crt", authority.own().certificate.as_str()), ("token", "abc\n"), ("namespace", "infra")] {
        std::fs::write(folder.join(name), text).unwrap();
    }
    let acceptor = acceptor(folder, &pair.certificate, &pair.key, None);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = Api::new(listener.local_addr().unwrap().to_string(), folder).unwrap();
    let serve = async move {
        let mut requests = Vec::new();
        for status in statuses {
            let mut stream = BufReader::new(acceptor.accept(listener.accept().await.unwrap().0).await.unwrap());
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "))
                .map_or(0, |text| text.parse().unwrap());
            let mut body = vec![0; length];
            stream.read_exact(&mut body).await.unwrap();
            let body = String::from_utf8(body).unwrap();
            let shown = if *status == 201 { &body } else { "{}" };
            let answer = format!("HTTP/1.0 {status} X\r\ncontent-length: {}\r\n\r\n{shown}", shown.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.flush().await.unwrap();
            requests.push((head, body));
        }
        requests
    };
    (api, tokio::spawn(serve))
}

#[tokio::test]
async fn the_secret_is_created_once_and_serves_the_pods_of_one_release() {
    let folder = tempfile::tempdir().unwrap();
    let (api, requests) = server(folder.path(), &[201, 409, 403]).await;
    assert!(create_secret(&api, "a-peers", "a").await.unwrap());
    assert!(!create_secret(&api, "a-peers", "a").await.unwrap());
    let refusal = format!("{:#}", create_secret(&api, "a-peers", "a").await.unwrap_err());
    assert!(refusal.contains("cannot create the Secret a-peers") && refusal.contains("403"), "{refusal}");

    let (head, body) = requests.await.unwrap().remove(0);
    assert!(head.starts_with("POST /api/v1/namespaces/infra/secrets ") && head.contains("Bearer abc\r\n"), "{head}");
    assert_eq!(body.matches("BEGIN PRIVATE KEY").count(), 1, "the CA's key is not kept");
    let secret: Value = serde_json::from_str(&body).unwrap();
    let text = |name: &str| secret["stringData"][name].as_str().unwrap();
    let file = |name: &str| folder.path().join(name);
    std::fs::write(file("ca.crt"), text("ca.crt")).unwrap();
    let member = acceptor(folder.path(), text("tls.crt"), text("tls.key"), Some(file("ca.crt")));
    let peer = tls::Connector::new(&file("ca.crt"), Some((&file("tls.crt"), &file("tls.key")))).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (host, is_member) in
        [("a-0.a.infra.svc", true), ("a-8.a", true), ("b-0.b.infra.svc", false), ("a-0.a.other.svc", false)]
    {
        let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (client, server) =
            tokio::join!(peer.connect(host, dialled), member.accept(listener.accept().await.unwrap().0));
        assert_eq!((client.is_ok(), server.is_ok()), (is_member, is_member), "{host}");
    }
}

#[tokio::test]
async fn a_new_cluster_begins_only_if_the_other_claims_are_known_to_be_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (api, requests) = server(folder.path(), &[404, 404, 404, 200, 404, 403]).await;
    let claims = ["data-a-1".to_owned(), "data-a-2".to_owned()];
    refuse_claims(&api, &claims).await.unwrap();
    for expected in ["`kubectl -n infra delete pvc data-a-2`", "cannot check the claim data-a-2"] {
        let refusal = refuse_claims(&api, &claims).await.unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
    assert!(requests.await.unwrap()[0].0.starts_with("GET /api/v1/namespaces/infra/persistentvolumeclaims/data-a-1 "));
}

#[test]
fn an_upgrade_that_does_not_shrink_needs_no_cluster_and_no_valid_file() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("conclave.toml");
    let shrink = |members| run(Task::Shrink { members, config: config.clone() }, crate::commands::run_nested);
    shrink(1).unwrap();
    std::fs::write(&config, format!("key_of_a_newer_version = 1\n{}", "[[members]]\n".repeat(3))).unwrap();
    shrink(3).unwrap();
    shrink(5).unwrap();
    let refusal = format!("{:#}", shrink(2).unwrap_err());
    assert!(refusal.contains("key_of_a_newer_version"), "`member resize` reads the file: {refusal}");
}

#[tokio::test]
async fn the_cluster_is_recorded_in_one_key_of_an_existing_config_map() {
    let folder = tempfile::tempdir().unwrap();
    let (api, requests) = server(folder.path(), &[200, 404]).await;
    finish::record_cluster(&api, "a-state").await.unwrap();
    assert!(finish::record_cluster(&api, "a-state").await.is_err());
    let (head, body) = requests.await.unwrap().remove(0);
    assert!(
        head.starts_with("PATCH /api/v1/namespaces/infra/configmaps/a-state ") && head.contains("merge-patch"),
        "{head}"
    );
    assert_eq!(body, r#"{"data":{"join":"true"}}"#);
}

#[test]
fn only_the_member_of_a_deleted_pod_starts_a_removal() {
    for (id, name, expected) in [(4, "a-3", true), (3, "a-2", false), (4, "other-site", false)] {
        assert_eq!(finish::is_of_deleted_pod(id, name, "a", 3), expected, "{name}");
    }
}

#[test]
fn a_name_cannot_change_the_url() {
    assert!(object_name("data-conclave-0").is_ok());
    assert!(["", "..", "a/b", "a?b", "A", &"a".repeat(254)].iter().all(|text| object_name(text).is_err()));
}
