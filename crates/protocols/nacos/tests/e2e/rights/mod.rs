//! Rights after a move from Nacos: none grows, none shrinks without a word, and a withdrawn one ends on open connections.

mod bridge;
mod old;
mod server;
mod table;
mod withdrawn;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::{HeaderMap, Uri};
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_nacos::FRONT_END;
use frontend::migration::live::{self, LiveImport, NoAnswer, Target, load};
use frontend::{BoxFuture, CommandAction, Scratch};
use node::{Handle, StreamId};
use serde_json::json;
use state::State;

use self::server::Server;
use self::table::{Table, User, VERSIONS};
use crate::auth::{status, token};
use crate::old_installations::{FAR_FUTURE, OLD_KEY, file_with, old_token};
use crate::{Member, within};

/// Runs `conclave import nacos`, and returns the rows with the report.
fn import(address: &str, password: &str) -> (State, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, password).unwrap();
    let line = ["nacos", address, "--skip-refused", "--username", "nacos", "--password-file", file.to_str().unwrap()];
    let command = (FRONT_END.commands)().into_iter().find(|command| command.description.get_name() == "nacos").unwrap();
    let CommandAction::ImportRows(read) = command.action else { panic!("the command is no import") };
    let protocols = [(registry::SHARED.protocol)(), FRONT_END.default_protocol()];
    let arguments = command.description.try_get_matches_from(line).unwrap();
    let (rows, report) =
        read(&arguments, &protocols, &Scratch::new(folder.path())).map_err(|error| error.to_string()).unwrap();
    let mut blocks = Vec::new();
    let written = rows.write(|block| {
        blocks.push(block.to_vec());
        Ok(())
    });
    written.unwrap();
    let tables = protocols.map(|protocol| protocol.tables()).concat();
    (State::restore(&tables, blocks).unwrap(), report)
}

struct Leader(Handle);

impl Target for Leader {
    fn submit(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        Box::pin(async move { Ok(self.0.submit(live::PROTOCOL, StreamId::NONE, request).await.unwrap().bytes) })
    }

    fn print(&self, _: &str) {}
}

/// A member that has loaded the accounts of a backup.
async fn member_with(state: &State, keys: &[(&str, &str)]) -> Member {
    let protocol = FRONT_END.default_protocol();
    let mut cluster = crate::member::cluster(1, keys);
    cluster.plans[0].set_protocol(Arc::new(LiveImport::new(std::slice::from_ref(&protocol))));
    let member = Member::new(cluster.start_one().await);
    let leader = Leader(member.handle());
    let accounts = protocol.tables().iter().find(|table| table.name == "nacos_accounts").unwrap();
    let source = load::Source { state, protocol: protocol.id(), tables: std::slice::from_ref(accounts) };
    let loaded = async {
        let mode = load::Mode { may_replace: true, clears_first: false };
        within(load::load(&leader, &source, mode, 1 << 20, &mut |_| {})).await.unwrap();
    };
    tokio::select! {
        () = load::finish_loads(&leader.0, std::slice::from_ref(&source.protocol)) => panic!("the member has stopped"),
        () = loaded => {}
    }
    member
}

async fn imported(address: String, password: String, keys: &[(&str, &str)]) -> (Member, String) {
    let (state, report) = tokio::task::spawn_blocking(move || import(&address, &password)).await.unwrap();
    (Box::pin(member_with(&state, keys)).await, report)
}

async fn compare(table: &Table, member: &Member, report: &str) {
    let server = Server::log_in(&member.address, &member.grpc_address, &table.users).await;
    let announces_loss = |letter: char| {
        let mut lines = report.lines().filter(|line| line.contains(&format!("permission/rights-{letter}/")));
        // These two notes claim that the user loses nothing.
        lines.any(|line| !line.contains("it grants nothing") && !line.contains("only to services"))
    };
    let mut flaws = Vec::new();
    for calls in table.rights.iter().filter(|calls| calls.iter().any(|call| call.allowed.is_some())) {
        let holders: BTreeSet<char> = calls.iter().filter_map(|call| call.allowed.clone()).flatten().collect();
        for call in calls {
            let request = call.request;
            let allowed = server.allowed(request).await;
            assert!(call.gains.is_subset(&holders), "no other call gives this access: {request}");
            let most = call.allowed.as_ref().map_or_else(|| holders.clone(), |old| old | &call.gains);
            flaws.extend(allowed.difference(&most).map(|letter| format!("{letter} gains {request}")));
            let lost =
                call.allowed.iter().flatten().filter(|letter| !allowed.contains(*letter) && !announces_loss(**letter));
            flaws.extend(lost.map(|letter| format!("{letter} loses {request}")));
        }
    }
    assert!(flaws.is_empty(), "{}\n{report}", flaws.join("\n"));
}

