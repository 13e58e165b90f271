//! Before the members serve the copy: whether etcd still refuses writes, and has the users that `--finish` copied.

use std::time::Duration;

use frontend::migration::live::ImportStatus;
use prost::Message as _;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Position;
use super::source::Source;
use crate::cli::connection::Access;

/// How long etcd may take. It is usually stopped by now, and its clients wait.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// See [`frontend::ImportRules::check_source`].
pub(crate) async fn check_source(finished: &ImportStatus) -> Result<String, String> {
    let Position { cluster, revision, endpoints, accounts_digest, .. } =
        Position::decode(&finished.position[..]).unwrap_or_default();

    let mut asked = JoinSet::new();
    for endpoint in endpoints {
        asked.spawn(async move {
            let access = Access::to(&endpoint);
            access.resolve_ahead().await;
            let answer = async {
                let source = Source::reach(&access).await.ok()?;
                let status = source.status().await.ok()?;
                Some((endpoint, source, status))
            };
            timeout(STATUS_TIMEOUT, answer).await
        });
    }
    let answers = asked.join_all().await.into_iter().flatten().flatten();

    let mut confirmed = Vec::new();
    for (endpoint, source, status) in answers.filter(|(.., status)| status.cluster == cluster) {
        if status.revision > revision {
            return Err(format!("etcd at {endpoint} is at revision {}, and the copy at {revision}", status.revision));
        }
        if !status.is_frozen {
            return Err(format!("etcd at {endpoint} takes writes again"));
        }
        confirmed.extend((status.revision == revision).then_some(source));
    }
    if confirmed.is_empty() {
        return Ok(format!(
            "note: the data are those of --finish, at etcd's revision {revision}. etcd is stopped or did not answer. If it took \
             writes or changes of users since, they are missing"
        ));
    }

    let line = format!("etcd still refuses writes at revision {revision}: stop it now");
    match has_same_accounts(confirmed, accounts_digest).await {
        Some(true) => Ok(line),
        Some(false) => Err("the users or roles of etcd have changed since the copy".to_owned()),
        None => Ok(format!(
            "{line}. Its users and roles could not be compared. If they changed after --finish, repeat that at the members"
        )),
    }
}

/// Whether etcd's users and roles have this digest. `None`: there is no digest, or no member tells its own.
///
/// Unlike the status, these requests need a quorum, so they have their own timeout. They pass etcd's log, so one equal answer is enough.
async fn has_same_accounts(sources: Vec<Source>, copied: Option<Vec<u8>>) -> Option<bool> {
    let copied = copied?;
    let mut asked = JoinSet::new();
    for source in sources {
        asked.spawn(timeout(STATUS_TIMEOUT, async move { source.accounts_digest().await.ok() }));
    }
    let digests: Vec<Vec<u8>> = asked.join_all().await.into_iter().flatten().flatten().collect();
    (!digests.is_empty()).then(|| digests.contains(&copied))
}
