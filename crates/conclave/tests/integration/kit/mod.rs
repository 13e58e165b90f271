//! The tests that every protocol gets by being in the program's list. In each, clients of one protocol misbehave, and clients of all
//! protocols are served meanwhile. It knows a protocol only by its sample requests (`frontend::definition::sample`).

mod activity;
mod audit;
mod browser;
mod connection;
mod failover;
mod giving_up;
mod member;
#[path = "../../../src/protocols.rs"]
#[allow(dead_code, reason = "the tests need only the list")]
mod protocols;
mod view;

use std::cell::Cell;

use anyhow::{Context as _, bail, ensure};
use frontend::FrontEnd;
use frontend::definition::sample::Sample;
use frontend::definition::sample::SampleAnswer::{Done, Missing, Refused};
use test_kit::Random;

use self::connection::Connection;
use self::member::{Member, wait_until};
use self::protocols::FRONT_ENDS;

/// `limits.client_memory_bytes` of the members.
const BUDGET_BYTES: usize = 32 << 20;

/// How much a process may grow beside the budget and its data: by its history, its log, and memory that the allocator has not returned yet.
const OTHER_BYTES: usize = 64 << 20;

/// Connections from one address.
const PER_HOST: usize = 50;

/// Whether the protocols of a test share a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Members {
    Shared,
    OneEach,
}

/// Whether a protocol has tables. Otherwise all its data lie in its shared protocol.
fn has_tables(protocol: &FrontEnd) -> bool {
    !protocol.default_protocol().tables().is_empty()
}

/// Whether the present case stores the values of this protocol in a shared protocol.
fn uses_shared(member: &Member, protocol: &FrontEnd) -> bool {
    protocol.shared.is_some_and(|shared| member.shared == Some(shared.name))
}

