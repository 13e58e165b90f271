//! A connection's answers: what the member's results become for the client. [`super`] states their order.

use bytes::BufMut;
use node::{Failure, Reason};
use tracing::{info, warn};

use super::queue::{Answer, QueuedRequest, Stage};
use super::{Client, READ_OUTPUT_BYTES};
use crate::command::CommandReply;
use crate::error::Code;
use crate::serve::long_list::{PIECE_BYTES, UnsentResponse};
use crate::serve::memory::UNCHARGED_BYTES;
use crate::serve::reconfigure::ReconfigError;
use crate::wire::{OpCode, ReplyHeader, begin_reply};

impl Client {
    /// The answer for the request at the head of the queue came.
    pub(super) async fn complete(&mut self, answer: Answer) {
        let Some(mut waiting) = self.queue.take_head() else { return };
        if let (Stage::AfterBarrier { query, .. }, Answer::Synced(Ok(_))) = (&waiting.state, &answer) {
            waiting.state = Stage::Read(query.clone());
            return self.queue.put_back(waiting);
        }

        self.finish(&mut waiting);
        if let (Stage::Decided { opcode, pending, audit, .. }, Answer::Decided(decided)) = (&mut waiting.state, &answer)
        {
            crate::serve::audit::end(std::mem::take(audit), self, *opcode, pending.operation(), decided);
        }

        let QueuedRequest { xid, weight, state, .. } = waiting;
        match (state, answer) {
            (Stage::Decided { opcode, namespace, .. }, Answer::Decided(Ok(reply))) => {
                let (code, zxid, body) = CommandReply::parts(&reply.bytes).expect("the leader answers with a decision");
                // A refusal that was decided in the background saw a revision that the state need not reach.
                let zxid = zxid.min(crate::tables::zxid(reply.view.revision()));

                if code == Code::QuotaExceeded.number() {
                    self.shared.counters.note_quota_error(namespace.as_deref().unwrap_or_default());
                }
                // A failed operation has its code in the body, so this code in the header stands for the limit of work.
                if opcode == OpCode::Multi && code == Code::BadArguments.number() {
                    self.client_info().meter.note_limit("the fixed limit of work in one transaction");
                }
                // The leader has one code for all faults of an ACL.
                if code == Code::InvalidAcl.number() && weight > crate::auth::LIST_BYTES_MAX {
                    self.client_info().meter.note_limit("the fixed limit of 1 MiB for an ACL");
                }

                self.tell_decision(opcode, ReplyHeader { xid, zxid, code }, body).await;
            }
            (Stage::Synced { path, .. }, Answer::Synced(Ok(view))) => {
                let mut body = crate::wire::Writer::new();
                body.string(&path);
                // The barrier was raised when the request came: a write before it may be newer, and is seen already.
                let zxid = crate::tables::zxid(view.revision()).max(self.seen);
                self.answer_after_events(xid, zxid, Code::Ok, &body.finish()).await;
            }
            (Stage::Reconfigured { .. }, Answer::Reconfigured(Ok((zxid, record)))) => {
                self.answer_after_events(xid, zxid.max(self.seen), Code::Ok, &record).await;
            }
            (Stage::Reconfigured { .. }, Answer::Reconfigured(Err(ReconfigError::Refused(code)))) => {
                self.answer(xid, self.seen, code, &[]);
            }
            // Decided in its turn, and nothing was changed: the connection goes on. Clients older than ZooKeeper 3.7 do not
            // know the code of its quotas: kazoo up to 2.8 waits for ever when it gets it.
            (
                Stage::Decided { opcode, .. },
                Answer::Decided(Err(Failure::NotApplied(
                    Reason::OverQuota { .. } | Reason::NoSpace { .. } | Reason::Panicked,
                ))),
            ) => {
                let refused = ReplyHeader { xid, zxid: self.seen, code: Code::SystemError.number() };
                self.tell_decision(opcode, refused, &[]).await;
            }
            // Nothing was changed, and asking again would not help: who asks is told before the connection ends.
            (
                _,
                Answer::Decided(Err(
                    failure @ Failure::NotApplied(Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. }),
                )),
            ) => {
                warn!(%failure, session = %self.binding.session, "request refused, connection closed");
                self.answer(xid, self.seen, Code::BadArguments, &[]);
                self.close("a request was too large");
            }
            (
                _,
                Answer::Decided(Err(failure))
                | Answer::Synced(Err(failure))
                | Answer::Reconfigured(Err(ReconfigError::Failed(failure))),
            ) => {
                info!(%failure, session = %self.binding.session, "request failed, connection closed");
                self.client_info().meter.count_refusal();
                self.close("a request failed");
            }
            _ => unreachable!("what is awaited is what the head of the queue waits for"),
        }
    }

    async fn tell_decision(&mut self, opcode: OpCode, header: ReplyHeader, body: &[u8]) {
        let ReplyHeader { xid, zxid, code } = header;
        if code == Code::SessionMoved.number() {
            return self.close("its session moved to another connection");
        }
        self.settle(zxid).await;
        self.answer_number(xid, zxid, code, body);
        if code == Code::SessionExpired.number() {
            self.close("its session expired");
        } else if opcode == OpCode::CloseSession {
            self.close("the client closed its session");
        }
    }

    /// Answers with what a state of this revision showed.
    pub(in crate::serve) async fn answer_after_events(&mut self, xid: i32, zxid: i64, code: Code, body: &[u8]) {
        self.settle(zxid).await;
        self.answer(xid, zxid, code, body);
    }

    pub(in crate::serve) fn answer(&mut self, xid: i32, zxid: i64, code: Code, body: &[u8]) {
        self.answer_number(xid, zxid, code.number(), body);
    }

    /// Answers a plain read with a body in several parts, and counts it against [`READ_OUTPUT_BYTES`].
    pub(in crate::serve) fn answer_in_parts<const N: usize>(
        &mut self,
        xid: i32,
        zxid: i64,
        code: Code,
        parts: [&[u8]; N],
    ) {
        let before = self.out.len();
        if self.begin_answer(xid, zxid, code.number(), parts.iter().map(|part| part.len()).sum()) {
            for part in parts {
                self.out.extend_from_slice(part);
            }
        }
        self.output.read_bytes += self.out.len() - before;
    }

    fn answer_number(&mut self, xid: i32, zxid: i64, code: i32, body: &[u8]) {
        if self.begin_answer(xid, zxid, code, body.len()) {
            self.out.extend_from_slice(body);
        }
    }

    /// Writes the header of an answer whose body has so many bytes. Says whether the body is to follow.
    fn begin_answer(&mut self, xid: i32, zxid: i64, code: i32, bytes: usize) -> bool {
        if self.has_lost_events {
            return false;
        }
        if code != Code::Ok.number() && code != Code::NoNode.number() {
            self.client_info().meter.count_refusal();
            self.was_denied = code == Code::NoAuth.number();
        }
        self.seen = self.seen.max(zxid);
        begin_reply(&mut self.out, ReplyHeader { xid, zxid, code }, bytes);
        self.counts.last_zxid = Some(zxid);
        self.counts.sent(bytes);
        true
    }

    /// Begins to answer with bytes that leave piece by piece.
    pub(in crate::serve) async fn answer_at_length(&mut self, xid: i32, zxid: i64, rest: UnsentResponse, bytes: usize) {
        self.settle(zxid).await;
        if !self.begin_answer(xid, zxid, Code::Ok.number(), bytes) {
            return;
        }
        if let UnsentResponse::List(list) = &rest {
            list.begin(&mut self.out);
        }
        self.rest = Some(rest);
    }

    /// Appends more of a long answer that has begun, unless the client has enough to read.
    pub(super) fn write_on(&mut self) {
        if self.out.len() >= self.uncharged(READ_OUTPUT_BYTES) || self.closing.is_some() {
            return;
        }
        let piece_bytes = self.uncharged(PIECE_BYTES);
        let room = self.uncharged(UNCHARGED_BYTES) - self.out.len();
        let is_unfinished = match &mut self.rest {
            None => return,
            Some(UnsentResponse::List(list)) => list.write(&mut self.out, piece_bytes),
            Some(UnsentResponse::Whole { bytes, .. }) => {
                self.out.put_slice(&bytes.split_to(bytes.len().min(room)));
                !bytes.is_empty()
            }
        };
        if !is_unfinished {
            self.rest = None;
            self.delays.output = std::time::Duration::ZERO;
        }
    }
}
