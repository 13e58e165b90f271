//! Latency of small requests: one client that gets and puts at a steady pace, whatever else goes on.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use etcd_client::{Client, GetOptions};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

/// The key that a steady client reads.
pub const READ_KEY: &str = "steady/read";

/// The key that it writes; the value is the time since the client's epoch, in microseconds.
const WRITTEN_KEY: &str = "steady/written";

/// Times, in their order.
#[derive(Clone, Debug, Default)]
pub struct Latencies(Vec<Duration>);

impl FromIterator<Duration> for Latencies {
    fn from_iter<I: IntoIterator<Item = Duration>>(times: I) -> Latencies {
        let mut times: Vec<Duration> = times.into_iter().collect();
        times.sort_unstable();
        Latencies(times)
    }
}

impl Latencies {
    /// How many.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The time that so many of a thousand do not pass.
    #[must_use]
    pub fn at(&self, per_mille: usize) -> Duration {
        self.0.get(self.0.len().saturating_sub(1) * per_mille / 1000).copied().unwrap_or_default()
    }

    /// The longest.
    #[must_use]
    pub fn longest(&self) -> Duration {
        self.at(1000)
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
        let [median, p99, most] = [500, 990, 1000].map(|per_mille| milliseconds(self.at(per_mille)));
        write!(formatter, "{:>6}  p50 {median:>7.2} ms  p99 {p99:>7.2} ms  max {most:>8.2} ms", self.count())
    }
}

/// A client at work.
pub struct SteadyClient {
    stop: watch::Sender<bool>,
    gets: JoinHandle<anyhow::Result<Vec<Duration>>>,
    puts: JoinHandle<anyhow::Result<Vec<Duration>>>,
}

/// How long its requests took.
#[derive(Clone, Debug, Default)]
pub struct SteadyLatencies {
    /// Linearizable gets of one key.
    pub gets: Latencies,
    /// Puts of one key.
    pub puts: Latencies,
}

impl SteadyClient {
    /// Begins: one get and one put in each `pace`, each kind one after the other, so that a request that takes long delays the
    /// next of its kind. What a failover refuses is tried again, and counts as one request that took as long.
    #[must_use]
    pub fn start(client: &Client, pace: Duration, epoch: Instant) -> SteadyClient {
        let stop = watch::Sender::new(false);
        let reader = client.clone();
        let writer = client.clone();
        let get = move || {
            let mut client = reader.kv_client();
            async move { client.get(READ_KEY, Some(GetOptions::new())).await.map(|_| ()) }
        };
        let put = move || {
            let mut client = writer.kv_client();
            let value = epoch.elapsed().as_micros().to_string();
            async move { client.put(WRITTEN_KEY, value, None).await.map(|_| ()) }
        };
        let gets = tokio::spawn(go_on(get, pace, stop.subscribe()));
        let puts = tokio::spawn(go_on(put, pace, stop.subscribe()));
        SteadyClient { stop, gets, puts }
    }

    /// Ends.
    ///
    /// # Errors
    /// Fails if a request was never answered.
    pub async fn stop(self) -> anyhow::Result<SteadyLatencies> {
        self.stop.send_replace(true);
        Ok(SteadyLatencies {
            gets: self.gets.await??.into_iter().collect(),
            puts: self.puts.await??.into_iter().collect(),
        })
    }
}

/// A pause before something is tried again.
const PAUSE: Duration = Duration::from_millis(5);

async fn go_on<F>(
    mut request: impl FnMut() -> F,
    pace: Duration,
    stop: watch::Receiver<bool>,
) -> anyhow::Result<Vec<Duration>>
where
    F: Future<Output = Result<(), etcd_client::Error>>,
{
    let mut pace = interval(pace);
    pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut took = Vec::new();
    while !*stop.borrow() {
        pace.tick().await;
        let begin = Instant::now();
        while let Err(error) = request().await {
            let answered = Err::<(), _>(error).context("a steady client was not answered in time");
            if begin.elapsed() > crate::WAIT_TIMEOUT {
                answered?;
            }
            tokio::time::sleep(PAUSE).await;
        }
        took.push(begin.elapsed());
    }
    Ok(took)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_a_thousand_are_read_from_the_order() {
        let took: Latencies = (1..=1000).rev().map(Duration::from_millis).collect();
        assert_eq!(took.count(), 1000);
        assert_eq!([500, 990, 1000].map(|part| took.at(part).as_millis()), [500, 990, 1000]);
        assert_eq!(Latencies::default().longest(), Duration::ZERO);
    }
}
