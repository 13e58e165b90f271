//! The import and the bridge, by their commands. The old server is a stand-in, or the real one at `CONCLAVE_TEST_NACOS`.

mod configs;
mod http;
mod late_changes;
pub(crate) mod member;
mod recordings;
mod services;
mod stand_in;

use std::sync::Arc;

use conclave_nacos::FRONT_END;
use frontend::{AdminClient, AdminError, BoxFuture, CommandAction};
use serde_json::Value;
use tempfile::NamedTempFile;
use tokio::sync::{Semaphore, SemaphorePermit};

use self::http::{Server, send};
use self::stand_in::{PASSWORD, StandIn};
use crate::{HttpAnswer, Member, eventually};

const NAMESPACE_PREFIX: &str = "conclave-test-";
/// Parts of the errors that a stall of the machine can cause.
const STALL_ERRORS: [&str; 4] = ["timed out", "the old servers are slow", "has no quorum", "no leader has run it"];

/// A bridge reads all namespaces, so a real server serves one test at a time.
pub(crate) static REAL_SERVER: Semaphore = Semaphore::const_new(1);

/// The administrator's requests to the old server or to a member. `$NS` in a request is the namespace of the test.
struct Side {
    address: String,
    token: String,
    namespace: String,
}

impl Side {
    async fn log_in(address: &str, password: &str, namespace: &str) -> Side {
        let form = crate::encode_form(&[("username", "nacos"), ("password", password)]);
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let login = HttpAnswer::of(address, "POST", "/nacos/v1/auth/users/login", &headers, form.into_bytes()).await;
        let token = login.json()["accessToken"].as_str().unwrap().to_owned();
        Side { address: address.to_owned(), token, namespace: namespace.to_owned() }
    }

    async fn send(&self, request: &str) -> HttpAnswer {
        let bearer = format!("Bearer {}", self.token);
        send(&self.address, &request.replace("$NS", &self.namespace), &[("authorization", bearer.as_str())]).await
    }

    async fn ok(&self, request: &str) -> HttpAnswer {
        let attempt = async || {
            let answer = self.send(request).await;
            if answer.status == 200 { Ok(answer) } else { Err(format!("{} {}", answer.status, answer.text())) }
        };
        despite_stalls(attempt).await.unwrap_or_else(|error| panic!("{request:.200}: {error}"))
    }

    /// Repeats a request until its JSON is as wanted. Any other body counts as `null`.
    async fn until(&self, request: &str, is_wanted: impl Fn(&Value) -> bool) {
        eventually(request, async || {
            let text = self.send(request).await.text();
            if is_wanted(&serde_json::from_str::<Value>(&text).unwrap_or_default()) { Ok(()) } else { Err(text) }
        })
        .await;
    }
}

/// An old server with a new namespace, and a member.
struct Move {
    old: Side,
    member: Member,
    admin: Arc<dyn AdminClient>,
    password: String,
    password_file: NamedTempFile,
    _stand_in: Option<Server>,
    _turn: Option<SemaphorePermit<'static>>,
}

impl Move {
    async fn new() -> Move {
        let Ok(address) = std::env::var("CONCLAVE_TEST_NACOS") else { return Move::with(StandIn::new()).await };
        let password = std::env::var("CONCLAVE_TEST_NACOS_PASSWORD").unwrap_or_else(|_| PASSWORD.to_owned());
        let turn = REAL_SERVER.acquire().await.unwrap();
        Move { _turn: Some(turn), ..Move::at(&address, password).await }
    }

    async fn with(stand_in: StandIn) -> Move {
        let server = stand_in.serve().await;
        let moving = Move::at(&server.address, PASSWORD.to_owned()).await;
        Move { _stand_in: Some(server), ..moving }
    }

