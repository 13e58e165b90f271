//! Answers that are too long to be written in one go. A list of children is measured first, for its length stands at
//! its beginning, and then leaves piece by piece as its client reads it. So it may have any size: neither its connection's
//! memory nor the time of other connections depends on that.

use std::ops::Bound;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use node::{Charge, View};

use crate::tables::{NODES, path};

/// Bytes of keys that are read in one go, and a little more.
pub(super) const PIECE_BYTES: usize = 256 * 1024;

/// The rest of an answer that has begun.
pub(super) enum UnsentResponse {
    List(LongList),
    /// An answer that was built whole, with its memory.
    Whole {
        bytes: Bytes,
        _charge: Charge,
    },
}

/// A list of which the rest is still to be written. It keeps the state that it shows, so it may not wait for ever.
pub(super) struct LongList {
    view: Arc<View>,
    /// What the keys of all children begin with, and the first key behind them.
    prefix: Vec<u8>,
    end: Vec<u8>,
    /// The key that was read last; at first the prefix, which is no key.
    at: Vec<u8>,
    count: usize,
    /// What follows the names.
    trailer: Bytes,
}

impl LongList {
    pub(super) fn new(view: Arc<View>, path: &str, count: usize, trailer: Bytes) -> LongList {
        let prefix = path::children_prefix(path::canonical(path));
        let mut end = prefix.clone();
        *end.last_mut().expect("a prefix of nodes ends with a separator") += 1;
        LongList { view, at: prefix.clone(), prefix, end, count, trailer }
    }

    /// Bytes of the whole answer. Others get their turn while they are counted.
    pub(super) async fn measure(&mut self) -> usize {
        let mut bytes = size_of::<u32>() + self.trailer.len();
        while self.read(PIECE_BYTES, |name| bytes += size_of::<u32>() + name.len()) {
            tokio::task::yield_now().await;
        }
        self.at.clone_from(&self.prefix);
        bytes
    }

    /// Appends the number of names, with which the answer begins.
    pub(super) fn begin(&self, out: &mut BytesMut) {
        put_length(out, self.count);
    }

    /// Appends the next names. Says whether anything is left.
    pub(super) fn write(&mut self, out: &mut BytesMut, piece_bytes: usize) -> bool {
        let is_unfinished = self.read(piece_bytes, |name| {
            put_length(out, name.len());
            out.put_slice(name);
        });
        if !is_unfinished {
            out.put_slice(&self.trailer);
        }
        is_unfinished
    }

    /// Shows the next names. Says whether there are more: a last piece without bytes would wake nobody who waits for it.
    fn read(&mut self, piece_bytes: usize, mut show: impl FnMut(&[u8])) -> bool {
        let from = Bound::Excluded(&self.at[..]);
        let to = Bound::Excluded(&self.end[..]);
        let mut rows = self.view.state.range(NODES, from, to);
        let mut bytes = 0;
        while bytes < piece_bytes {
            let Some((key, _)) = rows.next() else { return false };
            bytes += size_of::<u32>() + key.len();
            show(path::name_in_key(key));
            self.at.clear();
            self.at.extend_from_slice(key);
        }
        rows.next().is_some()
    }
}

fn put_length(out: &mut BytesMut, length: usize) {
    out.put_u32(u32::try_from(length).expect("children are counted, and their names measured, in 32 bits"));
}

#[cfg(test)]
mod tests {
    use node::Members;
    use state::{LeaseId, State};

    use super::*;
    use crate::tables::SPECS;

    #[test]
    fn a_list_that_fills_its_last_piece_to_the_byte_is_over_with_it() {
        const CHILDREN: usize = 1024;
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        for number in 0..CHILDREN {
            let key = path::node_key(&format!("/m/{number:0249}")).unwrap();
            assert_eq!((size_of::<u32>() + key.len()) * CHILDREN, PIECE_BYTES);
            transaction.put(NODES, &key, b"", LeaseId::NONE);
        }
        transaction.finish();
        let members = Arc::new(Members { ensemble_id: 1, version: 1, changing: false, list: Vec::new() });
        let view = Arc::new(View { state, index: 1, term: 1, members });
        let mut list = LongList::new(view, "/m", CHILDREN, Bytes::new());
        let mut out = BytesMut::new();
        assert!(!list.write(&mut out, PIECE_BYTES), "nothing is left");
        assert_eq!(out.len(), (size_of::<u32>() + 249) * CHILDREN);
    }
}
