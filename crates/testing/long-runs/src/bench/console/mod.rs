//! `cargo xtask bench console`: the time of the console's pages with many keys, partitions and configurations, the waits of a client
//! meanwhile, and the time until Chromium shows a new leader.

mod configurations;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::browser::pages::{KEYS, wait_for_leader};
use conclave_e2e::browser::{Browser, sample};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill_named};
use conclave_e2e::nacos::http::FORM;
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

/// A page, or the answer to a form.
struct Page {
    title: &'static str,
    path: String,
    /// The encoded fields, without the session's token.
    form: Option<String>,
}

impl Page {
    fn link((title, path): (&'static str, String)) -> Page {
        Page { title, path, form: None }
    }
}

/// Half of the keys lie in one folder, the others in folders of 100 keys.
fn key(number: usize) -> String {
    if number.is_multiple_of(2) {
        format!("/flat/{number:09}")
    } else {
        format!("/folders/{:06}/{number:09}", number / 200)
    }
}

fn pages() -> Vec<Page> {
    let item = format!("{KEYS}&name={}", key(0));
    let kafka = "protocol=kafka&collection";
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
    plain.into_iter().chain(data).map(Page::link).collect()
}

pub(crate) fn main() -> anyhow::Result<()> {
    let known = [("--keys", 1_000_000), ("--partitions", 100_000), ("--kills", 3), ("--configurations", 100_000)];
    let [keys, partitions, kills, configurations] = numbers(known)?;
    let (mut slow, failover) = if keys > 0 { with_keys(keys, partitions, kills)? } else { Default::default() };
    if configurations > 0 {
        slow.extend(with_configurations(configurations)?);
    }
    ensure!(slow.is_empty(), "pages that took {PAGE_TIME_MAX:?} or more: {}", slow.join("; "));
    ensure!(
        failover < FAILOVER_TIME_MAX,
        "the new leader showed after {failover:.2?}, the limit is {FAILOVER_TIME_MAX:?}"
    );
    Ok(())
}

/// Returns the slow pages.
fn with_configurations(count: u64) -> anyhow::Result<Vec<&'static str>> {
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let begin = Instant::now();
    let viewed = ensemble.member("m1");
    configurations::write(&viewed.nacos, count)?;
    say(&format!("{count} configurations in one namespace on three members, loaded in {:.0?}\n", begin.elapsed()))?;
    let mut browser = Browser::start()?;
    browser.log_in(viewed, None)?;
    measure_pages(&browser, &Runtime::new()?, &viewed.etcd, configurations::pages(&viewed.nacos)?)
}

/// Returns the slow pages, and the longest time until a new leader shows.
fn with_keys(keys: u64, partitions: u64, kills: u64) -> anyhow::Result<(Vec<&'static str>, Duration)> {
    let mut ensemble = Ensemble::start_as_shipped(3, &sample::SETTINGS)?;
    let runtime = Runtime::new()?;
    let viewed = ensemble.member("m1").clone();
    let begin = Instant::now();
    runtime.block_on(fill_named(&viewed.etcd, Fill { keys: usize::try_from(keys)?, value: 64 }, PUTS, key))?;
    ensemble.make_leader("m2")?;
    let sizes = (0..partitions.div_ceil(PARTITIONS)).map(|topic| PARTITIONS.min(partitions - topic * PARTITIONS));
    let topics = sizes.enumerate().map(|(topic, size)| anyhow::Ok((format!("topic{topic}"), i32::try_from(size)?)));
    let _brokers = sample::write_kafka(&ensemble, ensemble.member("m2"), topics.collect::<Result<Vec<_>, _>>()?)?;
    sample::catch_up(&viewed, ensemble.member("m2"))?;
    say(&format!("{keys} keys and {partitions} partitions on three members, loaded in {:.0?}\n", begin.elapsed()))?;

    let mut browser = Browser::start()?;
    browser.log_in(&viewed, None)?;
    let slow = measure_pages(&browser, &runtime, &viewed.etcd, pages())?;
    let mut failover = Duration::ZERO;
    for _ in 0..kills {
        failover = failover.max(measure_failover(&browser, &mut ensemble)?);
    }
    Ok((slow, failover))
}

fn agent() -> Agent {
    Agent::config_builder().timeout_global(Some(WAIT_TIMEOUT)).proxy(None).build().into()
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Prints a row for each page, and returns the slow ones. Chromium only lends its session: its drawing would take the client's core.
fn measure_pages(
    browser: &Browser,
    runtime: &Runtime,
    etcd: &str,
    pages: Vec<Page>,
) -> anyhow::Result<Vec<&'static str>> {
    let token = browser.run("return encodeURIComponent(document.querySelector('[name=token]').value)", &[])?;
    let token = token.as_str().context("the page has no form")?;
    let cookies = browser.devtools("Network.getCookies", &json!({}))?;
    browser.go_to("about:blank")?;
    let cookies = cookies["cookies"].as_array().context("the browser has no cookies")?.iter();
    let cookies =
        cookies.filter_map(|cookie| Some(format!("{}={}", cookie["name"].as_str()?, cookie["value"].as_str()?)));
    let cookies = cookies.collect::<Vec<_>>().join("; ");
    let agent = agent();

    say("| page | size | median | slowest | longest put | longest get |\n|---|---|---|---|---|---|")?;
    let ((), [put, get]) = beside_a_client(runtime, etcd, || {
        std::thread::sleep(5 * ROUND);
        Ok(())
    })?;
    say(&format!("| none | – | – | – | {put:.1} ms | {get:.1} ms |"))?;
    let mut slow = Vec::new();
    for Page { title, path, form } in pages {
        let form = form.map(|fields| format!("token={token}&{fields}"));
        let url = format!("{}{path}", browser.base());
        let mut bytes = 0;
        let (times, [put, get]) = beside_a_client(runtime, etcd, || {
            let mut times = Vec::new();
            let end = Instant::now() + ROUND;
            while times.len() < 3 || Instant::now() < end {
                let begin = Instant::now();
                let response = match &form {
                    None => agent.get(&url).header("Cookie", &cookies).call(),
                    Some(form) => {
                        let request = agent.post(&url).header("Cookie", &cookies).header(FORM.0, FORM.1);
                        request.header("Sec-Fetch-Site", "same-origin").send(form)
                    }
                };
                let page = response.with_context(|| url.clone())?.body_mut().read_to_string()?;
                times.push(milliseconds(begin.elapsed()));
                ensure!(!page.contains("id=\"refusal\""), "{url} is refused: {page}");
                bytes = page.len();
            }
            Ok(times)
        })?;
        let slowest = times.iter().copied().fold(0.0, f64::max);
        let middle = median(times);
        let size = bytes.div_ceil(1000);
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
    let mut client = runtime.block_on(etcd_client::Client::connect([address], None))?;
    let is_done = AtomicBool::new(false);
    let requests = async {
        let mut put = Duration::ZERO;
        let mut get = Duration::ZERO;
        while !is_done.load(Ordering::Relaxed) {
            let begin = Instant::now();
            client.put("steady", "value", None).await?;
            let between = Instant::now();
            client.get("steady", None).await?;
            put = put.max(between - begin);
            get = get.max(between.elapsed());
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
