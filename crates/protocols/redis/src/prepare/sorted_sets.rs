//! Commands on sorted sets, for the timeouts of fair locks and semaphores.

use std::ops::Range;

use bytes::Bytes;
use resp::{Value, Version, errors};
use state::Row;

use super::arguments::{double, integer, is, option, places};
use super::keyspace::{Elements, Reader, Ttl, Writer};
use super::limits::PACKED_ELEMENTS;
use super::{Outcome, Refusal};
use crate::tables::{Data, Shape};

/// A score and a member. No score is NaN, so they have a total order.
type Element<'a> = (f64, &'a [u8]);
pub(super) type SortedSet<'a> = Elements<Element<'a>>;

/// A range of scores.
#[derive(Clone, Copy)]
struct Scores {
    least: ScoreBound,
    most: ScoreBound,
}

#[derive(Clone, Copy)]
struct ScoreBound {
    score: f64,
    is_included: bool,
}

/// A missing key is an empty sorted set.
pub(super) fn sorted_set<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<SortedSet<'r>> {
    match reader.data(row)? {
        None => Ok(SortedSet::Packed(Vec::new())),
        Some(Data::SortedSet(elements)) => Ok(SortedSet::Packed(elements)),
        Some(Data::Spread(spread)) if spread.shape == Shape::SortedSet => Ok(SortedSet::Spread(spread)),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

fn place(reader: &Reader<'_>, elements: &[Element<'_>], member: &[u8]) -> Outcome<Option<usize>> {
    reader.spend_on_search(elements.len(), member)?;
    Ok(elements.iter().position(|(_, present)| *present == member))
}

pub(super) fn score_of(reader: &Reader<'_>, elements: &SortedSet<'_>, member: &[u8]) -> Outcome<Option<f64>> {
    match elements {
        SortedSet::Packed(elements) => Ok(place(reader, elements, member)?.map(|place| elements[place].0)),
        SortedSet::Spread(spread) => reader.spend(0).map(|()| spread.score(reader.state, member)),
    }
}

/// The places of the members with these scores.
fn between(reader: &Reader<'_>, elements: &SortedSet<'_>, scores: Scores) -> Range<usize> {
    let rank = |bound: f64, counts_equal: bool| match elements {
        SortedSet::Packed(elements) => {
            elements.partition_point(|(score, _)| if counts_equal { *score <= bound } else { *score < bound })
        }
        SortedSet::Spread(spread) => spread.rank(reader.state, bound, counts_equal),
    };
    let Scores { least, most } = scores;
    let end = rank(most.score, most.is_included);
    rank(least.score, !least.is_included).min(end)..end
}

pub(super) fn at(reader: &Reader<'_>, elements: &SortedSet<'_>, places: Range<usize>) -> Vec<(f64, Bytes)> {
    match elements {
        SortedSet::Packed(elements) => {
            elements[places].iter().map(|(score, member)| (*score, Bytes::copy_from_slice(member))).collect()
        }
        SortedSet::Spread(spread) => spread.scored(reader.state, places),
    }
}

fn remove(writer: &mut Writer<'_, '_>, elements: &mut SortedSet<'_>, member: &[u8]) -> Outcome<()> {
    match elements {
        SortedSet::Packed(elements) => {
            if let Some(place) = place(&writer.reader(), elements, member)? {
                elements.remove(place);
            }
        }
        SortedSet::Spread(spread) => {
            writer.reader().spend(0)?;
            spread.remove_member(writer.transaction, member);
        }
    }
    Ok(())
}

/// `present` is the member's score so far.
fn set<'a>(writer: &mut Writer<'_, '_>, elements: &mut SortedSet<'a>, present: Option<f64>, new: Element<'a>) {
    let (score, member) = new;
    match elements {
        SortedSet::Packed(elements) => {
            if let Some(present) = present {
                elements.remove(elements.partition_point(|element| *element < (present, member)));
            }
            elements.insert(elements.partition_point(|element| *element < new), new);
        }
        SortedSet::Spread(spread) => spread.set_score(writer.transaction, member, present, score),
    }
}

