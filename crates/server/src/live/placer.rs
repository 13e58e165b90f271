//! Gives orders to the ensemble, each exactly once, although members fail and answers are lost. Knows no source.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use node::ProtocolId;
use tokio::time::sleep;

use super::Target;
use super::order::{Batch, Mark, Order, Place, Reply, Standing, Task, UNREADABLE};

/// How long members may have no leader before a follower gives up. Its place is not lost.
const PATIENCE: Duration = Duration::from_secs(120);

/// The pause before an order is given again.
const PAUSE: Duration = Duration::from_millis(200);

/// Brings a source's rows to the ensemble.
pub struct Placer {
    target: Arc<dyn Target>,
    protocol: ProtocolId,
    standing: Option<Standing>,
    /// The last order that was carried out, of whatever run.
    present: Mark,
    /// The last order of this run.
    last: Mark,
}

/// What an order changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placed {
    /// Rows that were not as the order has them.
    pub changed: u64,
    /// The first of them, for people.
    pub first: String,
}

impl Placed {
    /// Counts what another order changed as well.
    pub fn add(&mut self, other: Placed) {
        if self.changed == 0 {
            self.first = other.first;
        }
        self.changed += other.changed;
    }
}

impl Placer {
    /// Asks how far the import is.
    ///
    /// # Errors
    /// The members do not answer, or cannot import.
    pub async fn begin(target: Arc<dyn Target>, protocol: ProtocolId) -> Result<Placer, String> {
        let last = Mark { run: node::random(), order: 0 };
        let mut placer = Placer { target, protocol, standing: None, present: Mark::default(), last };
        match placer.ask(&Order { protocol, task: Task::Look }.encode()).await? {
            Reply::Standing(standing) => {
                placer.present = standing.as_ref().map_or(Mark::default(), |standing| standing.mark);
                placer.standing = standing;
                Ok(placer)
            }
            Reply::Refused(why) => Err(why),
            _ => Err(UNREADABLE.to_owned()),
        }
    }

    /// How far the import was when this began.
    #[must_use]
    pub fn standing(&self) -> Option<&Standing> {
        self.standing.as_ref()
    }

    /// Shows people a line.
    pub fn say(&self, line: &str) {
        self.target.say(line);
    }

    /// Changes rows of revisions up to `revision`, and notes the place in the source behind them. `is_equal` says that with these
    /// changes every row was compared with the source. An empty position says that the rows contradict each other: the protocol
    /// cannot be opened with them.
    ///
    /// # Errors
    /// The ensemble refuses them, or has no leader for long, or another follower came between.
    pub async fn place(
        &mut self,
        batch: &Batch,
        revision: u64,
        position: &[u8],
        is_equal: bool,
    ) -> Result<Placed, String> {
        let mut placed = Placed::default();
        loop {
            self.last.order += 1;
            let place =
                Place { expected: self.present, mark: self.last, revision, is_equal, position, edits: &batch.edits };
            let order = Order { protocol: self.protocol, task: Task::Place(place) }.encode();
            let more = match self.ask(&order).await? {
                Reply::Placed { mark, changed, first, more } => {
                    self.present = mark;
                    placed.add(Placed { changed, first });
                    more
                }
                // It was carried out, and the answer was lost. What it changed is not known, nor whether there is more to remove.
                Reply::Conflict(mark) if mark == self.last => {
                    self.present = mark;
                    placed.add(Placed { changed: 1, first: "in an order whose answer was lost".to_owned() });
                    true
                }
                Reply::Conflict(_) => {
                    return Err("another `conclave import follow` took over: run one at a time".to_owned());
                }
                Reply::Refused(why) => return Err(why),
                Reply::Standing(_) => return Err(UNREADABLE.to_owned()),
            };
            if !more {
                return Ok(placed);
            }
        }
    }

    async fn ask(&self, order: &Bytes) -> Result<Reply, String> {
        Reply::read(&until_answered(&*self.target, order).await?).ok_or(UNREADABLE.to_owned())
    }
}

/// Gives an order until it is answered.
pub(super) async fn until_answered(target: &dyn Target, order: &Bytes) -> Result<Bytes, String> {
    let begun = Instant::now();
    let mut is_told = false;
    loop {
        match target.order(order.clone()).await {
            Ok(answer) => return Ok(answer),
            Err(why) if begun.elapsed() > PATIENCE => return Err(why),
            Err(why) if !is_told => {
                target.say(&format!("waiting for the members: {why}"));
                is_told = true;
            }
            Err(_) => {}
        }
        sleep(PAUSE).await;
    }
}
