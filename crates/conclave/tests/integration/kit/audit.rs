//! Every protocol writes its changes and its logins into the audit log, slows down guesses, and lets passwords rotate.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use frontend::FrontEnd;
use frontend::definition::sample::{SampleAnswer, SampleLogin, sample_value};
use frontend::security::access::Setup;
use serde_json::Value;
use tempfile::TempDir;
use test_kit::Wait;

use super::connection::Connection;
use super::member::{Member, wait_until};
use super::protocols::FRONT_ENDS;
use super::view::json;
use super::{Members, connection, for_each_protocol};

/// Both have this word, which no line may show.
const SECRET: &str = "secret";
const OLD: &str = "old-secret";
const NEW: &str = "new-secret";

struct AuditFile(TempDir);

impl AuditFile {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn setting(&self) -> String {
        format!("audit.file={}", self.path("audit.log").display())
    }

    fn text(&self) -> String {
        std::fs::read_to_string(self.path("audit.log")).unwrap_or_default()
    }

    /// Waits for a line about this client.
    async fn line_of(&self, client: &Connection, protocol: &FrontEnd) -> anyhow::Result<Value> {
        let address = client.address()?.to_string();
        let found = async || {
            let text = self.text();
            let mut lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines
                .find(|line| line["address"] == address && line["protocol"] == protocol.name && line["operation"] != "")
        };
        Wait::new("a line of the audit log").eventually(found).await.with_context(|| self.text())
    }

    /// Sends these bytes on a new connection from this host, and returns their line.
    async fn send(&self, member: &Member, protocol: &FrontEnd, host: u8, bytes: Vec<u8>) -> anyhow::Result<Value> {
        // A later connection may get the same port.
        let earlier = self.text();
        let mut client = loop {
            let client = Connection::connect(member, protocol, host).await?;
            if !earlier.contains(&format!("\"{}\"", client.address()?)) {
                break client;
            }
        };
        client.output = bytes;
        client.push();
        self.line_of(&client, protocol).await
    }
}

#[tokio::test]
async fn a_write_has_a_line_with_its_key_and_without_its_value() {
    const VALUE_BYTES: usize = 40;
    let audit = AuditFile(tempfile::tempdir().unwrap());
    for_each_protocol(Members::Shared, &[&audit.setting(), "audit.level=writes"], async |member, protocol| {
        let mut client = connection(member, protocol).await?;
        let key = member.new_key();
        client.writes_and_reads(&key, VALUE_BYTES).await?;
        let line = audit.line_of(&client, protocol).await?;
        ensure!(line["kind"] == "write" && line["outcome"] == "ok" && line["revision"].is_u64(), "{line}");
        ensure!(line["subjects"].to_string().to_lowercase().contains(&key), "{line} lacks the key {key}");
        let text = audit.text();
        ensure!((0..26).all(|request| !text.contains(&sample_value(request, VALUE_BYTES))), "a value is in\n{text}");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn logins_have_lines_and_guesses_are_slowed_and_passwords_rotate() {
    let mut failures = Vec::new();
    for &protocol in FRONT_ENDS {
        let Some(login) = (protocol.sample_client)().login() else {
            let has_passwords =
                protocol.access.setup.iter().any(|setup| matches!(setup, Setup::Password(_) | Setup::Users(..)));
            assert!(!has_passwords, "{} has passwords, but no sample of a login", protocol.name);
            continue;
        };
        failures
            .extend(check_logins(protocol, &login).await.err().map(|error| format!("{}: {error:#}", protocol.name)));
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

async fn check_logins(protocol: &FrontEnd, login: &SampleLogin) -> anyhow::Result<()> {
    let audit = AuditFile(tempfile::tempdir()?);
    let file = audit.path("passwords");
    let (key, line_start) = login.file.unwrap_or_default();
    let store = |passwords: &[&str]| {
        std::fs::write(
            audit.path("next"),
            passwords.iter().map(|password| format!("{line_start}{password}\n")).collect::<String>(),
        )?;
        std::fs::rename(audit.path("next"), &file)
    };
    store(&[OLD])?;
    let own = [audit.setting(), "limits.login_attempts=2".to_owned()]
        .into_iter()
        .chain(login.file.map(|_| format!("{key}={}", file.display())));
    let own: Vec<String> = own.collect();
    let member =
        Member::launch(&own.iter().map(String::as_str).chain(login.settings.iter().copied()).collect::<Vec<_>>())?;
    for request in (login.setup)(OLD) {
        let line = audit.send(&member, protocol, 0, request).await?;
        ensure!(line["kind"] == "admin" && line["outcome"] == "ok", "{line}");
    }
    let log_in = async |host: u8, password: &str| audit.send(&member, protocol, host, (login.request)(password)).await;
    check_table_of_access(&member, protocol).await?;
    // Nacos's first login creates its user.
    log_in(0, OLD).await?;
    let works = async |host: u8, password: &str| {
        let line = log_in(host, password).await?;
        ensure!(line["operation"] == "login" && line["user"] != "", "{line}");
        Ok(line["outcome"] == "ok")
    };

    wait_until("a guess that is slowed", async || Ok(log_in(1, NEW).await?["slowed"] == true)).await?;
    ensure!(works(1, OLD).await?, "a good client at the address of the guesses is locked out");
    let other = log_in(2, NEW).await?;
    ensure!(other["outcome"] == "denied" && other["slowed"].is_null(), "the first guess of another address: {other}");

    if login.is_reloaded {
        store(&[OLD, NEW])?;
        wait_until("the new password works", async || works(3, NEW).await).await?;
        ensure!(works(3, OLD).await?, "the old password does not work beside the new one");
        store(&[NEW])?;
        wait_until("the old password has ended", async || Ok(!works(3, OLD).await?)).await?;
        std::fs::remove_file(&file)?;
        let is_reported = async || Ok(json(&member, "/view").await?["problems"].to_string().contains(key));
        wait_until("the missing file is a problem", is_reported).await?;
        ensure!(works(3, NEW).await?, "a missing file locks out the clients");
    }
    ensure!(!audit.text().contains(SECRET), "a password is in\n{}", audit.text());
    Ok(())
}

/// The table "Who gets in?" calls a port guarded exactly if it refuses the write of an anonymous client.
async fn check_table_of_access(member: &Member, protocol: &FrontEnd) -> anyhow::Result<()> {
    let view = json(member, "/view").await?;
    let mut ports = view["ports"].as_array().into_iter().flatten();
    let port = ports.find(|port| port["port"] == protocol.name).context("the table lacks the port")?;
    // A sample client takes most refusals for unexpected replies.
    let can_write = match Connection::open(member, protocol, 4).await {
        Ok(Some(mut client)) => matches!(client.write(&member.new_key(), 1).await, Ok(Some(SampleAnswer::Done))),
        _ => false,
    };
    ensure!(port["is_guarded"] == !can_write, "an anonymous client can write: {can_write}. The table says {port}");
    Ok(())
}

#[tokio::test]
async fn the_table_of_access_calls_no_port_without_a_login_guarded() {
    for_each_protocol(Members::Shared, &[], async |member, protocol| check_table_of_access(member, protocol).await)
        .await;
}