async fn compare_with_recording(column: usize) {
    let table = Table::read(column);
    let address = old::serve(old::router(VERSIONS[column], table.users.clone(), Arc::default())).await;
    let (member, report) = imported(address, "secret".to_owned(), &[]).await;
    compare(&table, &member, &report).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_right_grows_in_an_import_from_nacos_2_2() {
    compare_with_recording(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_right_grows_in_an_import_from_nacos_3() {
    compare_with_recording(2).await;
}

/// With `CONCLAVE_TEST_NACOS`, that server is imported, and must give the recorded verdicts. Otherwise those of 2.5.1 count.
#[tokio::test(flavor = "multi_thread")]
async fn no_right_grows_in_an_import() {
    let Ok(address) = std::env::var("CONCLAVE_TEST_NACOS") else { return compare_with_recording(1).await };
    let password = std::env::var("CONCLAVE_TEST_NACOS_PASSWORD").unwrap_or_else(|_| "nacos".to_owned());
    let _turn = crate::moving::REAL_SERVER.acquire().await.unwrap();
    let real = old::Real::log_in(&address, &password).await;
    let table = Table::read(real.column().await);
    real.change_accounts("POST", &table.users).await;
    let (host, port) = address.rsplit_once(':').unwrap();
    let server =
        Server::log_in(&address, &format!("{host}:{}", port.parse::<u16>().unwrap() + 1000), &table.users).await;
    let mut deviations = Vec::new();
    // A call without a recorded verdict has no route in this version.
    for call in table.rights.iter().flatten().filter(|call| call.allowed.is_some()) {
        let allowed = server.allowed(call.request).await;
        if call.allowed.as_ref() != Some(&allowed) {
            deviations.push(format!("{} | {}", allowed.iter().collect::<String>(), call.request));
        }
    }
    let (member, report) = imported(address, password, &[]).await;
    real.change_accounts("DELETE", &table.users).await;
    assert!(deviations.is_empty(), "the server differs from the recording:\n{}", deviations.join("\n"));
    compare(&table, &member, &report).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_token_of_a_user_nacos_that_is_no_administrator_is_refused() {
    let serve = |uri: Uri, headers: HeaderMap| {
        let users = [User { letter: 'a', name: "boss".to_owned(), permission: None }];
        let mut answer = old::answer("2.5.1", &users, uri.path(), &headers);
        if uri.path().ends_with("/roles") {
            answer = Ok(json!({"totalCount": 1, "pageItems": [{"username": "boss", "role": "ROLE_ADMIN"}]}));
        }
        std::future::ready(answer.map(Json))
    };
    let address = old::serve(Router::new().fallback(serve)).await;
    let key = file_with(&STANDARD.encode(OLD_KEY));
    let password = file_with("own");
    let keys = [
        ("nacos.previous_token_key_file", key.path().to_str().unwrap()),
        ("nacos.previous_token_key_until", "9000-01-01"),
        ("nacos.admin_password_file", password.path().to_str().unwrap()),
    ];
    let (member, _) = imported(address, "secret".to_owned(), &keys).await;
    let read = async |token: String| status(&member, &token, "GET", "/nacos/v1/cs/configs?dataId=a&group=G").await;
    assert_eq!(read(old_token(OLD_KEY, "boss", FAR_FUTURE)).await, 404);
    assert_eq!(read(old_token(OLD_KEY, "nacos", FAR_FUTURE)).await, 403);
    assert_eq!(read(token(&member, "nacos", "own").await).await, 404);
    assert_eq!(read(old_token(OLD_KEY, "nacos", FAR_FUTURE)).await, 403, "also once the administrator exists");
}
