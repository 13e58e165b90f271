//! Decides a transaction: compares first, then picks the branches, then checks every operation on them, then carries
//! them out. Malformed requests are refused before.
//!
//! All comparisons and checks, those of nested transactions included, see the state before the transaction; its reads
//! see its own writes. Everything happens at one revision.

use std::cmp::Ordering;

use bytes::Bytes;
use state::{Row, State, Transaction, Work};

use super::reply::{self, OwnPuts};
use super::{Cost, Etcd, header, keys};
use crate::error::Refusal;
use crate::range;
use crate::range::key_range::KeyRange;
use crate::tables::{KEYS, signed};
use crate::wire::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::response_op::Response;
use crate::wire::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp,
    TxnRequest, TxnResponse,
};

/// Ranges that can be compared in the time of reading a row.
const RANGES_PER_COST: u64 = 8;

/// The memory of one operation while the response is sent in pieces: the request, and its place in the response.
const OPERATION_BYTES: usize = 512;

/// The operations that the memory of each such response covers.
const COVERED_OPERATIONS: usize = 256;

/// Answers one range of a transaction.
type ReadRange = fn(&State, &RangeRequest) -> Result<RangeResponse, Refusal>;

/// Whether no branch of the transaction writes.
pub(crate) fn is_read_only(request: &TxnRequest) -> bool {
    operations(request).all(|operation| match &operation.request {
        Some(Request::RequestRange(_)) => true,
        Some(Request::RequestTxn(nested)) => is_read_only(nested),
        Some(Request::RequestPut(_) | Request::RequestDeleteRange(_)) | None => false,
    })
}

/// Whether every read of a read-only transaction is content with what this member knows.
pub(crate) fn is_serializable(request: &TxnRequest) -> bool {
    operations(request).all(|operation| match &operation.request {
        Some(Request::RequestRange(range)) => range.serializable,
        Some(Request::RequestTxn(nested)) => is_serializable(nested),
        Some(Request::RequestPut(_) | Request::RequestDeleteRange(_)) | None => false,
    })
}

/// The newest revision that a read of a transaction asks for; 0 if all ask for the present.
pub(crate) fn newest_revision(request: &TxnRequest) -> i64 {
    let revisions = operations(request).map(|operation| match &operation.request {
        Some(Request::RequestRange(range)) => range.revision,
        Some(Request::RequestTxn(nested)) => newest_revision(nested),
        Some(Request::RequestPut(_) | Request::RequestDeleteRange(_)) | None => 0,
    });
    revisions.max().unwrap_or(0)
}

fn operations(request: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    request.success.iter().chain(&request.failure)
}

/// Answers a transaction from a view, if the branches that its comparisons pick only read; `None` if they write.
///
/// It may have `max_answer_bytes` of keys and values.
pub(crate) fn read(
    state: &State,
    request: &TxnRequest,
    max_answer_bytes: usize,
) -> Option<Result<TxnResponse, Refusal>> {
    let chosen = Branch::new(state, request);
    if let Err(refusal) = chosen.verify_size(state, max_answer_bytes) {
        return Some(Err(refusal));
    }
    let answer = chosen.read(state, range::answer)?;
    Some(answer.map(|response| TxnResponse { header: header(state.revision()), ..response }))
}

/// The response to a transaction that only reads, with empty ranges and an empty header.
pub(crate) fn outline(state: &State, request: &TxnRequest) -> Result<TxnResponse, Refusal> {
    Branch::new(state, request).read(state, |_, _| Ok(RangeResponse::default())).ok_or(Refusal::Unreadable)?
}

