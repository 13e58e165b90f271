//! The leader's decisions: what a request does to the tables, or why it is refused.
//!
//! Deciding is a function of the working state, the request, the leader's clock and its random number; it knows no
//! sockets and no connections. A refusal writes nothing. Every request that is granted is one transaction with a
//! revision of its own, even if it changes no row (a transaction of checks, say): revisions are the zxids of clients.

mod access;
mod change;
mod create;
mod keeper;
pub(crate) mod loading;
mod multi;
mod quota;
mod session;
#[cfg(test)]
mod tests;

use self::access::PermissionCache;
use self::session::SessionEnd;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId};
use state::{LeaseId, TableSpec, Transaction};

pub(crate) use keeper::REMOVED_MAX;

use crate::command::{Command, CommandReply, RESTORE};
use crate::error::Code;
use crate::settings::Rules;
use crate::tables::{self, Tree};
use crate::wire::{
    Identity, Malformed, OpCode, PathWithNumber, Reader, SetAccessRequest, SetDataRequest, Stat, Writer,
};

/// This protocol's number, the owner of its leases.
pub const PROTOCOL: ProtocolId = ProtocolId(2);

/// What a row may hold beyond the record that it comes of, generously: a node's numbers, or an access list of 1 MiB.
const ROW_GROWTH_BYTES: usize = 2 << 20;

/// The ZooKeeper protocol's decisions, to be given to the member.
#[derive(Clone, Debug, Default)]
pub struct ZooKeeper {
    rules: Rules,
}

impl ZooKeeper {
    /// Decides by these rules, which must be the same on all members.
    #[must_use]
    pub fn new(rules: Rules) -> ZooKeeper {
        ZooKeeper { rules }
    }
}

impl Protocol for ZooKeeper {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &tables::SPECS
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let decided =
            Command::decode(request).map_err(Code::from).and_then(|request| self.decide(context, transaction, request));
        let decision = match decided {
            Ok(body) => CommandReply { code: Code::Ok.number(), zxid: tables::zxid(transaction.revision()), body },
            Err(code) => CommandReply::refused(code, tables::zxid(transaction.state().revision())),
        };
        decision.encode()
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        session::end(context, transaction, lease, SessionEnd::Expired);
    }

    /// A client that reconnects has only the rest of its session timeout.
    fn is_urgent(&self, request: &[u8]) -> bool {
        Command::is_reconnect(request)
    }

    /// Without a session and a login nobody could delete anything; sessions end by themselves.
    fn is_essential(&self, request: &[u8]) -> bool {
        matches!(
            Command::decode(request),
            Ok(Command::Open { .. } | Command::Resume { .. } | Command::RecordLogin { .. })
        )
    }
}

impl ZooKeeper {
    fn decide(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        request: Command<'_>,
    ) -> Result<Bytes, Code> {
        match request {
            Command::Open { timeout_milliseconds, password, client } => {
                let session = tables::Session { timeout_milliseconds, password };
                Ok(session::open(context, transaction, session, client).encode())
            }
            Command::Resume { session, timeout_milliseconds, password, client } => {
                let wanted = tables::Session { timeout_milliseconds, password };
                session::resume(context, transaction, session, wanted, client).map(|attached| attached.encode())
            }
            Command::Operate { binding, opcode, identities, body } => {
                session::check_binding(Tree(transaction.state()), binding)?;
                if body.len() + ROW_GROWTH_BYTES > state::MAX_ROW_BYTES {
                    return Err(Code::BadArguments);
                }

                if opcode == RESTORE {
                    return WriteContext::new(transaction, &self.rules, binding.session, &identities).restore(body);
                }
                let opcode = OpCode::from_number(opcode).ok_or(Code::Unimplemented)?;
                if opcode == OpCode::CloseSession {
                    session::end(context, transaction, binding.session, SessionEnd::Closed);
                    return Ok(Bytes::new());
                }
                let mut write_context = WriteContext::new(transaction, &self.rules, binding.session, &identities);
                write_context.operate(opcode, body)
            }
            Command::Configure { lines } => {
                session::put_members(transaction, &lines);
                Ok(Bytes::new())
            }
            Command::RecordLogin { stamp, .. } if !tables::logins::is_new(transaction.state(), stamp) => {
                Err(Code::AuthFailed)
            }
            Command::RecordLogin { stamp, expired, capacity } => {
                tables::logins::record(transaction, stamp, expired, capacity);
                Ok(Bytes::new())
            }
            Command::Sweep { path, revision } => {
                let mut write_context = WriteContext::new(transaction, &self.rules, LeaseId::NONE, &[]);
                write_context.sweep(&path, revision).map(|()| Bytes::new())
            }
        }
    }
}

/// The client of a request, and the transaction that the answer is written into.
struct WriteContext<'p, 't> {
    transaction: &'p mut Transaction<'t>,
    rules: &'p Rules,
    session: LeaseId,
    identities: &'p [Identity],
    granted: PermissionCache,
}

impl<'p, 't> WriteContext<'p, 't> {
    fn new(
        transaction: &'p mut Transaction<'t>,
        rules: &'p Rules,
        session: LeaseId,
        identities: &'p [Identity],
    ) -> Self {
        WriteContext { transaction, rules, session, identities, granted: PermissionCache::default() }
    }

    fn tree(&self) -> Tree<'_> {
        Tree(self.transaction.state())
    }

    /// The numbers of a node that the transaction has just put.
    fn stat_after_put(&self, path: &str) -> Stat {
        let tree = self.tree();
        tree.stat(path, &tree.node(path).expect("it was put just now"))
    }

    /// Decides one operation and gives the record for the client.
    fn operate(&mut self, opcode: OpCode, body: &[u8]) -> Result<Bytes, Code> {
        let mut reader = Reader::new(body);
        let mut reply = Writer::with_capacity(Stat::BYTES);
        match opcode {
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
                let path = self.create(opcode, &crate::wire::CreateRequest::read(opcode, &mut reader)?)?;
                reply.string(&path);
                if opcode != OpCode::Create {
                    self.stat_after_put(&path).write(&mut reply);
                }
            }
            OpCode::CreateIfNotExists => {
                let request = crate::wire::CreateRequest::read(opcode, &mut reader)?;
                reply.string(&self.create_if_not_exists(opcode, &request)?);
            }
            OpCode::CheckNotExists => self.check_not_exists(&PathWithNumber::read(&mut reader)?)?,
            OpCode::CheckStat => self.check_stat(&crate::wire::CheckStatRequest::read(&mut reader)?)?,
            OpCode::TryRemove => self.try_remove(&PathWithNumber::read(&mut reader)?)?,
            OpCode::RemoveRecursive => self.remove_recursive(&PathWithNumber::read(&mut reader)?)?,
            OpCode::Delete => self.delete(&PathWithNumber::read(&mut reader)?)?,
            OpCode::SetData => self.set_data(&SetDataRequest::read(&mut reader)?)?.write(&mut reply),
            OpCode::SetAcl => self.set_access(&SetAccessRequest::read(&mut reader)?)?.write(&mut reply),
            OpCode::Check => self.check(&PathWithNumber::read(&mut reader)?)?,
            OpCode::Multi => return self.multi(body),
            OpCode::Reconfig => return Err(Code::ReconfigDisabled),
            _ => return Err(Code::Unimplemented),
        }
        Ok(reply.finish())
    }
}

impl From<Malformed> for Code {
    fn from(_: Malformed) -> Code {
        Code::MarshallingError
    }
}
