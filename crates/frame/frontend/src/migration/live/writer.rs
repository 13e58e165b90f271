//! Sends requests to the ensemble, each exactly once, although members fail and answers are lost.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use node::ProtocolId;
use tokio::time::sleep;

use super::Target;
use super::request::{Batch, Edit, ImportStatus, Reply, Request, RequestId, Task, UNREADABLE, WriteBatch, shown_key};

/// How long members may have no leader before an importer gives up. Its position is not lost.
const LEADER_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause before a request is sent again.
const PAUSE: Duration = Duration::from_millis(200);

/// Brings a source's rows to the ensemble.
pub struct ImportWriter {
    target: Arc<dyn Target>,
    protocol: ProtocolId,
    status: Option<ImportStatus>,
    /// The last request that was carried out, of whatever run.
    present: RequestId,
    /// The last request of this run.
    last: RequestId,
    /// Whether earlier data must still go. They stay until the source has delivered something, so a wrong address costs nothing.
    must_delete: bool,
}

/// What a request changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteOutcome {
    /// Rows that were not as the request has them.
    pub changed: u64,
    /// The first of them, for people.
    pub first: String,
}

impl WriteOutcome {
    /// Counts what another request changed as well.
    pub fn add(&mut self, other: WriteOutcome) {
        if self.changed == 0 {
            self.first = other.first;
        }
        self.changed += other.changed;
    }
}

impl ImportWriter {
    /// Asks how far the import is.
    ///
    /// # Errors
    /// The members do not answer, or cannot import.
    pub async fn begin(target: Arc<dyn Target>, protocol: ProtocolId) -> Result<ImportWriter, String> {
        let last = RequestId { run: node::random(), request: 0 };
        let must_delete = target.replaces_data();
        let mut writer =
            ImportWriter { target, protocol, status: None, present: RequestId::default(), last, must_delete };
        if must_delete {
            return Ok(writer);
        }

        match writer.ask(&Request { protocol, task: Task::Status }.encode()).await? {
            Reply::Status(status) => {
                writer.present = status.as_ref().map_or(RequestId::default(), |status| status.id);
                writer.status = status;
                Ok(writer)
            }
            Reply::Refused(why) => Err(why),
            _ => Err(UNREADABLE.to_owned()),
        }
    }

    /// How far the import was when this began.
    #[must_use]
    pub fn status(&self) -> Option<&ImportStatus> {
        self.status.as_ref()
    }

    /// See [`Target::check_server_count`]. Only the beginning of an import asks.
    ///
    /// # Errors
    /// The members are too few.
    pub fn check_server_count(&self, old_servers: usize) -> Result<(), String> {
        if self.status.is_some() { Ok(()) } else { self.target.check_server_count(old_servers) }
    }

    /// Names the source by its addresses, for a system that has no cluster ID.
    ///
    /// # Errors
    /// The import began with other addresses, or the members do not answer.
    pub async fn claim(&mut self, addresses: &[String]) -> Result<(), String> {
        self.delete_earlier_data().await?;
        let addresses = addresses.join(",").to_lowercase();
        let task = Task::Claim { addresses: addresses.as_bytes() };
        match self.ask(&Request { protocol: self.protocol, task }.encode()).await? {
            Reply::Refused(why) => Err(why),
            _ => Ok(()),
        }
    }

    /// Shows people a line.
    pub fn print(&self, line: &str) {
        self.target.print(line);
    }

