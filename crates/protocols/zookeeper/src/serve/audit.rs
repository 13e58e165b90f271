//! The lines of ZooKeeper in the audit log: the paths of requests, and their outcomes. Reads no data and no ACL, which holds digests.

use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use node::{Failure, Reply};

use super::client::Client;
use super::operation;
use super::reconfigure::ReconfigError;
use crate::command::CommandReply;
use crate::error::Code;
use crate::wire::{OpCode, Operation, Operations, Reader};

/// A failed operation in the answer to a transaction: its header, and its code.
const FAILED_OPERATION_BYTES: usize = 13;

fn of(client: &Client, kind: Kind) -> Audit {
    Audit::of(kind, client.handle()).user(client.credentials.audited_user())
}

/// The line of a request that the leader decides. Sessions have none: the decision log has their ends.
pub(super) fn begin(client: &Client, opcode: OpCode, body: &[u8]) -> Audit {
    if opcode == OpCode::CloseSession {
        return Audit::default();
    }
    let audit = of(client, if matches!(opcode, OpCode::SetAcl | OpCode::Reconfig) { Kind::Admin } else { Kind::Write });
    if !audit.is_on() {
        return audit;
    }
    let mut reader = Reader::new(body);
    match opcode {
        // The servers that join and leave, or else all of them.
        OpCode::Reconfig => audit.operation("Reconfig").subjects((0..3).filter_map(|_| reader.buffer().ok()?)),
        OpCode::Multi => {
            let operations = Operations::read(&mut reader).map(|all| all.0).unwrap_or_default();
            audit.operation("Multi").subjects(operations.iter().filter_map(changed_path))
        }
        _ => audit.named(&operation::of(opcode, body)),
    }
}

fn changed_path<'a>(operation: &'a Operation<'_>) -> Option<&'a str> {
    match operation {
        Operation::Create(_, request) => Some(&request.path),
        Operation::SetData(request) => Some(&request.path),
        Operation::Delete(request) | Operation::TryRemove(request) | Operation::RemoveRecursive(request) => {
            Some(&request.path)
        }
        _ => None,
    }
}

/// Writes that line. A denied write gets one at every level.
pub(super) fn end(
    audit: Audit,
    client: &Client,
    opcode: OpCode,
    operation: Option<&node::Operation>,
    decided: &Result<Reply, Failure>,
) {
    let reply = match decided {
        Ok(reply) => reply,
        Err(failure) => return audit.end(failure.into()),
    };

    let (mut code, zxid, body) = CommandReply::parts(&reply.bytes).expect("the leader answers with a decision");
    if opcode == OpCode::Multi && body.starts_with(&(-1_i32).to_be_bytes()) {
        let mut codes = body
            .chunks_exact(FAILED_OPERATION_BYTES)
            .filter_map(|part| part.last_chunk().copied().map(i32::from_be_bytes));
        code = codes.find(|code| *code != Code::Ok.number()).unwrap_or(code);
    }

    // The answer has the number of a sequential node.
    let is_create = matches!(opcode, OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl);
    let created = if is_create && audit.is_on() { Reader::new(body).buffer().ok().flatten() } else { None };
    let audit = if created.is_some() { audit.without_subjects().subjects(created) } else { audit };

    match code == Code::NoAuth.number() {
        true if audit.is_on() => audit.end(Outcome::Denied),
        true => refuse(client, operation),
        false => audit.revision(zxid.cast_unsigned()).end(Outcome::of(code == Code::Ok.number())),
    }
}

/// Writes the line of a request for which the client lacks the right.
pub(super) fn refuse(client: &Client, operation: Option<&node::Operation>) {
    operation.into_iter().fold(of(client, Kind::Refusal), Audit::named).end(Outcome::Denied);
}

/// Awaits a change of members, and writes its line.
pub(super) async fn reconfigured(
    audit: Audit,
    work: impl Future<Output = Result<(i64, Bytes), ReconfigError>>,
) -> Result<(i64, Bytes), ReconfigError> {
    let result = work.await;
    audit.end(match &result {
        Ok(_) => Outcome::Ok,
        Err(ReconfigError::Refused(Code::NoAuth)) => Outcome::Denied,
        Err(ReconfigError::Refused(_)) => Outcome::Failed,
        Err(ReconfigError::Failed(_)) => Outcome::Unknown,
    });
    result
}
