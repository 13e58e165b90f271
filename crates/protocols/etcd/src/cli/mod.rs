//! `conclave etcd put|delete`: writes that happen only while a lock is held, however late they arrive. Asks a member as any
//! client of etcd does; the leader compares and writes in one transaction. It assumes only that a lock's key exists while the lock is
//! held, and that the next holder creates a later one. [`connection`] reaches a member.

pub(crate) mod connection;
mod dial;

use std::io::Read as _;

use anyhow::{Context as _, bail, ensure};
use connection::Access;
use frontend::{BoxFuture, CommandError, CommandResult};

use crate::wire::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::wire::etcdserverpb::request_op::Request as Operation;
use crate::wire::etcdserverpb::response_op::Response as Outcome;
use crate::wire::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};

/// The exit code if the lock is lost: scripts must be able to tell "surely not written" from all else that may go wrong.
const NOT_HELD: u8 = 3;

/// Write etcd keys only while a lock is held
#[derive(clap::Parser)]
#[command(name = "etcd")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
    /// Key of the lock [default: ETCD_LOCK_KEY, which `etcdctl lock` sets]
    #[arg(long, value_name = "KEY", global = true)]
    if_lock: Option<String>,
    /// Fencing token: the revision that created the key, or a later one at which you held the lock [default:
    /// ETCD_LOCK_REV, which `etcdctl lock` sets]
    #[arg(long, value_name = "REVISION", global = true)]
    token: Option<i64>,
    #[command(flatten)]
    access: Access,
}

#[derive(clap::Subcommand)]
enum Task {
    /// Write a key if you still hold the lock; else write nothing and exit with code 3
    Put {
        /// The key
        key: String,
        /// The value [default: standard input]
        value: Option<String>,
    },
    /// Delete a key if you still hold the lock; else delete nothing and exit with code 3
    Delete {
        /// The key
        key: String,
    },
}

/// The lock has passed on. Nothing was written.
#[derive(Debug, thiserror::Error)]
#[error("lock lost (token {token}): {reason}. Nothing was written")]
struct NotHeld {
    token: i64,
    reason: String,
}

/// A lock as its holder knows it.
struct Lock {
    key: String,
    token: i64,
}

/// Does what was asked for.
pub(crate) fn run(arguments: Arguments) -> BoxFuture<'static, CommandResult> {
    Box::pin(async {
        write(arguments).await.map_err(|error| CommandError::Exit {
            message: format!("{error:#}"),
            exit_code: if error.is::<NotHeld>() { NOT_HELD } else { 1 },
        })
    })
}

async fn write(arguments: Arguments) -> anyhow::Result<String> {
    let Arguments { task, if_lock, token, access } = arguments;
    let lock = lock(if_lock.or_else(|| variable("ETCD_LOCK_KEY")), token, variable("ETCD_LOCK_REV"))?;
    let write = match task {
        Task::Put { key, value } => put(key, value.map_or_else(standard_input, Ok)?),
        Task::Delete { key } => {
            Operation::RequestDeleteRange(DeleteRangeRequest { key: key.into(), ..DeleteRangeRequest::default() })
        }
    };
    let mut member = access.or_environment().reach().await?;
    let answer = member.write(transaction(&lock, write)).await?;
    Ok(format!("written at revision {}\n", verdict(&lock, &answer)?))
}

pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn lock(key: Option<String>, token: Option<i64>, told: Option<String>) -> anyhow::Result<Lock> {
    let key =
        key.context("missing lock: set --if-lock KEY or ETCD_LOCK_KEY. `conclave data put` writes without a lock")?;
    let token = match (token, told) {
        (Some(token), _) => token,
        (None, Some(told)) => {
            told.parse().with_context(|| format!("invalid ETCD_LOCK_REV {told:?}: must be a revision"))?
        }
        (None, None) => bail!("missing token: set --token REVISION or ETCD_LOCK_REV"),
    };
    ensure!(token > 0, "invalid token {token}: must be a revision");
    Ok(Lock { key, token })
}

fn standard_input() -> anyhow::Result<String> {
    let mut value = String::new();
    std::io::stdin().read_to_string(&mut value).context("cannot read the value from standard input")?;
    Ok(value)
}

