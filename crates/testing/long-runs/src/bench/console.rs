//! `cargo xtask bench console`: the time of the console's pages with many keys and partitions, the waits of a client meanwhile, and the
//! time until Chromium shows a new leader.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::browser::pages::{KEYS, wait_for_leader};
use conclave_e2e::browser::{Browser, sample};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill_named};
use conclave_e2e::statistics::median;
use serde_json::json;
use tokio::runtime::Runtime;
use ureq::Agent;

use crate::command_line::{numbers, say};

const PAGE_TIME_MAX: Duration = Duration::from_millis(200);
const FAILOVER_TIME_MAX: Duration = Duration::from_secs(2);
/// Puts of a transaction.
const PUTS: usize = 100;
/// Partitions of a topic.
const PARTITIONS: u64 = 5000;
/// The time for which each page is loaded again and again.
const ROUND: Duration = Duration::from_secs(1);

/// Half of the keys lie in one folder, the others in folders of 100 keys.
fn key(number: usize) -> String {
    if number.is_multiple_of(2) {
        format!("/flat/{number:09}")
    } else {
        format!("/folders/{:06}/{number:09}", number / 200)
    }
}

fn pages() -> Vec<(&'static str, String)> {
    let (item, kafka) = (format!("{KEYS}&name={}", key(0)), "protocol=kafka&collection");
    let plain =
        ["overview", "why", "data", "clients", "slow", "members", "backups"].map(|page| (page, page.to_owned()));
    let data = [
        ("keys: top", format!("data?{KEYS}")),
        ("keys: a flat folder", format!("data?{KEYS}&folder=/flat/")),
        ("keys: a folder of folders", format!("data?{KEYS}&folder=/folders/")),
        ("keys: prefix", format!("data?{KEYS}&folder=/flat/&mode=prefix&find=0000")),
        ("keys: with deleted ones", format!("data?{KEYS}&folder=/folders/&deleted=1")),
        ("keys: search in names, no match", format!("data?{KEYS}&mode=names&find=nowhere")),
        ("keys: search in values, no match", format!("data?{KEYS}&mode=values&find=nowhere")),
        ("key", format!("item?{item}")),
        ("key: history", format!("history?{item}")),
        ("key: editor", format!("edit?{item}")),
        ("count before deleting a folder", format!("delete-folder?{KEYS}&folder=/folders/000000/")),
        ("topics", format!("data?{kafka}=topics")),
        ("topic", format!("item?{kafka}=topics&name=topic0")),
        ("partitions", format!("data?{kafka}=partitions")),
        ("partitions: search, no match", format!("data?{kafka}=partitions&find=nowhere")),
        ("offline partitions", format!("data?{kafka}=offline_partitions")),
        ("under-replicated partitions", format!("data?{kafka}=under_replicated_partitions")),
        ("partition: why", format!("explain?{kafka}=partitions&name=topic0-0")),
        ("brokers", format!("data?{kafka}=brokers")),
        ("broker", format!("item?{kafka}=brokers&name=1")),
    ];
    plain.into_iter().chain(data).collect()
}

