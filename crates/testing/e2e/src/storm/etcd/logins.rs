//! Thousands of clients that log in at the same moment, as after a failover: how long others wait meanwhile, for gets, puts and
//! keep-alives, beside how long they wait in a failover without the crowd, and in peace.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use etcd_client::{Client, ConnectOptions};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tonic::Code;
use tonic::transport::Channel;

use crate::WAIT_TIMEOUT;
use crate::admin;
use crate::ensemble::Ensemble;
use crate::etcd::wire::etcdserverpb::AuthenticateRequest;
use crate::etcd::wire::etcdserverpb::auth_client::AuthClient;
use crate::measure::{Latencies, SteadyClient, SteadyLatencies};

/// How many clients, and how many users they are.
#[derive(Clone, Copy, Debug)]
pub struct ClientGroup {
    /// Clients that log in at once.
    pub logins: usize,
    /// Users, each with a password of its own.
    pub users: usize,
}

/// How often the others ask.
const PACE: Duration = Duration::from_millis(5);

/// How long they are looked at without a crowd.
const LOOK: Duration = Duration::from_secs(8);

/// Seconds that the lease lives without its client.
const TTL: i64 = 10;

/// A pause before a client that was told to wait tries again.
const PAUSE: Duration = Duration::from_millis(100);

/// Users whose passwords are hashed at a time.
const ADDED_AT_A_TIME: usize = 16;

/// The password of every user, behind his name.
const PASSWORD: &str = "'s password";

/// How long others waited.
struct Waits {
    steadiness: SteadyLatencies,
    renewals: Latencies,
}

impl fmt::Display for Waits {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SteadyLatencies { gets, puts } = &self.steadiness;
        write!(formatter, "  gets        {gets}\n  puts        {puts}\n  keep-alives {}", self.renewals)
    }
}

/// Lets the crowd come and tells how long others waited.
///
/// # Errors
/// Fails if somebody cannot log in, or somebody else is not answered.
pub async fn run(crowd: ClientGroup, mut say: impl FnMut(&str) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_as_shipped(3, &[])?;
    let leader = ensemble.leader_known_by("m1")?;
    let others = ensemble.members().iter().filter(|member| member.name != leader);
    let others: Vec<String> = others.map(|member| member.etcd.clone()).collect();
    let begin = Instant::now();
    accounts(&others[0], crowd.users).await?;
    let ClientGroup { logins, users } = crowd;
    say(&format!("{users} users, in {:.1} s", begin.elapsed().as_secs_f64()))?;

    let options = ConnectOptions::new().with_user("root", password("root"));
    let client = Client::connect([&others[0]], Some(options)).await?;
    say(&format!("in peace:\n{}", waits(&client, tokio::time::sleep(LOOK)).await?.0))?;
    let failover = async {
        ensemble.kill(&leader)?;
        tokio::time::sleep(LOOK).await;
        anyhow::Ok(())
    };
    let (alone, killed) = waits(&client, failover).await?;
    killed?;
    say(&format!("{leader} killed:\n{alone}"))?;
    ensemble.restart(&leader)?;
    ensemble.wait_for_role(&leader, "voter")?;
    ensemble.member_command(&["lead", &leader])?;

    let before = checked(&others)?;
    let storm = async {
        ensemble.kill(&leader)?;
        log_in(crowd, &others).await
    };
    let (beside, outcome) = waits(&client, storm).await?;
    let Outcome { took, refused } = outcome?;
    let checks = checked(&others)? - before;
    say(&format!("{leader} killed, and {logins} clients of {users} users log in at once:\n{beside}"))?;
    say(&format!(
        "all are in: {took}; {refused} times one was told to wait (too many requests); passwords checked the slow way: {checks}"
    ))?;
    ensemble.restart(&leader)?;
    ensemble.stop()
}

/// How long others waited while this went on, and what came of it.
async fn waits<T>(client: &Client, work: impl Future<Output = T>) -> anyhow::Result<(Waits, T)> {
    let steady = SteadyClient::start(client, PACE, Instant::now());
    let keeper = Keeper::start(client).await?;
    let done = work.await;
    Ok((Waits { steadiness: steady.stop().await?, renewals: keeper.stop().await? }, done))
}

fn password(user: &str) -> String {
    format!("{user}{PASSWORD}")
}

fn name(user: usize) -> String {
    format!("user{user}")
}