/// The memory that such a transaction needs beside the pieces of its response. Its ranges are sorted one at a time.
pub(crate) fn working_bytes(state: &State, request: &TxnRequest) -> usize {
    let mut unvisited = vec![request];
    let mut count: usize = 0;
    let mut sorting_bytes: usize = 0;
    while let Some(request) = unvisited.pop() {
        for operation in operations(request) {
            count += 1;
            match &operation.request {
                Some(Request::RequestRange(read)) => {
                    sorting_bytes = sorting_bytes.max(range::sorting_bytes(read, range::cost(state, read)));
                }
                Some(Request::RequestTxn(nested)) => unvisited.push(nested),
                Some(Request::RequestPut(_) | Request::RequestDeleteRange(_)) | None => {}
            }
        }
    }
    sorting_bytes.saturating_add(count.saturating_sub(COVERED_OPERATIONS) * OPERATION_BYTES)
}

/// Decides and carries out a transaction.
pub(super) fn write(
    transaction: &mut Transaction<'_>,
    request: &TxnRequest,
    limits: &Etcd,
) -> Result<TxnResponse, Refusal> {
    let effort = Cost::of_transaction(transaction.state(), request);
    effort.verify(limits)?;
    let chosen = Branch::new(transaction.state(), request);
    chosen.verify(transaction.state())?;

    let state = transaction.state();
    let most = limits.max_answer_bytes;
    let mut own = OwnPuts::default();
    let stored = chosen.verify_size(state, most)?;
    if chosen.reads() {
        chosen.show_own_puts(state, &mut own, most);
    }
    if own.shown_bytes > most {
        return Err(Refusal::AnswerTooLarge);
    }
    limits.verify_reply(stored + own.shown_bytes + chosen.replaced_weight(state))?;

    if !chosen.touches_deleted(&mut Vec::new()) {
        transaction.allow_postponing();
    } else if effort.deleted > limits.max_deleted_keys {
        return Err(Refusal::TooManyDeletions);
    }

    // Reads of an old revision must not see our writes, even where ours is the only newer one.
    let before = chosen.reads_the_past().then(|| transaction.state().clone());
    let response = chosen.carry_out(transaction, before.as_ref());
    Ok(TxnResponse { header: header(transaction.state().revision()), ..response })
}

/// A transaction whose comparisons are made: the operations that will be carried out.
struct Branch<'r> {
    succeeded: bool,
    steps: Vec<Step<'r>>,
}