    async fn at(address: &str, password: String) -> Move {
        let old = Side::log_in(address, &password, &format!("{NAMESPACE_PREFIX}{:x}", node::random())).await;
        // Without their namespaces, the server no longer lists the data of earlier tests.
        let listed = old.ok("GET /v1/console/namespaces").await.json();
        let ids = listed["data"].as_array().unwrap().iter().filter_map(|item| item["namespace"].as_str());
        for id in ids.filter(|id| id.starts_with(NAMESPACE_PREFIX)) {
            old.ok(&format!("DELETE /v1/console/namespaces?namespaceId={id}")).await;
        }
        old.ok("POST /v1/console/namespaces?customNamespaceId=$NS&namespaceName=$NS&namespaceDesc=text").await;
        let member = member::start(&[]).await;
        let pages = member.pages[0].private.clone().merge(member.pages[0].changing.clone());
        let admin = Arc::new(Admin(http::serve(pages).await));
        let password_file = NamedTempFile::new().unwrap();
        std::fs::write(password_file.path(), &password).unwrap();
        Move { old, member, admin, password, password_file, _stand_in: None, _turn: None }
    }

    fn with_login<'a>(&'a self, options: &[&'a str]) -> Vec<&'a str> {
        let mut all = vec!["--username", "nacos", "--password-file", self.password_file.path().to_str().unwrap()];
        all.extend_from_slice(options);
        all
    }

    async fn import(&self, options: &[&str]) -> Result<String, String> {
        import(&self.old.address, &self.with_login(options)).await
    }

    /// Runs `conclave import follow nacos`.
    async fn follow(&self, options: &[&str]) -> Result<String, String> {
        let mut commands = (FRONT_END.commands)().into_iter();
        let command = commands.find(|command| command.description.get_name() == "import follow nacos").unwrap();
        let CommandAction::Admin(run) = command.action else { panic!("the command asks no member") };
        let line = std::iter::once("follow").chain(self.with_login(options));
        let arguments = command.description.try_get_matches_from(line).unwrap();
        despite_stalls(async || run(&arguments, Arc::clone(&self.admin)).await.map_err(|error| error.to_string())).await
    }

    async fn dry_run(&self) -> Result<String, String> {
        self.follow(&[self.old.address.as_str(), "--dry-run"]).await
    }

    /// Begins the bridge, and logs in at the member with the copied password.
    async fn begin(&self, options: &[&str]) -> Side {
        let mut line = vec![self.old.address.as_str()];
        line.extend_from_slice(options);
        self.follow(&line).await.unwrap();
        Side::log_in(&self.member.address, &self.password, &self.old.namespace).await
    }

    async fn until_status(&self, is_wanted: impl Fn(&str) -> bool) {
        eventually("a status of the bridge", async || {
            self.follow(&["--status"]).await.and_then(|status| if is_wanted(&status) { Ok(()) } else { Err(status) })
        })
        .await;
    }
}

/// Runs `conclave import nacos`.
async fn import(address: &str, options: &[&str]) -> Result<String, String> {
    despite_stalls(async || crate::import::import(address, options).await.map(|(_, report)| report)).await
}

/// Repeats an attempt after one of the [`STALL_ERRORS`], because the timeouts for the old servers are constants.
async fn despite_stalls<T>(attempt: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    eventually("an attempt without a stall", async || match attempt().await {
        Err(error) if STALL_ERRORS.iter().any(|part| error.contains(part)) => Err(error),
        outcome => Ok(outcome),
    })
    .await
}

/// The address of the member's pages.
struct Admin(String);

impl AdminClient for Admin {
    fn members(&self) -> Vec<String> {
        vec![self.0.clone()]
    }

    fn request<'a>(
        &'a self,
        member: &'a str,
        path: &'a str,
        body: Option<String>,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        Box::pin(async move {
            let method = if body.is_some() { "POST" } else { "GET" };
            let headers = [("content-type", "application/json")];
            let answer = HttpAnswer::of(member, method, path, &headers, body.unwrap_or_default().into_bytes()).await;
            match answer.status {
                200 => Ok(answer.text()),
                status => Err(AdminError { status: Some(status), message: answer.text() }),
            }
        })
    }

    fn progress(&self, _: &str) {}
}

#[track_caller]
fn assert_line(report: &str, parts: &[&str]) {
    assert!(
        report.lines().any(|line| parts.iter().all(|part| line.contains(part))),
        "no line has {parts:?}:\n{report}"
    );
}