fn put(key: String, value: String) -> Operation {
    Operation::RequestPut(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
}

/// The write, if the key of the lock is there and was not created after the token; else a look at that key.
fn transaction(lock: &Lock, write: Operation) -> TxnRequest {
    let key = || lock.key.clone().into();
    let created = |result: CompareResult, revision: i64| Compare {
        result: result.into(),
        target: CompareTarget::Create.into(),
        key: key(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Compare::default()
    };
    let look = Operation::RequestRange(RangeRequest { key: key(), keys_only: true, ..RangeRequest::default() });
    TxnRequest {
        compare: vec![created(CompareResult::Greater, 0), created(CompareResult::Less, lock.token.saturating_add(1))],
        success: vec![RequestOp { request: Some(write) }],
        failure: vec![RequestOp { request: Some(look) }],
    }
}

/// The revision of the write, if it was made.
fn verdict(lock: &Lock, answer: &TxnResponse) -> anyhow::Result<i64> {
    if answer.succeeded {
        return Ok(answer.header.as_ref().context("response without a revision")?.revision);
    }
    let found = match answer.responses.first().and_then(|outcome| outcome.response.as_ref()) {
        Some(Outcome::ResponseRange(range)) => range.kvs.first(),
        _ => None,
    };
    let reason = found.map_or_else(
        || format!("its key {:?} is gone", lock.key),
        |kv| format!("its key {:?} was created again at revision {}", lock.key, kv.create_revision),
    );
    bail!(NotHeld { token: lock.token, reason })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::wire::etcdserverpb::{RangeResponse, ResponseHeader, ResponseOp};
    use crate::wire::mvccpb::KeyValue;

    #[test]
    fn every_word_of_the_command_line_is_taken_for_what_it_is() {
        let line =
            ["etcd", "put", "k", "v", "--if-lock", "l", "--token", "7", "--cacert", "a", "--cert", "c", "--key", "f"];
        let arguments = Arguments::try_parse_from(line).unwrap_or_else(|error| panic!("{error}"));
        let Task::Put { key, value } = arguments.task else { panic!("it is a put") };
        assert_eq!((key.as_str(), value.as_deref(), arguments.token), ("k", Some("v"), Some(7)));
    }

    #[test]
    fn a_lock_is_named_by_its_key_and_a_token() {
        let check = |key: Option<&str>, token: Option<i64>, told: Option<&str>| {
            let lock = lock(key.map(str::to_owned), token, told.map(str::to_owned));
            lock.map(|lock| (lock.key, lock.token)).map_err(|error| error.to_string())
        };
        assert_eq!(check(Some("l/1"), Some(7), Some("9")), Ok(("l/1".to_owned(), 7)));
        assert_eq!(check(Some("l/1"), None, Some("9")), Ok(("l/1".to_owned(), 9)));
        assert!(check(None, Some(7), None).unwrap_err().contains("missing lock: set --if-lock KEY"));
        assert!(check(Some("l/1"), None, None).unwrap_err().contains("missing token: set --token REVISION"));
        assert!(check(Some("l/1"), None, Some("x")).unwrap_err().contains("invalid ETCD_LOCK_REV \"x\""));
        assert!(check(Some("l/1"), Some(0), None).unwrap_err().contains("invalid token 0"));
    }

    #[test]
    fn the_write_stands_behind_two_comparisons() {
        let lock = Lock { key: "l/1".to_owned(), token: 7 };
        let sent = transaction(&lock, put("key".to_owned(), "value".to_owned()));
        let compared: Vec<_> = sent.compare.iter().map(|one| (&one.key[..], one.result(), one.target())).collect();
        let target = CompareTarget::Create;
        assert_eq!(compared, [(&b"l/1"[..], CompareResult::Greater, target), (b"l/1", CompareResult::Less, target)]);
        let revisions: Vec<_> = sent.compare.iter().map(|one| one.target_union.clone()).collect();
        assert_eq!(revisions, [0, 8].map(|revision| Some(TargetUnion::CreateRevision(revision))));
        let [RequestOp { request: Some(Operation::RequestPut(put)) }] = &sent.success[..] else { panic!("{sent:?}") };
        assert_eq!((&put.key[..], &put.value[..]), (&b"key"[..], &b"value"[..]));
    }

    #[test]
    fn whoever_holds_it_no_longer_is_told_why() {
        let lock = Lock { key: "l/1".to_owned(), token: 7 };
        let check = |answer: TxnResponse| verdict(&lock, &answer).map_err(|error| error.to_string());
        let header = Some(ResponseHeader { revision: 12, ..ResponseHeader::default() });
        assert_eq!(check(TxnResponse { header, succeeded: true, ..TxnResponse::default() }), Ok(12));
        let found = |kvs: Vec<KeyValue>| {
            let response = Some(Outcome::ResponseRange(RangeResponse { kvs, ..RangeResponse::default() }));
            TxnResponse { responses: vec![ResponseOp { response }], ..TxnResponse::default() }
        };
        assert!(check(found(Vec::new())).unwrap_err().contains("\"l/1\" is gone. Nothing was written"));
        let anew = found(vec![KeyValue { create_revision: 9, ..KeyValue::default() }]);
        assert!(check(anew).unwrap_err().contains("created again at revision 9"));
    }
}
