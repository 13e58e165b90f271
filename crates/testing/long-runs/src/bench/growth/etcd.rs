//! The scenes of etcd: keys, leases, a crowd of watchers, and the queues of locks and elections.

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use conclave_e2e::browser::pages::KEYS;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_e2e::fill::{Fill, fill_named, fill_revisions};
use etcd_client::{GetOptions, LockOptions, PutOptions};
use h2::SendStream;
use prost::Message as _;

use super::trial::Growth::{OtherData, Work};
use super::trial::Trial;
use crate::compare::etcd::client::{Answers, Client, RANGE, WATCH, framed};
use crate::compare::etcd::endpoint::Endpoint;

const VALUE_BYTES: usize = 64;
/// The puts in one transaction of a fill.
const PUTS: usize = 100;
const LEASE_SECONDS: i64 = 3600;
/// The changes of other keys in the history, for each watched key.
const OTHERS_PER_KEY: usize = 20;
/// The number of folders into which the watched keys fall.
const FOLDERS: usize = 10;

fn job(number: usize) -> String {
    format!("/jobs/{number}/state")
}

/// The first key after those with this prefix, which ends with a slash.
fn end_of(prefix: &str) -> Vec<u8> {
    format!("{}0", prefix.trim_end_matches('/')).into_bytes()
}

fn connect(trial: &Trial) -> anyhow::Result<etcd_client::Client> {
    Ok(trial.runtime.block_on(etcd_client::Client::connect([&trial.member.etcd], None))?)
}

fn connect_lean(trial: &Trial) -> anyhow::Result<Client> {
    trial.runtime.block_on(Client::connect(&Endpoint::new(&trial.member.etcd, None)))
}

/// Returns the revision of the put.
fn put(trial: &Trial, client: &mut etcd_client::Client, key: &str) -> anyhow::Result<i64> {
    let response = trial.runtime.block_on(client.put(key, "value", None))?;
    Ok(response.header().context("the response has no header")?.revision())
}

pub(super) fn keys(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let run = &trial.runtime;
    trial.fill("fill", || {
        run.block_on(fill_named(&trial.member.etcd, Fill { keys: size, value: VALUE_BYTES }, PUTS, job))
    })?;
    let mut client = connect(trial)?;
    let filled = put(trial, &mut client, "/versions")?;
    for _ in 1..size / 10 {
        put(trial, &mut client, "/versions")?;
    }

    let mut get = |key: &str, options: GetOptions| anyhow::Ok(run.block_on(client.get(key, Some(options))).map(drop)?);
    let prefix = || GetOptions::new().with_prefix();
    trial.repeat("get", OtherData, |number| get(&job(number % size), GetOptions::new()));
    trial.repeat("page", OtherData, |_| get("/jobs/", prefix().with_limit(100)));
    trial.repeat("count", OtherData, |_| get("/jobs/", prefix().with_count_only()));
    trial.repeat("old-get", OtherData, |_| get("/versions", GetOptions::new().with_revision(filled)));
    let mut lean = connect_lean(trial)?;
    trial.repeat("range", Work, |_| {
        let all = pb::RangeRequest { key: "/jobs/".into(), range_end: end_of("/jobs/"), ..Default::default() };
        run.block_on(lean.call(RANGE, &all)).map(drop)
    });
    trial.repeat("put", OtherData, |number| put(trial, &mut client, &job(number % size)).map(drop));

    trial.command("data-get", OtherData, "data get etcd//versions", 1);
    trial.command("data-ls", Work, "data ls -r etcd//jobs/", size);
    trial.command("data-du", Work, "data du etcd//jobs/", size);
    trial.command("data-history", Work, "data history etcd//versions", size / 10);
    trial.command("status", OtherData, "status", 1);
    let folder = tempfile::tempdir()?;
    trial.repeat("snapshot-save", Work, |number| {
        trial.conclave(&format!("snapshot save {}/{number}", folder.path().display())).map(drop)
    });
    trial.pages(&[
        ("console-overview", "overview"),
        ("console-folder", &format!("data?{KEYS}&folder=/jobs/")),
        ("console-item", &format!("item?{KEYS}&name=/versions")),
        ("console-history", &format!("history?{KEYS}&name=/versions")),
    ])?;

    let before = put(trial, &mut client, "/versions")?;
    trial.remove_all("etcd//jobs/");
    if trial.wants(&["data-restore"]) {
        run.block_on(client.delete("/jobs/", Some(etcd_client::DeleteOptions::new().with_prefix())))?;
    }
    trial.once("data-restore", Work, || {
        trial.conclave(&format!("data restore --yes --at {before} etcd//jobs/")).map(drop)
    });
    Ok(())
}

pub(super) fn leases(trial: &Trial) -> anyhow::Result<()> {
    let run = &trial.runtime;
    let mut client = connect(trial)?;
    let leases = trial.fill("grant", || {
        let grant = |number| {
            let lease = run.block_on(client.lease_grant(LEASE_SECONDS, None))?.id();
            run.block_on(client.put(job(number), "value", Some(PutOptions::new().with_lease(lease))))?;
            anyhow::Ok(lease)
        };
        (0..trial.size).map(grant).collect::<anyhow::Result<Vec<i64>>>()
    })?;

    let (mut keeper, mut renewals) = run.block_on(client.lease_keep_alive(leases[0]))?;
    trial.repeat("keep-alive", OtherData, |_| {
        run.block_on(keeper.keep_alive())?;
        run.block_on(renewals.message())?.map(drop).context("the stream has ended")
    });
    trial.repeat("list", Work, |_| Ok(run.block_on(client.leases()).map(drop)?));
    trial.once("revoke", Work, || {
        leases.iter().try_for_each(|lease| Ok(run.block_on(client.lease_revoke(*lease)).map(drop)?))
    });
    Ok(())
}

