//! Answers a range: the one place where rows are looked up, filtered, sorted and counted, for reads of a committed
//! view and for reads inside a transaction alike.

pub(crate) mod key_range;

use std::ops::ControlFlow;

use bytes::Bytes;
use state::tree::Range;
use state::{HistoryError, RangeAt, Row, State};

use crate::error::Refusal;
use crate::range::key_range::KeyRange;
use crate::tables::{KEYS, key_only, key_value, signed, signed_count};
use crate::wire::etcdserverpb::range_request::{SortOrder, SortTarget};
use crate::wire::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use crate::wire::mvccpb::KeyValue;

/// Answers `request` from `state`. The header says the state's revision; the rest of it is the caller's.
///
/// # Errors
/// [`Refusal::FutureRevision`], [`Refusal::Compacted`].
pub(crate) fn answer(state: &State, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
    answer_up_to(state, request, usize::MAX).map(|(response, _)| response)
}

/// The same, but it takes no further key once those before it have `most` bytes in memory. Returns whether it left keys out for that.
///
/// # Errors
/// As [`answer`].
pub(crate) fn answer_up_to(
    state: &State,
    request: &RangeRequest,
    most: usize,
) -> Result<(RangeResponse, bool), Refusal> {
    if request.range_end.is_empty() && revision_to_read(state, request.revision)?.is_none() {
        return Ok((answer_one(state, request), false));
    }
    let answer = Answer::new(state, request)?;
    let mut kvs = Vec::new();
    let mut bytes = 0;
    let mut is_cut = false;
    let more = answer.each(|kv| {
        is_cut = bytes > most;
        if is_cut {
            return ControlFlow::Break(());
        }
        bytes += size_of::<KeyValue>() + kv.key.len() + kv.value.len();
        kvs.push(kv);
        ControlFlow::Continue(())
    })?;
    Ok((RangeResponse { kvs, more: more || is_cut, ..answer.frame() }, is_cut))
}

/// Answers a request for one key at the newest revision with one look-up. Order and limit change nothing for it.
fn answer_one(state: &State, request: &RangeRequest) -> RangeResponse {
    let row = state.get(KEYS, &request.key);
    let shown = row.filter(|row| !request.count_only && Filter::new(request).keeps(row));
    let entry = |row| {
        let key = request.key.clone();
        if request.keys_only { key_only(key, row) } else { key_value(key, row) }
    };
    RangeResponse {
        header: Some(ResponseHeader { revision: signed(state.revision()), ..ResponseHeader::default() }),
        kvs: shown.map_or_else(Vec::new, |row| vec![entry(row)]),
        count: i64::from(row.is_some()),
        more: false,
    }
}

/// An answer that gives its keys one after the other, as often as it is asked, so that it need not lie in memory whole.
/// Only what is sorted by something else than its keys is gathered first, without the values.
pub(crate) struct Answer<'s> {
    state: &'s State,
    range: KeyRange,
    /// `None`: the newest.
    revision: Option<u64>,
    plan: Plan,
    count: usize,
    keys_only: bool,
    count_only: bool,
    sorted: Option<Vec<(Bytes, Row)>>,
}