fn score(word: &[u8]) -> Outcome<f64> {
    double(word).ok_or_else(|| Refusal::error("ERR value is not a valid float"))
}

/// A `(` before a bound excludes it.
fn scores(least: &[u8], most: &[u8]) -> Outcome<Scores> {
    let bound = |word: &[u8]| match word.strip_prefix(b"(") {
        Some(number) => double(number).map(|score| ScoreBound { score, is_included: false }),
        None => double(word).map(|score| ScoreBound { score, is_included: true }),
    };
    let (least, most) = bound(least).zip(bound(most)).ok_or_else(|| Refusal::error("ERR min or max is not a float"))?;
    Ok(Scores { least, most })
}

pub(super) fn zscore(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    let elements = sorted_set(reader, row.as_ref())?;
    Ok(score_of(reader, &elements, &arguments[1])?.map_or(Value::Null, Value::Double))
}

pub(super) fn zrank(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let has_score = match &arguments[2..] {
        [] => false,
        [word] if is(word, "withscore") => true,
        [_] => return Err(Refusal::syntax()),
        _ => return Err(errors::wrong_arity("zrank").into()),
    };
    let member = &arguments[1][..];
    let row = reader.row(&arguments[0])?;
    let elements = sorted_set(reader, row.as_ref())?;
    let Some(score) = score_of(reader, &elements, member)? else {
        return Ok(if has_score { Value::NullArray } else { Value::Null });
    };

    let rank = Value::count(match &elements {
        SortedSet::Packed(elements) => elements.partition_point(|element| *element < (score, member)),
        SortedSet::Spread(spread) => spread.place(reader.state, score, member),
    });
    Ok(if has_score { Value::Array(vec![rank, Value::Double(score)]) } else { rank })
}

pub(super) fn zcard(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    Ok(Value::count(sorted_set(reader, row.as_ref())?.len()))
}

pub(super) fn zcount(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let scores = scores(&arguments[1], &arguments[2])?;
    let row = reader.row(&arguments[0])?;
    Ok(Value::count(between(reader, &sorted_set(reader, row.as_ref())?, scores).len()))
}

/// The options of `ZADD`.
#[derive(Clone, Copy, Default)]
struct AddOptions {
    only_new: bool,
    only_present: bool,
    only_greater: bool,
    only_less: bool,
    counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// The options, and the scores and members behind them.
    fn parse(mut words: &[Bytes]) -> Outcome<(AddOptions, &[Bytes])> {
        let mut options = AddOptions::default();
        while let Some(name) = words.first().and_then(|word| option(word, &["nx", "xx", "gt", "lt", "ch", "incr"])) {
            *match name {
                "nx" => &mut options.only_new,
                "xx" => &mut options.only_present,
                "gt" => &mut options.only_greater,
                "lt" => &mut options.only_less,
                "ch" => &mut options.counts_changes,
                _ => &mut options.increments,
            } = true;
            words = &words[1..];
        }

        let exclusive = [options.only_new, options.only_greater, options.only_less];
        if words.is_empty() || !words.len().is_multiple_of(2) {
            Err(Refusal::syntax())
        } else if options.only_new && options.only_present {
            Err(Refusal::error("ERR XX and NX options at the same time are not compatible"))
        } else if exclusive.into_iter().filter(|is_given| *is_given).count() > 1 {
            Err(Refusal::error("ERR GT, LT, and/or NX options at the same time are not compatible"))
        } else if options.increments && words.len() > 2 {
            Err(Refusal::error("ERR INCR option supports a single increment-element pair"))
        } else {
            Ok((options, words))
        }
    }

    /// A member's new score. `None` if the options leave the member as it is.
    fn new_score(self, present: Option<f64>, given: f64) -> Outcome<Option<f64>> {
        let Some(present) = present else { return Ok((!self.only_present).then_some(given)) };
        if self.only_new {
            return Ok(None);
        }
        let score = if self.increments { present + given } else { given };
        if score.is_nan() {
            return Err(Refusal::error("ERR resulting score is not a number (NaN)"));
        }
        let is_refused = (self.only_greater && score <= present) || (self.only_less && score >= present);
        Ok((!is_refused).then_some(score))
    }
}

