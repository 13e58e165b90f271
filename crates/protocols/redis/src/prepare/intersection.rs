//! `ZINTERSTORE`, by which a semaphore drops the weights of its expired holders.

use bytes::Bytes;
use resp::Value;

use super::arguments::{double, integer, option};
use super::keyspace::{Reader, Ttl, Writer};
use super::sorted_sets::{SortedSet, at, score_of, sorted_set};
use super::{Outcome, Refusal};
use crate::tables::Data;

/// Joins the score so far with that of the next sorted set.
type Aggregate = fn(f64, f64) -> f64;

fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

const SUM: Aggregate = |score, next| zero_if_nan(score + next);

/// The weight of each of `count` sorted sets, and the aggregate.
fn options(reader: &Reader<'_>, mut words: &[Bytes], count: usize) -> Outcome<(Vec<f64>, Aggregate)> {
    let mut weights = vec![1.0; count];
    let mut aggregate = SUM;
    while let [name, rest @ ..] = words {
        let is_weights = option(name, &["weights", "aggregate"]).ok_or_else(Refusal::syntax)? == "weights";
        let values;
        (values, words) = rest.split_at_checked(if is_weights { count } else { 1 }).ok_or_else(Refusal::syntax)?;
        if is_weights {
            for (weight, word) in weights.iter_mut().zip(values) {
                reader.spend(0)?;
                *weight = double(word).ok_or_else(|| Refusal::error("ERR weight value is not a float"))?;
            }
            continue;
        }
        aggregate = match option(&values[0], &["sum", "min", "max"]).ok_or_else(Refusal::syntax)? {
            "sum" => SUM,
            "min" => |score, next| if next < score { next } else { score },
            _ => |score, next| if next > score { next } else { score },
        };
    }
    Ok((weights, aggregate))
}

/// The members of all sorted sets, by score and then by member. The smallest one is read first, as in Redis: that order decides a sum.
fn intersect(reader: &Reader<'_>, keys: &[Bytes], words: &[Bytes]) -> Outcome<Vec<(f64, Bytes)>> {
    let rows = keys.iter().map(|key| reader.row(key)).collect::<Outcome<Vec<_>>>()?;
    let mut sets = Vec::new();
    for row in &rows {
        let set = sorted_set(reader, row.as_ref())?;
        // All of them stay in memory together.
        reader.spend(if matches!(set, SortedSet::Packed(_)) { set.len() } else { 0 })?;
        sets.push(set);
    }

    let (weights, aggregate) = options(reader, words, keys.len())?;
    let mut sources: Vec<_> = sets.into_iter().zip(weights).collect();
    sources.sort_by_key(|(set, _)| set.len());

    let (smallest, first_weight) = &sources[0];
    let mut found = Vec::new();
    'members: for (score, member) in at(reader, smallest, 0..smallest.len()) {
        reader.spend(1)?;
        let mut score = zero_if_nan(score * first_weight);
        for (set, weight) in &sources[1..] {
            let Some(next) = score_of(reader, set, &member)? else { continue 'members };
            score = aggregate(score, next * weight);
        }
        found.push((score, member));
    }

    found.sort_by(|one, other| one.partial_cmp(other).expect("no score is NaN"));
    Ok(found)
}

pub(super) fn zinterstore(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let count = usize::try_from(integer(&arguments[1])?).ok().filter(|count| *count > 0);
    let count = count.ok_or_else(|| Refusal::error("ERR at least 1 input key is needed for 'zinterstore' command"))?;
    let (keys, words) = arguments[2..].split_at_checked(count).ok_or_else(Refusal::syntax)?;
    let key = &arguments[0];
    let reader = writer.reader();
    let found = intersect(&reader, keys, words)?;
    let row = reader.row(key)?;
    let is_unchanged = |present: &SortedSet<'_>| {
        let is_same = |(old, new): (&(f64, Bytes), &(f64, Bytes))| old.0.to_bits() == new.0.to_bits() && old.1 == new.1;
        present.len() == found.len() && at(&reader, present, 0..found.len()).iter().zip(&found).all(is_same)
    };
    // A semaphore mostly stores the members that the key has already. They need no new rows.
    if let Some(present) = sorted_set(&reader, row.as_ref()).ok().filter(is_unchanged) {
        writer.put(key, row.as_ref(), &present.into_data(Data::SortedSet), Ttl::None)?;
    } else {
        writer.delete(key, row.as_ref());
        let elements = found.iter().map(|(score, member)| (*score, &member[..])).collect();
        writer.put(key, None, &Data::SortedSet(elements), Ttl::None)?;
    }
    Ok(Value::count(found.len()))
}