    /// Changes rows of revisions up to `revision`, and notes the position in the source behind them. `is_equal` says that with these
    /// changes every row was compared with the source. An empty position says that the rows contradict each other: the protocol
    /// cannot be opened with them.
    ///
    /// # Errors
    /// The ensemble refuses them, or has no leader for long, or another importer came between.
    pub async fn write(
        &mut self,
        batch: &Batch,
        revision: u64,
        position: &[u8],
        is_equal: bool,
    ) -> Result<WriteOutcome, String> {
        self.delete_earlier_data().await?;

        let mut outcome = WriteOutcome::default();
        loop {
            self.last.request += 1;
            let write =
                WriteBatch { expected: self.present, id: self.last, revision, is_equal, position, edits: &batch.edits };
            let request = Request { protocol: self.protocol, task: Task::Write(write.clone()) }.encode();

            let more = match self.ask(&request).await? {
                Reply::Written { id, changed, first, more } => {
                    self.present = id;
                    outcome.add(WriteOutcome { changed, first });
                    more
                }
                // It was carried out, and the answer was lost. What it changed is not known, nor whether there is more to remove.
                Reply::Conflict(id) if id == self.last => {
                    self.present = id;
                    outcome.add(WriteOutcome { changed: 1, first: "in an order whose answer was lost".to_owned() });
                    true
                }
                Reply::Conflict(_) => {
                    return Err("another `conclave import follow` took over: run one at a time".to_owned());
                }
                Reply::Refused(why) => return Err(with_largest_row(why, &write)),
                Reply::Status(_) => return Err(UNREADABLE.to_owned()),
            };
            if !more {
                return Ok(outcome);
            }
        }
    }

    async fn delete_earlier_data(&mut self) -> Result<(), String> {
        if self.must_delete {
            self.target.delete_data().await?;
            self.must_delete = false;
        }
        Ok(())
    }

    async fn ask(&self, request: &Bytes) -> Result<Reply, String> {
        Reply::read(&until_answered(&*self.target, request).await?).ok_or(UNREADABLE.to_owned())
    }
}

/// Adds the largest row to a refusal for size. The members refuse such a request without a look at its rows.
fn with_largest_row(why: String, write: &WriteBatch<'_>) -> String {
    let is_for_size = why.contains("limits.request_bytes") || why.contains("limits.change_bytes");
    let rows = write.edits().into_iter().flatten().filter_map(|edit| match edit {
        Edit::Row { key, value, .. } => Some((key.len() + value.len(), key)),
        _ => None,
    });
    match rows.max() {
        Some((bytes, key)) if is_for_size => format!("{why}. The largest row has {bytes} bytes: {}", shown_key(key)),
        _ => why,
    }
}

/// Sends a request until it is answered.
pub(super) async fn until_answered(target: &dyn Target, request: &Bytes) -> Result<Bytes, String> {
    let begun = Instant::now();
    let mut is_told = false;
    loop {
        match target.submit(request.clone()).await {
            Ok(answer) => return Ok(answer),
            Err(why) if begun.elapsed() > LEADER_TIMEOUT => return Err(why.to_string()),
            Err(why) if !is_told => {
                target.print(&format!("waiting for the members: {why}"));
                is_told = true;
            }
            Err(_) => {}
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use state::{LeaseId, RowNumbers, TableId};

    use super::*;
    use crate::BoxFuture;
    use crate::migration::live::NoAnswer;

    /// Members that refuse each write for this reason.
    struct Refusing(&'static str);

    impl Target for Refusing {
        fn submit(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
            let is_status = matches!(Request::read(&request), Some(Request { task: Task::Status, .. }));
            let reply = if is_status { Reply::Status(None) } else { Reply::Refused(self.0.to_owned()) };
            Box::pin(std::future::ready(Ok(reply.encode())))
        }

        fn print(&self, _: &str) {}
    }

    #[tokio::test]
    async fn a_refusal_for_size_names_the_largest_row() {
        let numbers = RowNumbers { created: 1, modified: 1, version: 1, lease: LeaseId::NONE };
        let mut batch = Batch::new(ProtocolId(1));
        batch.row(TableId(0x10), b"large", &[0; 95], numbers);
        batch.row(TableId(0x10), b"small", &[], numbers);
        for (why, added) in
            [("limits.request_bytes = 9", ". The largest row has 100 bytes: large"), ("quota exceeded", "")]
        {
            let mut writer = ImportWriter::begin(Arc::new(Refusing(why)), ProtocolId(1)).await.unwrap();
            assert_eq!(writer.write(&batch, 1, &[], false).await, Err(format!("{why}{added}")));
        }
    }
}