/// Adds root and the users, and turns authentication on.
async fn accounts(address: &str, users: usize) -> anyhow::Result<()> {
    let mut client = Client::connect([address], None).await?;
    let mut adding = JoinSet::new();
    for name in (0..users).map(name).chain(["root".to_owned()]) {
        if adding.len() >= ADDED_AT_A_TIME {
            adding.join_next().await.context("somebody is being added")???;
        }
        let mut client = client.clone();
        adding.spawn(async move { client.user_add(name.clone(), password(&name), None).await.map(|_| ()) });
    }
    while let Some(added) = adding.join_next().await {
        added??;
    }
    client.role_add("root").await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    Ok(())
}

/// How often the members at these etcd addresses have hashed or checked a password the slow way.
///
/// # Errors
/// A member does not answer.
pub fn checked(members: &[String]) -> anyhow::Result<u64> {
    let mut sum = 0;
    for member in members {
        let (_, page) = admin::get(member, "/metrics")?;
        let line = page.lines().find_map(|line| line.strip_prefix("conclave_etcd_passwords_worked_on_total "));
        sum += line.context("no count of passwords")?.trim().parse::<u64>()?;
    }
    Ok(sum)
}

/// What became of the crowd.
struct Outcome {
    /// How long each took from its first attempt until it was in.
    took: Latencies,
    /// Attempts that were refused because too many waited.
    refused: usize,
}

async fn log_in(crowd: ClientGroup, members: &[String]) -> anyhow::Result<Outcome> {
    let refused = std::sync::Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for client in 0..crowd.logins {
        let member = members[client % members.len()].clone();
        let name = name(client % crowd.users);
        let refused = refused.clone();
        clients.spawn(async move {
            let begin = Instant::now();
            loop {
                let answered = attempt(&member, &name).await;
                let Err(error) = answered else { return Ok(begin.elapsed()) };
                ensure!(begin.elapsed() < 2 * WAIT_TIMEOUT, "no log-in in time: {error}");
                let limit = error.downcast_ref::<tonic::Status>().map(tonic::Status::code);
                refused.fetch_add(usize::from(limit == Some(Code::ResourceExhausted)), Ordering::Relaxed);
                tokio::time::sleep(PAUSE).await;
            }
        });
    }
    let mut took = Vec::with_capacity(crowd.logins);
    while let Some(done) = clients.join_next().await {
        took.push(done??);
    }
    Ok(Outcome { took: took.into_iter().collect(), refused: refused.load(Ordering::Relaxed) })
}

/// Each client has a connection of its own.
async fn attempt(member: &str, name: &str) -> anyhow::Result<()> {
    let endpoint = Channel::from_shared(format!("http://{member}"))?.connect_timeout(WAIT_TIMEOUT);
    let request = AuthenticateRequest { name: name.to_owned(), password: password(name) };
    AuthClient::new(endpoint.connect().await?).authenticate(request).await?;
    Ok(())
}

/// A client that keeps one lease alive at a steady pace.
struct Keeper {
    stop: watch::Sender<bool>,
    renewals: JoinHandle<anyhow::Result<Vec<Duration>>>,
}

impl Keeper {
    async fn start(client: &Client) -> anyhow::Result<Keeper> {
        let stop = watch::Sender::new(false);
        let id = client.lease_client().grant(TTL, None).await?.id();
        let renewals = tokio::spawn(keep(client.clone(), id, stop.subscribe()));
        Ok(Keeper { stop, renewals })
    }

    async fn stop(self) -> anyhow::Result<Latencies> {
        self.stop.send_replace(true);
        Ok(self.renewals.await??.into_iter().collect())
    }
}

/// Keeps a lease alive until it is told to stop; a stream that ends is opened anew, and the renewal sent again.
async fn keep(client: Client, id: i64, stop: watch::Receiver<bool>) -> anyhow::Result<Vec<Duration>> {
    let mut took = Vec::new();
    let mut begin = Instant::now();
    while !*stop.borrow() {
        ensure!(begin.elapsed() < WAIT_TIMEOUT, "a lease was not kept alive in time");
        let Ok((mut keeper, mut answers)) = client.lease_client().keep_alive(id).await else {
            tokio::time::sleep(PACE).await;
            continue;
        };
        // The library asks once by itself when it opens the stream, and takes that answer.
        while !*stop.borrow() {
            if keeper.keep_alive().await.is_err() {
                break;
            }
            let Ok(Some(answer)) = answers.message().await else { break };
            ensure!(answer.ttl() > 0, "the lease ended while its client lived");
            took.push(begin.elapsed());
            tokio::time::sleep(PACE).await;
            begin = Instant::now();
        }
    }
    Ok(took)
}
