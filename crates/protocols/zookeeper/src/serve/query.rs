//! A read as a value, so that it can be answered on any thread and more than once.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use state::{LeaseId, State};

use crate::auth;
use crate::error::Code;
use crate::tables::read::ReadContext;
use crate::wire::{Dialect, Identity, OpCode, Operations, ReadRequest, Reader, Writer};

/// A request that the leader does not decide.
#[derive(Clone)]
pub(super) struct Query {
    pub(super) opcode: OpCode,
    pub(super) body: Bytes,
    pub(super) identities: Arc<[Identity]>,
}

/// What an answer depends on beside the request and the state.
#[derive(Clone, Copy)]
pub(super) struct QueryContext {
    pub(super) session: LeaseId,
    pub(super) dialect: Dialect,
    /// The client is `super` only because access lists are off.
    pub(super) hides_super: bool,
    /// A list stops once it is larger than this.
    pub(super) bytes_max: usize,
    /// See [`ReadContext`].
    pub(super) keeper_request_bytes: usize,
}

/// An answer that is built whole.
pub(super) struct BuiltResponse {
    pub(super) code: Code,
    pub(super) reply: Bytes,
    /// The code of each read of a multiRead.
    pub(super) codes: Vec<Code>,
}

impl BuiltResponse {
    /// An answer without a record.
    pub(super) fn of(code: Code) -> BuiltResponse {
        BuiltResponse { code, reply: Bytes::new(), codes: Vec::new() }
    }
}

impl Query {
    pub(super) fn answer(&self, state: &State, query_context: QueryContext) -> BuiltResponse {
        let read_context = ReadContext {
            state,
            identities: &self.identities,
            keeper_request_bytes: query_context.keeper_request_bytes,
        };
        if self.opcode != OpCode::MultiRead {
            let found = |reply| BuiltResponse { reply, ..BuiltResponse::of(Code::Ok) };
            return self.answer_one(read_context, query_context).map_or_else(BuiltResponse::of, found);
        }
        let Ok(Operations(operations)) = Operations::read(&mut Reader::new(&self.body)) else {
            return BuiltResponse::of(Code::MarshallingError);
        };
        match read_context.multi(&operations, query_context.dialect, query_context.bytes_max) {
            Ok((reply, codes)) => BuiltResponse { code: Code::Ok, reply, codes },
            Err((code, reply)) => BuiltResponse { reply, ..BuiltResponse::of(code) },
        }
    }

    fn answer_one(&self, read_context: ReadContext<'_>, query_context: QueryContext) -> Result<Bytes, Code> {
        let mut reader = Reader::new(&self.body);
        if let Some(request) = ReadRequest::read(self.opcode, &mut reader) {
            return read_context.answer(&request?, query_context.bytes_max);
        }
        match self.opcode {
            OpCode::GetAcl => read_context.access(&reader.path()?),
            OpCode::GetAllChildrenNumber => read_context.descendants(&reader.path()?),
            OpCode::GetEphemerals => {
                // No prefix is the prefix of everything.
                let prefix = reader.buffer()?.map_or(Cow::Borrowed(""), String::from_utf8_lossy);
                Ok(read_context.ephemerals(query_context.session, &prefix, query_context.bytes_max))
            }
            OpCode::WhoAmI => {
                let is_shown = |identity: &&Identity| !query_context.hides_super || identity.scheme != auth::SUPER;
                Ok(who_am_i(self.identities.iter().filter(is_shown)))
            }
            _ => Err(Code::Unimplemented),
        }
    }
}

/// Who the client is to this server: schemes and names, no hashes.
fn who_am_i<'a>(identities: impl Iterator<Item = &'a Identity> + Clone) -> Bytes {
    let mut reply = Writer::new();
    reply.length(identities.clone().count());
    for identity in identities {
        reply.string(&identity.scheme).string(auth::shown_name(identity));
    }
    reply.finish()
}