fn add(writer: &mut Writer<'_, '_>, key: &[u8], options: AddOptions, pairs: &[Bytes]) -> Outcome {
    let given = pairs.chunks(2).map(|pair| {
        writer.reader().spend(0)?;
        Ok((score(&pair[0])?, &pair[1][..]))
    });
    let given = given.collect::<Outcome<Vec<Element<'_>>>>()?;

    let mut added = 0;
    let mut changed = 0;
    let mut last_score = None;
    // In parts, so that the sorted set is spread before searches in its row take long.
    for part in given.chunks(PACKED_ELEMENTS) {
        let row = writer.reader().row(key)?;
        let mut elements = sorted_set(&writer.reader(), row.as_ref())?;

        let changed_before = changed;
        for &(given, member) in part {
            let present = score_of(&writer.reader(), &elements, member)?;
            // Only an increment can fail here, and it is the only pair of its command.
            last_score = options.new_score(present, given)?;
            if let Some(score) = last_score.filter(|score| Some(*score) != present) {
                set(writer, &mut elements, present, (score, member));
                added += usize::from(present.is_none());
                changed += 1;
            }
        }

        if changed > changed_before {
            writer.put(key, row.as_ref(), &elements.into_data(Data::SortedSet), Ttl::Keep)?;
        }
    }

    if options.increments {
        return Ok(last_score.map_or(Value::Null, Value::Double));
    }
    Ok(Value::count(if options.counts_changes { changed } else { added }))
}

pub(super) fn zadd(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let (options, pairs) = AddOptions::parse(&arguments[1..])?;
    add(writer, &arguments[0], options, pairs)
}

pub(super) fn zincrby(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    add(writer, &arguments[0], AddOptions { increments: true, ..AddOptions::default() }, &arguments[1..])
}