enum Step<'r> {
    Range(&'r RangeRequest),
    Put(&'r PutRequest),
    DeleteRange(&'r DeleteRangeRequest),
    Nested(Branch<'r>),
}

impl<'r> Branch<'r> {
    fn new(state: &State, request: &'r TxnRequest) -> Branch<'r> {
        let succeeded = request.compare.iter().all(|compare| holds(state, compare));
        let branch = if succeeded { &request.success } else { &request.failure };
        let step = |operation: &'r RequestOp| match operation.request.as_ref()? {
            Request::RequestRange(request) => Some(Step::Range(request)),
            Request::RequestPut(request) => Some(Step::Put(request)),
            Request::RequestDeleteRange(request) => Some(Step::DeleteRange(request)),
            Request::RequestTxn(request) => Some(Step::Nested(Branch::new(state, request))),
        };
        Branch { succeeded, steps: branch.iter().filter_map(step).collect() }
    }

    fn reads_the_past(&self) -> bool {
        self.steps.iter().any(|step| match step {
            Step::Range(request) => request.revision > 0,
            Step::Nested(nested) => nested.reads_the_past(),
            Step::Put(_) | Step::DeleteRange(_) => false,
        })
    }

    /// Whether a step reads, deletes or puts keys of a range that a step before it deletes. `deleted` holds those ranges.
    fn touches_deleted(&self, deleted: &mut Vec<KeyRange>) -> bool {
        self.steps.iter().any(|step| {
            let (key, range_end) = match step {
                Step::Range(request) if request.revision > 0 => return false,
                Step::Range(request) => (&request.key, &request.range_end),
                Step::Put(request) => (&request.key, &Bytes::new()),
                Step::DeleteRange(request) => (&request.key, &request.range_end),
                Step::Nested(nested) => return nested.touches_deleted(deleted),
            };
            let range = KeyRange::new(key.clone(), range_end.clone());
            Work::add(deleted.len() as u64 / RANGES_PER_COST);
            let touches = deleted.iter().any(|earlier| earlier.overlaps(&range));
            if matches!((step, &range), (Step::DeleteRange(_), KeyRange::Between(..) | KeyRange::From(_))) {
                deleted.push(range);
            }
            touches
        })
    }

    /// The first operation at fault decides what is answered, as in the real server since 3.6.
    fn verify(&self, state: &State) -> Result<(), Refusal> {
        self.steps.iter().try_for_each(|step| match step {
            Step::Put(request) => keys::verify_put(state, request),
            Step::Range(request) => revision_is_there(state, request),
            Step::Nested(nested) => nested.verify(state),
            Step::DeleteRange(_) => Ok(()),
        })
    }

    /// What is read here lies in memory whole until it is sent, so it must not be much. Returns its bytes.
    fn verify_size(&self, state: &State, most: usize) -> Result<usize, Refusal> {
        Some(self.weight(state, most)).filter(|bytes| *bytes <= most).ok_or(Refusal::AnswerTooLarge)
    }

    /// Whether a step may show a range of keys.
    fn reads(&self) -> bool {
        self.steps.iter().any(|step| match step {
            Step::Range(_) => true,
            Step::DeleteRange(request) => request.prev_kv,
            Step::Nested(nested) => nested.reads(),
            Step::Put(_) => false,
        })
    }

    /// Counts what its reads show of its own puts, until that is more than `most`.
    fn show_own_puts(&self, state: &State, own: &mut OwnPuts<'r>, most: usize) {
        for step in &self.steps {
            match step {
                Step::Put(request) => own.put(state, request),
                Step::Range(request) if request.revision <= 0 && !request.count_only => {
                    own.show(&request.key, &request.range_end, request.keys_only, most);
                }
                Step::DeleteRange(request) if request.prev_kv => {
                    own.show(&request.key, &request.range_end, false, most);
                }
                Step::Nested(nested) => nested.show_own_puts(state, own, most),
                Step::Range(_) | Step::DeleteRange(_) => {}
            }
        }
    }

    /// Bytes of keys and values that will be answered with, counted until they are more than `most`.
    fn weight(&self, state: &State, most: usize) -> usize {
        let mut bytes: usize = 0;
        for step in &self.steps {
            let left = most.saturating_sub(bytes);
            bytes += match step {
                Step::Range(request) => range::weight(state, request, left),
                Step::DeleteRange(request) => keys::deleted_weight(state, request, left),
                Step::Nested(nested) => nested.weight(state, left),
                Step::Put(_) => 0,
            };
            if bytes > most {
                break;
            }
        }
        bytes
    }

    /// Bytes of the keys and values that its puts replace and show.
    fn replaced_weight(&self, state: &State) -> usize {
        let weight = |step: &Step<'r>| match step {
            Step::Put(put) => reply::of_put(state, put),
            Step::Nested(nested) => nested.replaced_weight(state),
            _ => 0,
        };
        self.steps.iter().map(weight).sum()
    }

    /// `before` is the state before the transaction, there if any step reads an old revision.
    fn carry_out(&self, transaction: &mut Transaction<'_>, before: Option<&State>) -> TxnResponse {
        let step = |step: &Step<'r>| match step {
            Step::Range(request) => Response::ResponseRange(read_within(transaction, before, request)),
            Step::Put(request) => Response::ResponsePut(keys::apply_put(transaction, request)),
            Step::DeleteRange(request) => Response::ResponseDeleteRange(keys::delete_range(transaction, request)),
            Step::Nested(nested) => Response::ResponseTxn(nested.carry_out(transaction, before)),
        };
        self.respond(self.steps.iter().map(step).collect())
    }

    fn read(&self, state: &State, answer: ReadRange) -> Option<Result<TxnResponse, Refusal>> {
        let mut responses = Vec::with_capacity(self.steps.len());
        for step in &self.steps {
            let response = match step {
                Step::Range(request) => {
                    revision_is_there(state, request).and_then(|()| answer(state, request)).map(Response::ResponseRange)
                }
                Step::Nested(nested) => nested.read(state, answer)?.map(Response::ResponseTxn),
                Step::Put(_) | Step::DeleteRange(_) => return None,
            };
            match response {
                Ok(response) => responses.push(response),
                Err(refusal) => return Some(Err(refusal)),
            }
        }
        Some(Ok(self.respond(responses)))
    }

    /// The header of a nested transaction is there, but empty.
    fn respond(&self, responses: Vec<Response>) -> TxnResponse {
        let header = Some(ResponseHeader::default());
        let responses = responses.into_iter().map(|response| ResponseOp { response: Some(response) }).collect();
        TxnResponse { header, succeeded: self.succeeded, responses }
    }
}

/// Unlike a range of its own, one in a transaction may not ask for a negative revision.
fn revision_is_there(state: &State, request: &RangeRequest) -> Result<(), Refusal> {
    match u64::try_from(request.revision) {
        Ok(0) => Ok(()),
        Ok(revision) if revision > state.revision() => Err(Refusal::FutureRevision),
        Ok(revision) if revision >= state.compacted_of(KEYS) => Ok(()),
        Ok(_) | Err(_) => Err(Refusal::Compacted),
    }
}

fn read_within(transaction: &Transaction<'_>, before: Option<&State>, request: &RangeRequest) -> RangeResponse {
    let now = transaction.state();
    let state = if request.revision > 0 { before.unwrap_or(now) } else { now };
    let mut response =
        range::answer(state, request).expect("the revision was found to be there before the first write");
    response.header = header(now.revision());
    response
}

/// Whether every key of the comparison's range satisfies it. An absent key has zeros everywhere, but no value: no
/// comparison of values holds for it.
fn holds(state: &State, compare: &Compare) -> bool {
    let range = KeyRange::new(compare.key.clone(), compare.range_end.clone());
    let (from, to) = range.bounds();
    let mut rows = state.range(KEYS, from, to);
    let Some((_, first)) = rows.next() else {
        return CompareTarget::try_from(compare.target) != Ok(CompareTarget::Value) && holds_for(compare, None);
    };
    if !holds_for(compare, Some(first)) {
        return false;
    }
    while let Some((_, row)) = rows.next() {
        if !holds_for(compare, Some(row)) {
            return false;
        }
    }
    true
}

/// An absent row compares as zero. Results that nobody knows hold, as they do in the real server.
fn holds_for(compare: &Compare, row: Option<&Row>) -> bool {
    use TargetUnion as Union;
    let target = CompareTarget::try_from(compare.target);
    let union = compare.target_union.as_ref();
    // What is compared with is zero unless it is given under the name of the target.
    let ordering = match (target, union) {
        (Ok(CompareTarget::Value), union) => {
            let wanted: &[u8] = if let Some(Union::Value(wanted)) = union { wanted } else { &[] };
            row.map_or(&[][..], Row::value).cmp(wanted)
        }
        (Ok(target), union) => {
            let wanted = match (target, union) {
                (CompareTarget::Version, Some(Union::Version(wanted)))
                | (CompareTarget::Create, Some(Union::CreateRevision(wanted)))
                | (CompareTarget::Mod, Some(Union::ModRevision(wanted)))
                | (CompareTarget::Lease, Some(Union::Lease(wanted))) => *wanted,
                _ => 0,
            };
            row.map_or(0, |row| number(target, row)).cmp(&wanted)
        }
        (Err(_), _) => Ordering::Equal,
    };

    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}

/// The number that a target names. A value is none.
fn number(target: CompareTarget, row: &Row) -> i64 {
    match target {
        CompareTarget::Version => signed(row.version()),
        CompareTarget::Create => signed(row.created()),
        CompareTarget::Mod => signed(row.modified()),
        CompareTarget::Lease => row.lease().0,
        CompareTarget::Value => 0,
    }
}