impl<'s> Answer<'s> {
    /// # Errors
    /// [`Refusal::FutureRevision`], [`Refusal::Compacted`].
    pub(crate) fn new(state: &'s State, request: &RangeRequest) -> Result<Answer<'s>, Refusal> {
        let revision = revision_to_read(state, request.revision)?;
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let count = count(state, &range, revision)?;
        let plan = Plan::new(request, revision.is_none());
        let count_only = request.count_only || count == 0;
        let sorted = if plan.sort.is_some() && !count_only {
            let mut found = plan.collect(Rows::new(state, &range, revision)?);
            plan.sort(&mut found);
            Some(found)
        } else {
            None
        };
        let keys_only = request.keys_only;
        Ok(Answer { state, range, revision, plan, count, keys_only, count_only, sorted })
    }

    /// What is known before the keys are: revision and count.
    pub(crate) fn frame(&self) -> RangeResponse {
        RangeResponse {
            header: Some(ResponseHeader { revision: signed(self.state.revision()), ..ResponseHeader::default() }),
            count: signed_count(self.count),
            ..RangeResponse::default()
        }
    }

    /// Tells the keys in their order until `tell` has enough. Returns whether the limit leaves some out.
    ///
    /// # Errors
    /// [`Refusal::Compacted`].
    pub(crate) fn each(&self, mut tell: impl FnMut(KeyValue) -> ControlFlow<()>) -> Result<bool, Refusal> {
        if self.count_only {
            return Ok(false);
        }

        let limit = self.plan.limit.unwrap_or(usize::MAX);
        if let Some(sorted) = &self.sorted {
            for (key, row) in sorted.iter().take(limit) {
                if tell(self.entry(key.clone(), row)).is_break() {
                    break;
                }
            }
            return Ok(sorted.len() > limit);
        }

        let mut rows = Rows::new(self.state, &self.range, self.revision)?;
        let mut told = 0;
        while let Some((key, row)) = rows.next(self.plan.backward) {
            if !self.plan.filter.keeps(row) {
                continue;
            }
            if told == limit {
                return Ok(true);
            }
            told += 1;
            if tell(self.entry(Bytes::copy_from_slice(key), row)).is_break() {
                break;
            }
        }
        Ok(false)
    }

    fn entry(&self, key: Bytes, row: &Row) -> KeyValue {
        if self.keys_only { key_only(key, row) } else { key_value(key, row) }
    }
}

/// What the keys and values of a range weigh, up to `most`, beyond which nothing is read.
pub(crate) fn weight(state: &State, request: &RangeRequest, most: usize) -> usize {
    let Ok(answer) = Answer::new(state, request) else { return 0 };
    let mut bytes = 0;
    let weighed = answer.each(|kv| {
        bytes +=
            (KEY_OVERHEAD_BYTES + kv.key.len() + kv.value.len()).max(prost::encoding::message::encoded_len(2, &kv));
        if bytes > most { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    weighed.map_or(0, |_| bytes)
}

/// The numbers of one key in an answer, if they are not unusually long.
pub(crate) const KEY_OVERHEAD_BYTES: usize = 24;

/// Memory that each key takes while a range is sorted.
const SORTED_KEY_BYTES: usize = 128;

/// The memory that sorting takes for a request that costs `cost`.
pub(crate) fn sorting_bytes(request: &RangeRequest, cost: usize) -> usize {
    let is_sorted = Plan::new(request, request.revision <= 0).sort.is_some() && !request.count_only;
    if is_sorted { cost.saturating_mul(SORTED_KEY_BYTES) } else { 0 }
}

/// How many keys answering `request` has to visit at most: what it costs.
pub(crate) fn cost(state: &State, request: &RangeRequest) -> usize {
    if request.range_end.is_empty() {
        return 1;
    }
    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let (from, to) = range.bounds();
    // At an old revision it takes a walk only to count them.
    if matches!(revision_to_read(state, request.revision), Ok(Some(_))) {
        return state.count_versions(KEYS, from, to);
    }
    if request.count_only {
        return 1;
    }
    let live = state.count(KEYS, from, to);
    Plan::new(request, true).fetch.map_or(live, |fetch| fetch.min(live))
}

/// The wanted revision, `None` for the newest.
fn revision_to_read(state: &State, wanted: i64) -> Result<Option<u64>, Refusal> {
    match u64::try_from(wanted) {
        Err(_) | Ok(0) => Ok(None),
        Ok(wanted) if wanted > state.revision() => Err(Refusal::FutureRevision),
        Ok(wanted) if wanted < state.compacted_of(KEYS) => Err(Refusal::Compacted),
        Ok(wanted) => Ok((wanted < state.revision()).then_some(wanted)),
    }
}

fn count(state: &State, range: &KeyRange, revision: Option<u64>) -> Result<usize, Refusal> {
    let (from, to) = range.bounds();
    match revision {
        None => Ok(state.count(KEYS, from, to)),
        Some(revision) => state.count_at(KEYS, from, to, revision).map_err(|error| of_history(&error)),
    }
}

/// What the API makes of history that is not there.
fn of_history(error: &HistoryError) -> Refusal {
    match error {
        HistoryError::Compacted { .. } => Refusal::Compacted,
        HistoryError::Future { .. } => Refusal::FutureRevision,
    }
}

/// How many rows to read, which to keep, and in which order to give them.
struct Plan {
    /// Walk from the last key to the first: the one order that needs no sorting besides the natural one.
    backward: bool,
    /// Read no more than this many; `None` reads all.
    fetch: Option<usize>,
    filter: Filter,
    /// What to sort by after reading; `None` leaves the order of the walk.
    sort: Option<(SortTarget, Direction)>,
    /// Give no more than this many.
    limit: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Ascending,
    Descending,
}

impl Plan {
    fn new(request: &RangeRequest, newest: bool) -> Plan {
        let target = request.sort_target();
        let order = request.sort_order();
        let natural = target == SortTarget::Key && order != SortOrder::Descend;
        // Old revisions can be walked in one direction only.
        let backward = target == SortTarget::Key && order == SortOrder::Descend && newest;
        let direction = match order {
            SortOrder::Descend => Direction::Descending,
            SortOrder::None | SortOrder::Ascend => Direction::Ascending,
        };
        let filter = Filter::new(request);
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        // A target without an order sorts only what the limit leaves of the keys: the real server does so.
        let limited_walk = natural || backward || order == SortOrder::None;
        Plan {
            backward,
            fetch: if limited_walk && filter.absent { limit.map(|limit| limit.saturating_add(1)) } else { None },
            filter,
            sort: (!natural && !backward).then_some((target, direction)),
            limit,
        }
    }

    fn collect(&self, mut rows: Rows<'_>) -> Vec<(Bytes, Row)> {
        let most = self.fetch.unwrap_or(usize::MAX);
        let mut found = Vec::new();
        while found.len() < most
            && let Some((key, row)) = rows.next(self.backward)
        {
            if self.filter.keeps(row) {
                found.push((Bytes::copy_from_slice(key), row.clone()));
            }
        }
        found
    }

    /// Rows that are equal in what is sorted by stay in the order of their keys.
    fn sort(&self, found: &mut [(Bytes, Row)]) {
        let Some((target, direction)) = self.sort else { return };
        let compare = |(left_key, left): &(Bytes, Row), (right_key, right): &(Bytes, Row)| match target {
            SortTarget::Key => left_key.cmp(right_key),
            SortTarget::Version => left.version().cmp(&right.version()),
            SortTarget::Create => left.created().cmp(&right.created()),
            SortTarget::Mod => left.modified().cmp(&right.modified()),
            SortTarget::Value => left.value().cmp(right.value()),
        };
        match direction {
            Direction::Ascending => found.sort_by(compare),
            Direction::Descending => found.sort_by(|left, right| compare(right, left)),
        }
    }
}

/// Rows between two bounds, now or as they were.
enum Rows<'a> {
    Now(Range<'a, Row>),
    Then(Box<RangeAt<'a>>),
}

impl<'a> Rows<'a> {
    fn new(state: &'a State, range: &KeyRange, revision: Option<u64>) -> Result<Rows<'a>, Refusal> {
        let (from, to) = range.bounds();
        match revision {
            None => Ok(Rows::Now(state.range(KEYS, from, to))),
            Some(revision) => {
                let rows = state.range_at(KEYS, from, to, revision).map_err(|error| of_history(&error))?;
                Ok(Rows::Then(Box::new(rows)))
            }
        }
    }

    fn next(&mut self, backward: bool) -> Option<(&[u8], &Row)> {
        match self {
            Rows::Now(rows) => {
                if backward {
                    rows.next_back()
                } else {
                    rows.next()
                }
            }
            Rows::Then(rows) => rows.next(),
        }
    }
}

/// The four bounds on revisions; 0 in the request is no bound.
struct Filter {
    modified: (i64, i64),
    created: (i64, i64),
    /// No bound is given. One that leaves nothing out is given all the same: everything is sorted before the limit then.
    absent: bool,
}

impl Filter {
    fn new(request: &RangeRequest) -> Filter {
        let bounds =
            |min: i64, max: i64| (if min == 0 { i64::MIN } else { min }, if max == 0 { i64::MAX } else { max });
        Filter {
            modified: bounds(request.min_mod_revision, request.max_mod_revision),
            created: bounds(request.min_create_revision, request.max_create_revision),
            absent: [
                request.min_mod_revision,
                request.max_mod_revision,
                request.min_create_revision,
                request.max_create_revision,
            ] == [0; 4],
        }
    }

    fn keeps(&self, row: &Row) -> bool {
        let within = |(min, max): (i64, i64), revision: u64| (min..=max).contains(&signed(revision));
        within(self.modified, row.modified()) && within(self.created, row.created())
    }
}

#[cfg(test)]
mod tests;