/// Stores the elements that `remove` leaves, and counts the others.
fn shrink(
    writer: &mut Writer<'_, '_>,
    key: &[u8],
    remove: impl FnOnce(&mut Writer<'_, '_>, &mut SortedSet<'_>) -> Outcome<()>,
) -> Outcome {
    let row = writer.reader().row(key)?;
    let mut elements = sorted_set(&writer.reader(), row.as_ref())?;
    let before = elements.len();
    remove(writer, &mut elements)?;
    let removed = before - elements.len();
    if removed > 0 {
        writer.put(key, row.as_ref(), &elements.into_data(Data::SortedSet), Ttl::Keep)?;
    }
    Ok(Value::count(removed))
}

pub(super) fn zrem(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    shrink(writer, &arguments[0], |writer, elements| {
        arguments[1..].iter().try_for_each(|member| remove(writer, elements, member))
    })
}

pub(super) fn zremrangebyscore(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let scores = scores(&arguments[1], &arguments[2])?;
    shrink(writer, &arguments[0], |writer, elements| {
        let places = between(&writer.reader(), elements, scores);
        remove_places(writer, elements, places)
    })
}

pub(super) fn zremrangebyrank(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let start = integer(&arguments[1])?;
    let stop = integer(&arguments[2])?;
    shrink(writer, &arguments[0], |writer, elements| {
        let places = places(start, stop, elements.len());
        remove_places(writer, elements, places)
    })
}

fn remove_places(writer: &mut Writer<'_, '_>, elements: &mut SortedSet<'_>, places: Range<usize>) -> Outcome<()> {
    if let SortedSet::Packed(elements) = elements {
        elements.drain(places);
        return Ok(());
    }
    let unwanted = at(&writer.reader(), elements, places);
    unwanted.iter().try_for_each(|(_, member)| remove(writer, elements, member))
}

/// The options of `ZRANGE` and its older forms.
#[derive(Clone, Copy, Default)]
struct RangeOptions {
    is_by_score: bool,
    is_reversed: bool,
    has_scores: bool,
    /// An offset and a count. A negative count means all.
    limit: Option<(i64, i64)>,
}

impl RangeOptions {
    /// Adds the options in `words`. The command allows those in `names`.
    fn parse(mut self, words: &[Bytes], names: &[&'static str]) -> Outcome<RangeOptions> {
        let mut words = words.iter();
        while let Some(word) = words.next() {
            match option(word, names) {
                Some("withscores") => self.has_scores = true,
                Some("byscore") if !self.is_by_score => self.is_by_score = true,
                Some("rev") if !self.is_reversed => self.is_reversed = true,
                Some("limit") => {
                    let (offset, count) = words.next().zip(words.next()).ok_or_else(Refusal::syntax)?;
                    self.limit = Some((integer(offset)?, integer(count)?));
                }
                _ => return Err(Refusal::syntax()),
            }
        }
        if !self.is_by_score && self.limit.is_some_and(|(_, count)| count != -1) {
            let line = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
            return Err(Refusal::error(line));
        }
        Ok(self)
    }
}

fn range(reader: &Reader<'_>, arguments: &[Bytes], options: RangeOptions) -> Outcome {
    let from = &arguments[1];
    let to = &arguments[2];
    let (scores, ranks) = match options {
        RangeOptions { is_by_score: false, .. } => (None, (integer(from)?, integer(to)?)),
        RangeOptions { is_reversed: false, .. } => (Some(scores(from, to)?), (0, -1)),
        RangeOptions { .. } => (Some(scores(to, from)?), (0, -1)),
    };

    let row = reader.row(&arguments[0])?;
    let elements = sorted_set(reader, row.as_ref())?;
    let length = elements.len();

    // Ranks and offsets count in the direction of the reply.
    let turned =
        |places: Range<usize>| if options.is_reversed { length - places.end..length - places.start } else { places };
    let ranked = scores.map_or(places(ranks.0, ranks.1, length), |scores| turned(between(reader, &elements, scores)));
    let (offset, count) = match options.limit {
        Some(limit) if options.is_by_score => limit,
        _ => (0, -1),
    };
    let all_if_negative = |number: i64| usize::try_from(number).unwrap_or(usize::MAX);
    let start = ranked.start.saturating_add(all_if_negative(offset)).min(ranked.end);

    let mut found = at(reader, &elements, turned(start..start.saturating_add(all_if_negative(count)).min(ranked.end)));
    if options.is_reversed {
        found.reverse();
    }

    if options.has_scores && !found.is_empty() {
        return Ok(Value::Map(
            found.into_iter().map(|(score, member)| (Value::Bulk(member), Value::Double(score))).collect(),
        ));
    }
    Ok(Value::Array(found.into_iter().map(|(_, member)| Value::Bulk(member)).collect()))
}

pub(super) fn zrange(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let options = RangeOptions::default().parse(&arguments[3..], &["withscores", "limit", "byscore", "rev"])?;
    range(reader, arguments, options)
}

pub(super) fn zrevrange(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let options = RangeOptions { is_reversed: true, ..RangeOptions::default() };
    range(reader, arguments, options.parse(&arguments[3..], &["withscores", "limit"])?)
}

pub(super) fn zrangebyscore(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let options = RangeOptions { is_by_score: true, ..RangeOptions::default() };
    range(reader, arguments, options.parse(&arguments[3..], &["withscores", "limit"])?)
}

/// A reply in the shape that a connection's version has.
///
/// Members with scores travel as a map of doubles, which RESP2 and scripts flatten. RESP3 has an array of pairs in its place.
pub(crate) fn for_version(reply: Value, version: Version) -> Value {
    let nest = |reply| match reply {
        Value::Map(pairs) if matches!(pairs.first(), Some((_, Value::Double(_)))) => {
            Value::Array(pairs.into_iter().map(|(member, score)| Value::Array(vec![member, score])).collect())
        }
        other => other,
    };
    match (version, reply) {
        (Version::Resp2, reply) => reply,
        // The replies of an `EXEC`.
        (Version::Resp3, Value::Array(replies)) => Value::Array(replies.into_iter().map(nest).collect()),
        (Version::Resp3, reply) => nest(reply),
    }
}