pub(crate) fn main() -> anyhow::Result<()> {
    let [keys, partitions, kills] = numbers([("--keys", 1_000_000), ("--partitions", 100_000), ("--kills", 3)])?;
    let (mut ensemble, runtime) = (Ensemble::start_as_shipped(3, &sample::SETTINGS)?, Runtime::new()?);
    let (viewed, begin) = (ensemble.member("m1").clone(), Instant::now());
    runtime.block_on(fill_named(&viewed.etcd, Fill { keys: usize::try_from(keys)?, value: 64 }, PUTS, key))?;
    ensemble.make_leader("m2")?;
    let sizes = (0..partitions.div_ceil(PARTITIONS)).map(|topic| PARTITIONS.min(partitions - topic * PARTITIONS));
    let topics = sizes.enumerate().map(|(topic, size)| anyhow::Ok((format!("topic{topic}"), i32::try_from(size)?)));
    let _brokers = sample::write_kafka(&ensemble, ensemble.member("m2"), topics.collect::<Result<Vec<_>, _>>()?)?;
    sample::catch_up(&viewed, ensemble.member("m2"))?;
    say(&format!("{keys} keys and {partitions} partitions on three members, loaded in {:.0?}\n", begin.elapsed()))?;

    let mut browser = Browser::start()?;
    browser.log_in(&viewed, None)?;
    let slow = measure_pages(&browser, &runtime, &viewed.etcd)?;
    let mut failover = Duration::ZERO;
    for _ in 0..kills {
        failover = failover.max(measure_failover(&browser, &mut ensemble)?);
    }
    ensure!(slow.is_empty(), "pages that took {PAGE_TIME_MAX:?} or more: {}", slow.join("; "));
    ensure!(
        failover < FAILOVER_TIME_MAX,
        "the new leader showed after {failover:.2?}, the limit is {FAILOVER_TIME_MAX:?}"
    );
    Ok(())
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Prints a row for each page, and returns the slow ones. Chromium only lends its session: its drawing would take the client's core.
fn measure_pages(browser: &Browser, runtime: &Runtime, etcd: &str) -> anyhow::Result<Vec<&'static str>> {
    let cookies = browser.devtools("Network.getCookies", &json!({}))?;
    browser.go_to("about:blank")?;
    let cookies = cookies["cookies"].as_array().context("the browser has no cookies")?.iter();
    let cookies =
        cookies.filter_map(|cookie| Some(format!("{}={}", cookie["name"].as_str()?, cookie["value"].as_str()?)));
    let cookies = cookies.collect::<Vec<_>>().join("; ");
    let agent: Agent = Agent::config_builder().timeout_global(Some(WAIT_TIMEOUT)).proxy(None).build().into();

    say("| page | size | median | slowest | longest put | longest get |\n|---|---|---|---|---|---|")?;
    let ((), [put, get]) = beside_a_client(runtime, etcd, || {
        std::thread::sleep(5 * ROUND);
        Ok(())
    })?;
    say(&format!("| none | – | – | – | {put:.1} ms | {get:.1} ms |"))?;
    let mut slow = Vec::new();
    for (title, path) in pages() {
        let (url, mut bytes) = (format!("{}{path}", browser.base()), 0);
        let (times, [put, get]) = beside_a_client(runtime, etcd, || {
            let (mut times, end) = (Vec::new(), Instant::now() + ROUND);
            while times.len() < 3 || Instant::now() < end {
                let begin = Instant::now();
                let mut response = agent.get(&url).header("Cookie", &cookies).call().with_context(|| url.clone())?;
                bytes = response.body_mut().read_to_vec()?.len();
                times.push(milliseconds(begin.elapsed()));
            }
            Ok(times)
        })?;
        let (slowest, middle, size) = (times.iter().copied().fold(0.0, f64::max), median(times), bytes.div_ceil(1000));
        say(&format!("| {title} | {size} KB | {middle:.1} ms | {slowest:.1} ms | {put:.1} ms | {get:.1} ms |"))?;
        slow.extend((slowest >= milliseconds(PAGE_TIME_MAX)).then_some(title));
    }
    say("")?;
    Ok(slow)
}

/// Does `work` while a client of the same member puts and gets a key. Also returns the longest put and get, in milliseconds.
fn beside_a_client<T>(
    runtime: &Runtime,
    address: &str,
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<(T, [f64; 2])> {
    let (mut client, is_done) =
        (runtime.block_on(etcd_client::Client::connect([address], None))?, AtomicBool::new(false));
    let requests = async {
        let (mut put, mut get) = (Duration::ZERO, Duration::ZERO);
        while !is_done.load(Ordering::Relaxed) {
            let begin = Instant::now();
            client.put("steady", "value", None).await?;
            let between = Instant::now();
            client.get("steady", None).await?;
            (put, get) = (put.max(between - begin), get.max(between.elapsed()));
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        anyhow::Ok([put, get].map(milliseconds))
    };
    std::thread::scope(|scope| {
        let waits = scope.spawn(|| runtime.block_on(requests));
        let outcome = work();
        is_done.store(true, Ordering::Relaxed);
        Ok((outcome?, waits.join().ok().context("the client panicked")??))
    })
}

/// The time from the kill of the leader until the open Overview has the new one and the cause.
fn measure_failover(browser: &Browser, ensemble: &mut Ensemble) -> anyhow::Result<Duration> {
    ensemble.make_leader("m2")?;
    browser.open("overview")?;
    wait_for_leader(browser, &["m2"])?;
    let begin = Instant::now();
    // The end of a large process takes time, and the browser must not wait for it.
    conclave_e2e::process::send(ensemble.member("m2").pid, rustix::process::Signal::KILL)?;
    let sentence = wait_for_leader(browser, &["m1", "m3"])?;
    let took = begin.elapsed();
    say(&format!("{:.0} ms after the kill of the leader: {sentence}", milliseconds(took)))?;
    ensemble.forget("m2")?;
    ensemble.restart("m2")?;
    Ok(took)
}
