//! Paces the puts of a watched key, and measures the delay from each put to its events.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::lines::Watches;

/// The most puts whose events have not arrived yet. They follow each other fast enough to be sent together.
const AHEAD: usize = 16;

/// The time from an event to the next lone put. The members become idle in it.
const PAUSE: Duration = Duration::from_millis(2);

/// The tasks that read the events of all watches.
pub(crate) struct Events {
    wanted: Watches,
    arrivals: Arrivals,
    delays: mpsc::UnboundedReceiver<Vec<Duration>>,
    listeners: JoinSet<anyhow::Result<()>>,
}

/// A task reports its events here.
#[derive(Clone)]
pub(crate) struct Arrivals {
    /// Each value begins with the time of its put, in nanoseconds since this one.
    begun: Instant,
    delays: mpsc::UnboundedSender<Vec<Duration>>,
}

impl Arrivals {
    /// Reports that events with these values have just arrived.
    pub(crate) fn report<'a>(&self, values: impl Iterator<Item = &'a [u8]>) -> anyhow::Result<()> {
        let now = self.begun.elapsed();
        let put_times = values.filter_map(<[u8]>::first_chunk::<8>);
        let delays = put_times.map(|time| now.saturating_sub(Duration::from_nanos(u64::from_le_bytes(*time))));
        Ok(self.delays.send(delays.collect())?)
    }
}

impl Events {
    pub(crate) fn new(wanted: Watches) -> Events {
        let (sender, delays) = mpsc::unbounded_channel();
        let arrivals = Arrivals { begun: Instant::now(), delays: sender };
        Events { wanted, arrivals, delays, listeners: JoinSet::new() }
    }

    /// Starts a task that reads events.
    pub(crate) fn listen<F>(&mut self, listener: impl FnOnce(Arrivals) -> F)
    where
        F: Future<Output = anyhow::Result<()>> + Send + 'static,
    {
        self.listeners.spawn(listener(self.arrivals.clone()));
    }

    /// Writes the key for this long, and returns the delays of all events. `put` gets the first bytes of each value.
    ///
    /// # Errors
    /// An event is missing.
    pub(crate) async fn run(
        &mut self,
        lasts: Duration,
        mut put: impl AsyncFnMut([u8; 8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let Watches { watches, is_lone, .. } = self.wanted;
        // A lone put waits for its event. Otherwise the next put could carry the commit to the follower, and hide a delay.
        let ahead = if is_lone { 0 } else { AHEAD };
        let mut expected = 0;
        let mut delays = Vec::new();
        while Instant::now() < until {
            put(u64::try_from(self.arrivals.begun.elapsed().as_nanos())?.to_le_bytes()).await?;
            expected += watches;
            while delays.len() + ahead * watches < expected {
                delays.extend(self.next().await?);
            }
            if is_lone {
                tokio::time::sleep(PAUSE).await;
            }
        }
        while delays.len() < expected {
            delays.extend(self.next().await?);
        }
        ensure!(delays.len() == expected, "{} events instead of {expected}", delays.len());
        Ok(delays)
    }

    async fn next(&mut self) -> anyhow::Result<Vec<Duration>> {
        let delays = tokio::time::timeout(WAIT_TIMEOUT, self.delays.recv()).await;
        delays.ok().flatten().context("an event does not come")
    }
}