/// Runs a case for each protocol with tables, and for the shared protocol of each. Reports all that fail it.
async fn for_each_protocol(
    members: Members,
    settings: &[&str],
    case: impl AsyncFn(&Member, &'static FrontEnd) -> anyhow::Result<()>,
) {
    let mut kept = None;
    let mut failures = Vec::new();
    let shared = FRONT_ENDS.iter().filter_map(|&protocol| Some((protocol, Some(protocol.shared?.name))));
    let own = FRONT_ENDS.iter().filter(|protocol| has_tables(protocol)).map(|&protocol| (protocol, None));
    for (protocol, shared) in own.chain(shared) {
        // A case counts from the start of a member, so it meets each front end once there.
        let mut member = match kept.take().filter(|_| shared.is_none()) {
            Some(member) => member,
            None => Member::start(settings).await.expect("a member starts"),
        };
        member.shared = shared;
        match case(&member, protocol).await {
            Ok(()) => kept = (members == Members::Shared).then_some(member),
            Err(error) => failures.push(format!("{} ({}): {error:#}", protocol.name, shared.unwrap_or("own data"))),
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// Connections that have sent their opening. They come from other addresses than the clients that must be served.
async fn connections(member: &Member, protocol: &FrontEnd, count: usize) -> anyhow::Result<Vec<Connection>> {
    let mut all = Vec::new();
    for number in 0..count {
        let opened = Connection::open(member, protocol, u8::try_from(1 + number / PER_HOST)?).await?;
        all.push(opened.with_context(|| format!("connection {number} is refused"))?);
    }
    Ok(all)
}

async fn connection(member: &Member, protocol: &FrontEnd) -> anyhow::Result<Connection> {
    Ok(connections(member, protocol, 1).await?.remove(0))
}

/// This peak of the process is within the budget, above `base`. The peak also shows memory that a protocol does not charge.
async fn kept_budget(member: &Member, peak: usize, base: usize) -> anyhow::Result<()> {
    // A protocol that drops the older half of its own log has had twice its present data.
    let allowed = (BUDGET_BYTES + OTHER_BYTES + 2 * member.metric("conclave_state_bytes ").await?) >> 20;
    let grown = peak.saturating_sub(base) >> 20;
    ensure!(grown <= allowed, "the member has grown by {grown} MiB: the limit is {allowed} MiB");
    Ok(())
}

/// All protocols are served, and the process has kept its budget since its peak was `before`.
async fn serves_all_within_budget(member: &Member, before: usize) -> anyhow::Result<()> {
    member.serves_all().await?;
    kept_budget(member, member.peak_bytes()?, before).await
}

#[tokio::test]
async fn garbage_ends_only_its_connection() {
    for_each_protocol(Members::Shared, &[], async |member, protocol| {
        let mut bystander = connection(member, protocol).await?;
        for seed in 0..8 {
            let before_opening = Connection::connect(member, protocol, 1).await?;
            for mut client in [before_opening, connection(member, protocol).await?] {
                client.output.extend(Random::new(seed).bytes(1 << (2 * seed)));
                client.closed(true).await?;
            }
        }
        // Requests with one wrong byte get further into a decoder than noise does.
        for (place, wrong) in (0..128).step_by(3).zip(Random::new(8).bytes(128)) {
            let mut client = Connection::open(member, protocol, 2).await?.context("the connection is refused")?;
            client.queue(Sample::Write { key: "damaged", bytes: 16 });
            let length = client.output.len();
            client.output[place % length] ^= wrong | 1;
            client.closed(true).await?;
        }
        bystander.writes_and_reads(&member.new_key(), 100).await?;
        member.serves_all().await?;
        let panics = member.metric("conclave_protocol_panics_total{").await?;
        ensure!(panics == 0, "garbage caused {panics} panics");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn an_oversized_request_is_refused_before_its_body_is_sent() {
    for_each_protocol(Members::Shared, &[], async |member, protocol| {
        let before = member.peak_bytes()?;
        let mut clients = connections(member, protocol, 8).await?;
        for client in &mut clients {
            let answer = client.ask(Sample::Oversized).await?;
            ensure!(matches!(answer, None | Some(Refused)), "the answer is {answer:?}");
        }
        serves_all_within_budget(member, before).await
    })
    .await;
}

#[tokio::test]
async fn half_sent_requests_stay_within_the_budget() {
    for_each_protocol(Members::OneEach, &[], async |member, protocol| {
        let before = member.peak_bytes()?;
        let mut clients = connections(member, protocol, 200).await?;
        for client in &mut clients {
            // After an answer the client knows how much it may send.
            client.ask(Sample::Read { key: "half", bytes: 1 }).await?;
        }
        for client in &mut clients {
            client.queue(Sample::Write { key: "half", bytes: client.largest_value() });
            client.output.pop();
            client.push();
        }
        for _ in 0..3 {
            serves_all_within_budget(member, before).await?;
            for client in &mut clients {
                client.push();
            }
        }
        drop(clients);
        member.serves(protocol, usize::MAX).await.context("the memory of closed connections is not free")
    })
    .await;
}

#[tokio::test]
async fn silent_connections_and_half_sent_requests_time_out() {
    let timeouts = FRONT_ENDS.iter().flat_map(|protocol| (protocol.sample_client)().short_timeouts());
    let settings: Vec<&str> = timeouts.copied().chain(["limits.first_byte_timeout=1s"]).collect();
    for_each_protocol(Members::Shared, &settings, async |member, protocol| {
        let silent = Connection::connect(member, protocol, 1).await?;
        let samples = (protocol.sample_client)();
        if samples.short_timeouts().is_empty() {
            ensure!(samples.largest_value() <= 4 << 10, "large requests have no timeout");
        } else if let Some(mut client) = Connection::open(member, protocol, 1).await? {
            // On a busy machine a timeout can end the connection sooner, which is as good.
            client.queue(Sample::Write { key: "half", bytes: 100 });
            client.output.pop();
            let answer = client.answer().await.context("a half-sent request")?;
            ensure!(matches!(answer, None | Some(Refused)), "a half-sent request is answered with {answer:?}");
        }
        silent.closed(false).await.context("a silent connection")
    })
    .await;
}

#[tokio::test]
async fn answers_that_are_never_read_stay_within_the_budget() {
    for_each_protocol(Members::OneEach, &[], async |member, protocol| {
        let mut writer = connection(member, protocol).await?;
        let key = "unread";
        let bytes = writer.largest_value().min(256 << 10);
        writer.writes_and_reads(key, bytes).await?;
        let before = member.peak_bytes()?;
        let mut clients = connections(member, protocol, 4).await?;
        for client in &mut clients {
            (0..256).for_each(|_| client.queue(Sample::Read { key, bytes }));
            client.push();
        }
        clients[0].has_unread().await?;
        for _ in 0..3 {
            serves_all_within_budget(member, before).await?;
        }
        drop(clients);
        member.serves(protocol, usize::MAX).await.context("the memory of closed connections is not free")
    })
    .await;
}

/// The size of the values of a flood.
const FLOOD_BYTES: usize = 64 << 10;

/// Keeps many writes under way on one connection, and counts those that succeed. It ends only with an error.
async fn flood(member: &Member, protocol: &FrontEnd, written: &Cell<usize>) -> anyhow::Result<()> {
    loop {
        // A member may close a connection in place of a refusal.
        let mut client = connection(member, protocol).await?;
        let key = member.new_key();
        let write = Sample::Write { key: &key, bytes: client.largest_value().min(FLOOD_BYTES) };
        (0..512).for_each(|_| client.queue(write));
        while let Some(answer) = client.ask(write).await? {
            written.set(written.get() + usize::from(answer == Done));
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn a_flood_of_writes_stops_no_other_client() {
    for_each_protocol(Members::OneEach, &[], async |member, protocol| {
        let before = member.peak_bytes()?;
        let written = Cell::new(0);
        let prepared = async || member.metric("conclave_requests_prepared_total ").await;
        let prepared_before = prepared().await?;
        let one = || flood(member, protocol, &written);
        let others = async {
            for round in 1..=3 {
                wait_until("a write of the flood", async || Ok(written.get() >= 16 * round)).await?;
                member.serves_all().await?;
                let peak = member.peak_bytes()?;
                // While this test stalls, the member decides writes whose answers are not counted yet.
                let decided = (prepared().await? - prepared_before).max(written.get());
                // A lone member keeps its log in memory, and an entry may have a value twice.
                kept_budget(member, peak, before + 2 * decided * FLOOD_BYTES).await?;
            }
            Ok(())
        };
        tokio::select! {
            ended = async { tokio::try_join!(one(), one(), one(), one()) } => ended.map(|_| ()),
            served = others => served,
        }
    })
    .await;
}

#[tokio::test]
async fn a_full_quota_stops_only_the_protocol_that_filled_it() {
    const QUOTA_BYTES: usize = 2 << 20;
    let settings = [format!("quota.hard_bytes={QUOTA_BYTES}B"), format!("quota.soft_bytes={}B", QUOTA_BYTES / 2)];
    for_each_protocol(Members::OneEach, &[&settings[0], &settings[1]], async |member, protocol| {
        let mut client = connection(member, protocol).await?;
        client.writes_and_reads("first", 100).await?;
        // Smaller and smaller values, until not even the smallest one fits.
        let mut bytes = client.largest_value().min(64 << 10);
        let mut stored = 0;
        // Values may end with their connection.
        let mut earlier = Vec::new();
        while bytes > 0 {
            match client.write(&member.new_key(), bytes).await? {
                Some(Done) => stored += bytes,
                _ => {
                    earlier.push(std::mem::replace(&mut client, connection(member, protocol).await?));
                    bytes /= 8;
                }
            }
            ensure!(stored <= QUOTA_BYTES, "{stored} bytes are stored: the quota is {QUOTA_BYTES}");
        }
        ensure!(stored >= QUOTA_BYTES / 4, "writes are refused after {stored} bytes: the quota is {QUOTA_BYTES}");
        let is_counted = async || Ok(member.metric("conclave_requests_over_quota_total").await? > 0);
        wait_until("a refusal by the quota", is_counted).await?;
        let answer = client.ask(Sample::Read { key: "first", bytes: 100 }).await?;
        ensure!(answer == Some(Done), "a read is answered with {answer:?}");
        for &other in FRONT_ENDS.iter().filter(|other| other.name != protocol.name && !uses_shared(member, other)) {
            member.serves(other, QUOTA_BYTES / 64).await?;
        }
        Ok(())
    })
    .await;
}

/// Has the member panic once at this site of a protocol's code. Only debug builds can do that.
#[cfg(debug_assertions)]
async fn arm_panic(member: &Member, protocol: &FrontEnd, site: &str) -> anyhow::Result<()> {
    member.ask("POST /debug/panic", &format!("{}:{site}", protocol.name)).await.map(drop)
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn a_panic_fails_only_its_request_or_connection() {
    for_each_protocol(Members::Shared, &[], async |member, protocol| {
        // The decisions of a shared protocol count for its first front end.
        let decider = FRONT_ENDS.iter().copied().find(|other| uses_shared(member, other)).unwrap_or(protocol);
        let counted = async |name: &str, panics: usize| {
            let metric = format!("conclave_protocol_panics_total{{protocol=\"{name}\"}}");
            wait_until("the count of the panic", async || Ok(member.metric(&metric).await? == panics)).await
        };
        let mut client = connection(member, protocol).await?;
        let mut bystander = connection(member, protocol).await?;

        arm_panic(member, decider, "decision").await?;
        let key = &member.new_key();
        let written = client.write(key, 100).await?;
        counted(decider.name, 1).await?;
        // The write succeeds if the protocol's own work took the panic.
        match (written, bystander.ask(Sample::Read { key, bytes: 100 }).await?) {
            (Some(Done), Some(Done)) | (None | Some(Refused), Some(Missing)) => {}
            (written, read) => bail!("the write is answered with {written:?}, and its read with {read:?}"),
        }
        bystander.writes_and_reads(&member.new_key(), 100).await?;

        arm_panic(member, protocol, "connection").await?;
        ensure!(Connection::open(member, protocol, 1).await?.is_none(), "the connection outlives its panic");
        counted(protocol.name, 1 + usize::from(decider.name == protocol.name)).await?;
        bystander.writes_and_reads(&member.new_key(), 100).await?;
        member.serves_all().await
    })
    .await;
}

/// All clients write a new value of 10 KiB at once and read it, `rounds` times. Returns the leader's counted work for each write.
async fn write_together(
    member: &Member,
    protocol: &FrontEnd,
    clients: &mut [Connection],
    rounds: usize,
) -> anyhow::Result<usize> {
    let work = format!("conclave_protocol_work_total{{protocol=\"{}\"}}", member.shared.unwrap_or(protocol.name));
    let counts = async || member.metrics([&work, "conclave_requests_prepared_total "]).await;
    let [work_before, requests_before] = counts().await?;
    let bytes = clients[0].largest_value().min(10 << 10);
    for _ in 0..rounds {
        let keys: Vec<String> = clients.iter().map(|_| member.new_key()).collect();
        for writes in [true, false] {
            for (client, key) in clients.iter_mut().zip(&keys) {
                client.queue(if writes { Sample::Write { key, bytes } } else { Sample::Read { key, bytes } });
                client.push();
            }
            for client in &mut *clients {
                let answer = client.answer().await?;
                ensure!(answer == Some(Done), "a request is answered with {answer:?}");
            }
        }
    }
    let written = requests_before + rounds * clients.len();
    wait_until("the count of the writes", async || Ok(counts().await?[1] >= written)).await?;
    let [work, requests] = counts().await?;
    Ok((work - work_before) / (requests - requests_before))
}

#[tokio::test]
async fn ten_times_the_connections_and_keys_do_not_make_a_write_cost_more() {
    for_each_protocol(Members::OneEach, &[], async |member, protocol| {
        let mut clients = connections(member, protocol, 10).await?;
        let usual = write_together(member, protocol, &mut clients, 5).await?;
        clients.extend(connections(member, protocol, 90).await?);
        write_together(member, protocol, &mut clients, 4).await?;
        let large = write_together(member, protocol, &mut clients, 1).await?;
        ensure!(usual > 0 && large <= 2 * usual, "a write costs {usual} among 50 keys, and {large} among 500");
        member.serves_all().await
    })
    .await;
}
