//! Transactions: all operations, or none of them.

use bytes::Bytes;

use super::WriteContext;
use crate::error::Code;
use crate::tables::{Children, NODES};
use crate::wire::{
    CreateRequest, Mode, MultiReply, OpCode, Operation, Operations, Reader, SetAccessRequest, permission,
};

/// A few bytes of a request can stand for a long access list, or have a subtree counted for its quota. So a transaction is refused
/// once it has written or read this much, and more for each byte of the request and each node of the state.
pub(super) const WRITTEN_BYTES_MAX: u64 = 16 << 20;
pub(super) const READ_ROWS_MAX: u64 = 1 << 18;
pub(super) const WORK_PER_BYTE: u64 = 8;

/// The length of a path, and a number.
const ELEMENT_BYTES_MIN: usize = 8;

impl WriteContext<'_, '_> {
    /// Decides a transaction. One that fails is still answered with a list: success for what came before the
    /// failure, its code for the operation that failed, and "not tried" for all after it.
    pub(super) fn multi(&mut self, body: &[u8]) -> Result<Bytes, Code> {
        self.perform_all(body).map(|(reply, _)| reply)
    }

    /// Decides a [`crate::command::RESTORE`]. After its transaction, it sets ACLs, and raises the counters that number sequential nodes.
    pub(super) fn restore(&mut self, body: &[u8]) -> Result<Bytes, Code> {
        let mut reader = Reader::new(body);
        let mut counters =
            reader.vector(ELEMENT_BYTES_MIN, |reader| Ok((reader.string()?, reader.int()?.cast_unsigned())))?;
        let lists = reader.vector(ELEMENT_BYTES_MIN, SetAccessRequest::read)?;
        // A counter that overflows breaks the order of other clients' locks. So the right to create children is not enough.
        counters.retain(|(path, _)| self.tree().node(path).is_none() || self.permit(path, permission::ADMIN).is_ok());

        let before = self.transaction.savepoint();
        let (reply, has_succeeded) = self.perform_all(reader.rest())?;
        if !has_succeeded {
            return Ok(reply);
        }
        if let Err(code) = lists.iter().try_for_each(|request| self.set_access(request).map(drop)) {
            self.transaction.rollback(&before);
            return Err(code);
        }

        for (path, creations) in counters {
            let children = self.tree().children(&path);
            if children.creations < creations && self.tree().node(&path).is_some() {
                self.put_children(&path, Children { creations, ..children });
            }
        }
        Ok(reply)
    }

    /// Returns the reply, and whether all operations have succeeded.
    fn perform_all(&mut self, body: &[u8]) -> Result<(Bytes, bool), Code> {
        let Operations(operations) = Operations::read(&mut Reader::new(body))?;
        if operations.iter().any(is_unreadable) {
            return Err(Code::MarshallingError);
        }
        let bytes_max = WRITTEN_BYTES_MAX + WORK_PER_BYTE * body.len() as u64;
        let rows_max = READ_ROWS_MAX + WORK_PER_BYTE * (body.len() + self.tree().0.len(NODES)) as u64;
        let before = self.transaction.savepoint();
        let mut reply = MultiReply::new();
        for (position, operation) in operations.iter().enumerate() {
            if let Err(code) = self.perform(operation, &mut reply) {
                self.transaction.rollback(&before);
                return Ok((failed(operations.len(), position, code), false));
            }
            let work = self.transaction.work();
            if work.bytes_written > bytes_max || work.rows_read > rows_max {
                self.transaction.rollback(&before);
                return Err(Code::BadArguments);
            }
        }
        Ok((reply.finish(), true))
    }

    fn perform(&mut self, operation: &Operation<'_>, reply: &mut MultiReply) -> Result<(), Code> {
        match operation {
            Operation::Create(opcode @ OpCode::CreateIfNotExists, request) => {
                let (kind, _) = kind_of_create(*opcode, request);
                let path = self.create_if_not_exists(kind, request)?;
                reply.result(*opcode).string(&path);
            }
            Operation::CheckNotExists(request) => {
                self.check_not_exists(request)?;
                reply.result(OpCode::CheckNotExists);
            }
            Operation::CheckStat(request) => {
                self.check_stat(request)?;
                reply.result(OpCode::CheckStat);
            }
            Operation::TryRemove(request) => {
                self.try_remove(request)?;
                reply.result(OpCode::TryRemove);
            }
            Operation::RemoveRecursive(request) => {
                self.remove_recursive(request)?;
                reply.result(OpCode::RemoveRecursive);
            }
            Operation::Create(opcode, request) => {
                let (kind, ttl_milliseconds) = kind_of_create(*opcode, request);
                let path = self.create(kind, &CreateRequest { ttl_milliseconds, ..request.clone() })?;
                reply.created(kind, &path, &self.stat_after_put(&path));
            }
            Operation::Delete(request) => {
                self.delete(request)?;
                reply.result(OpCode::Delete);
            }
            Operation::SetData(request) => {
                let stat = self.set_data(request)?;
                stat.write(reply.result(OpCode::SetData));
            }
            Operation::Check(request) => {
                self.check(request)?;
                reply.result(OpCode::Check);
            }
            Operation::Read(_) => return Err(Code::MarshallingError),
        }
        Ok(())
    }
}

/// Whether the real server refuses the whole record while it reads it: no read belongs to a transaction, a time to live has
/// a place in createTTL only, and the other creations need flags that exist.
fn is_unreadable(operation: &Operation<'_>) -> bool {
    match operation {
        Operation::Read(_) => true,
        Operation::Create(opcode, request) if *opcode != OpCode::CreateTtl => {
            Mode::from_flags(request.flags).is_none_or(|mode| mode.ttl)
        }
        _ => false,
    }
}

/// The opcode that decides the kind of the node and the form of the result. Within a transaction, the real server lets the flags
/// of a container or of a TTL overrule the request's opcode.
fn kind_of_create(opcode: OpCode, request: &CreateRequest<'_>) -> (OpCode, Option<i64>) {
    match Mode::from_flags(request.flags) {
        Some(Mode { ttl: true, .. }) => (opcode, request.ttl_milliseconds),
        Some(Mode { container: true, .. }) => (OpCode::CreateContainer, None),
        _ if opcode == OpCode::CreateTtl => (OpCode::Create, None),
        _ => (opcode, None),
    }
}

/// The results of `count` operations of which the one at `position` failed.
fn failed(count: usize, position: usize, code: Code) -> Bytes {
    let mut reply = MultiReply::new();
    for each in 0..count {
        reply.failure(match each.cmp(&position) {
            std::cmp::Ordering::Less => Code::Ok,
            std::cmp::Ordering::Equal => code,
            std::cmp::Ordering::Greater => Code::RuntimeInconsistency,
        });
    }
    reply.finish()
}
