//! The last use of each simple token in the cluster, and the pages in which members exchange them. Holds no token's text, and reads no clock.
//!
//! Times are seconds since 1970, and pass between members unchanged. So no exchange extends an idle token.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::{Buf as _, BufMut as _, Bytes};

/// The most tokens whose last use is remembered. Use does not extend further ones.
const REMEMBERED_TOKENS: usize = 100_000;

/// A digest and a time.
const ENTRY_BYTES: usize = 24;

/// The entries of a full page. It fits into [`node::QUESTION_BYTES_MAX`].
const PAGE_ENTRIES: usize = 10_000;

/// The first half of a token's signature. It names the token, but does not give it away.
pub(crate) type Digest = u128;

/// The last uses that this member knows.
pub(crate) struct LastUses {
    ttl_seconds: u64,
    times: Mutex<BTreeMap<Digest, u64>>,
}

impl LastUses {
    pub(crate) fn new(ttl_seconds: u64) -> LastUses {
        LastUses { ttl_seconds, times: Mutex::default() }
    }

    /// Notes a use. Returns false if the token has expired.
    pub(crate) fn extend(&self, digest: Digest, made_seconds: u64, now_seconds: u64) -> bool {
        let mut times = self.times();
        let last = times.get(&digest).copied().unwrap_or(0).max(made_seconds);
        let is_valid = self.is_valid(last, now_seconds);
        if is_valid && now_seconds > last {
            note(&mut times, digest, now_seconds);
        }
        is_valid
    }

    pub(crate) fn forget_expired(&self, now_seconds: u64) {
        self.times().retain(|_, last| self.is_valid(*last, now_seconds));
    }

    /// Asks for the page behind the digest `after`, with the uses that are at most `age_seconds` old.
    pub(crate) fn question(after: Digest, age_seconds: u64) -> Bytes {
        let mut question = Vec::new();
        question.put_u128(after);
        question.put_u64(age_seconds);
        question.into()
    }

    /// The page that answers a question, or `None` if the question is malformed.
    pub(crate) fn page(&self, question: &[u8], now_seconds: u64) -> Option<Bytes> {
        let (after, age_seconds) = entries(question).next()?;
        let since = now_seconds.saturating_sub(age_seconds);
        let times = self.times();
        let recent = times.range((Bound::Excluded(after), Bound::Unbounded)).filter(|(_, last)| **last >= since);
        let mut page = Vec::new();
        for (digest, last) in recent.take(PAGE_ENTRIES) {
            page.put_u128(*digest);
            page.put_u64(*last);
        }
        Some(page.into())
    }

    /// Takes in the page of another member. Returns its last digest if the page is full.
    pub(crate) fn merge(&self, page: &[u8]) -> Option<Digest> {
        let mut times = self.times();
        for (digest, last) in entries(page) {
            note(&mut times, digest, last);
        }
        entries(page).nth(PAGE_ENTRIES - 1).map(|(digest, _)| digest)
    }

    fn is_valid(&self, last_seconds: u64, now_seconds: u64) -> bool {
        now_seconds <= last_seconds.saturating_add(self.ttl_seconds)
    }

    fn times(&self) -> MutexGuard<'_, BTreeMap<Digest, u64>> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn note(times: &mut BTreeMap<Digest, u64>, digest: Digest, seconds: u64) {
    if let Some(last) = times.get_mut(&digest) {
        *last = seconds.max(*last);
    } else if times.len() < REMEMBERED_TOKENS {
        times.insert(digest, seconds);
    }
}

fn entries(mut bytes: &[u8]) -> impl Iterator<Item = (Digest, u64)> {
    std::iter::from_fn(move || (bytes.len() >= ENTRY_BYTES).then(|| (bytes.get_u128(), bytes.get_u64())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_extends_the_tokens_that_it_has() {
        let uses = LastUses::new(10);
        uses.times().extend((1..).take(REMEMBERED_TOKENS).map(|digest: Digest| (digest, 100)));
        assert!(uses.extend(1, 0, 110) && uses.extend(1, 0, 120));
        assert!(uses.extend(Digest::MAX, 100, 110) && !uses.extend(Digest::MAX, 100, 120));
        uses.forget_expired(120);
        assert_eq!(uses.times().len(), 1);
    }

    #[test]
    fn a_page_has_only_recent_uses_and_shortens_no_life() {
        let [one, other] = [10, 10].map(LastUses::new);
        assert!(one.extend(1, 100, 101) && one.extend(2, 100, 108) && other.extend(2, 100, 110));
        assert_eq!(other.merge(&one.page(&LastUses::question(0, 3), 110).unwrap()), None);
        assert_eq!(*other.times(), BTreeMap::from([(2, 110)]));
        assert_eq!(one.page(b"short", 110), None);
    }
}