/// A stream with one watch.
struct Watch {
    _requests: SendStream<Bytes>,
    answers: Answers,
}

impl Watch {
    async fn open(mut client: Client, prefix: String, start_revision: i64) -> anyhow::Result<Watch> {
        let range_end = end_of(&prefix);
        let create = pb::WatchCreateRequest { key: prefix.into(), range_end, start_revision, ..Default::default() };
        let (mut requests, answers) = client.open(WATCH).await?;
        requests
            .send_data(framed(&pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }), false)?;
        let mut watch = Watch { _requests: requests, answers: answers.await? };
        ensure!(watch.next().await?.created, "the watch is not created");
        Ok(watch)
    }

    async fn next(&mut self) -> anyhow::Result<pb::WatchResponse> {
        let response = pb::WatchResponse::decode(self.answers.next().await?.context("the watch ends")?)?;
        ensure!(!response.canceled, "the watch is cancelled: {response:?}");
        Ok(response)
    }

    async fn expect(mut self, events: usize) -> anyhow::Result<Watch> {
        let mut seen = 0;
        while seen < events {
            seen += self.next().await?.events.len();
        }
        ensure!(seen == events, "the watch gets {seen} events, not {events}");
        Ok(self)
    }
}

/// Watches of a large prefix, behind a long history of other keys.
pub(super) fn crowd(trial: &Trial) -> anyhow::Result<()> {
    let address = &trial.member.etcd;
    let run = &trial.runtime;
    let watched = |number: usize| format!("/watched/{}/{number}", number % FOLDERS);
    run.block_on(fill_named(address, Fill { keys: trial.size, value: VALUE_BYTES }, PUTS, watched))?;
    let mut writer = connect(trial)?;
    let start = put(trial, &mut writer, "/start")?;
    run.block_on(fill_revisions(address, Fill { keys: OTHERS_PER_KEY * trial.size, value: 8 }, 4))?;
    for folder in 0..FOLDERS {
        put(trial, &mut writer, &watched(folder))?;
    }

    let mut clients = Vec::new();
    for _ in 0..trial.clients {
        // A member closes a connection whose first request is late.
        let mut client = connect_lean(trial)?;
        run.block_on(client.call(RANGE, &pb::RangeRequest { key: "/start".into(), ..Default::default() }))?;
        clients.push(client);
    }
    let resume = |prefix: fn(usize) -> String, events: usize| {
        let watches =
            clients.iter().enumerate().map(|(number, client)| Watch::open(client.clone(), prefix(number), start));
        trial.all(watches.map(|watch| async move { watch.await?.expect(events).await })).map(drop)
    };
    trial.once("resume", OtherData, || resume(|_| "/watched/".to_owned(), FOLDERS));
    trial.once("resume-folders", OtherData, || resume(|number| format!("/watched/{}/", number % FOLDERS), 1));

    let mut watches = trial.all(clients.iter().map(|client| Watch::open(client.clone(), "/watched/".to_owned(), 0)))?;
    let mut deliver = |puts: usize| {
        (0..puts).try_for_each(|number| put(trial, &mut writer, &watched(number)).map(drop))?;
        watches = trial.all(watches.drain(..).map(|watch| watch.expect(puts)))?;
        anyhow::Ok(())
    };
    trial.repeat("put", OtherData, |_| deliver(1));
    trial.once("burst", Work, || deliver(trial.size.div_ceil(50)));
    Ok(())
}

/// A lock that many clients want, and an election that a crowd observes.
pub(super) fn queues(trial: &Trial) -> anyhow::Result<()> {
    let run = &trial.runtime;
    let mut writer = connect(trial)?;
    // A connection has a limited number of streams.
    let connections = (0..trial.size.max(trial.clients).div_ceil(50)).map(|_| connect(trial));
    let connections = connections.collect::<anyhow::Result<Vec<_>>>()?;
    trial.once("lock", Work, || {
        let take_turn = |mut client: etcd_client::Client| async move {
            let lease = client.lease_grant(LEASE_SECONDS, None).await?.id();
            let held = client.lock("lock", Some(LockOptions::new().with_lease(lease))).await?;
            anyhow::Ok(client.unlock(held.key()).await.map(drop)?)
        };
        trial.all(connections.iter().cycle().take(trial.size).cloned().map(take_turn)).map(drop)
    });

    put(trial, &mut writer, "election/leader")?;
    let observe = |mut client: etcd_client::Client| async move {
        let mut leaders = client.observe("election").await?;
        leaders.message().await?.context("the election has no leader")?;
        anyhow::Ok(leaders)
    };
    let mut observers = trial.all(connections.iter().cycle().take(trial.clients).cloned().map(observe))?;
    trial.fill("candidates", || {
        (0..trial.size).try_for_each(|number| put(trial, &mut writer, &format!("election/{number}")).map(drop))
    })?;
    trial.repeat("proclaim", OtherData, |_| {
        put(trial, &mut writer, "election/leader")?;
        observers
            .iter_mut()
            .try_for_each(|leaders| run.block_on(leaders.message())?.map(drop).context("the stream has ended"))
    });
    Ok(())
}
