//! Fencing: a member stops for good once `conclave member recover-majority` has replaced its cluster. [`admin::take_over`] has the files.

use std::path::Path;
use std::sync::Arc;

use admin::{Admin, take_over};
use frontend::CommandError;

use super::REMOVED;

/// A restart does not help a fenced member, so it exits like a removed one.
fn exit(message: String) -> anyhow::Error {
    CommandError::Exit { message, exit_code: REMOVED }.into()
}

/// Refuses the start of a fenced member.
pub(super) fn check(data: &Path) -> anyhow::Result<()> {
    take_over::fenced(data).map_or(Ok(()), |message| Err(exit(message)))
}

/// Resolves once a survivor has fenced this member.
pub(super) async fn until_fenced(admin: Arc<Admin>) -> anyhow::Error {
    exit(take_over::until_fenced(admin).await)
}
