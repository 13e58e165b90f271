//! Responses that are made piece by piece.

use std::ops::Bound;
use std::pin::Pin;

use axum::body::HttpBody as _;
use bytes::Buf as _;

use super::*;
use crate::watch::Events;
use crate::watch::large::{Sizes, send};
use crate::watch::send_buffer::tests::account;

const SIZES: Sizes = Sizes { fragment_bytes: 300, message_bytes: usize::MAX, is_gathered: false };

/// Gives all that the stream owes to `read`, as the pieces that its connection takes.
fn drain(mut stream: Stream, sizes: Sizes, mut read: impl FnMut(Bytes)) {
    let mut events = Events::new(account(64 << 20), |send_buffer| async move {
        while stream.outgoing() > 0 {
            send_buffer.emptied().await;
            let Some((due, frame)) = stream.pop_large() else {
                send_buffer.send(&stream.pop().unwrap());
                continue;
            };
            if send(&due, frame, sizes, &send_buffer).await.is_err() {
                stream.give_up(&due, "too large".to_owned(), 0);
            }
        }
    });
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
        while let Some(frame) = std::future::poll_fn(|context| Pin::new(&mut events).poll_frame(context)).await {
            frame.unwrap().into_data().into_iter().for_each(&mut read);
        }
    });
}

fn lines(stream: Stream, sizes: Sizes) -> Vec<String> {
    let mut all = Vec::new();
    drain(stream, sizes, |piece| all.extend_from_slice(&piece));
    let mut rest = Bytes::from(all);
    let mut lines = Vec::new();
    while !rest.is_empty() {
        assert_eq!(rest.get_u8(), 0);
        let length = rest.get_u32() as usize;
        lines.push(line(&WatchResponse::decode(rest.split_to(length)).unwrap()));
    }
    lines
}

/// Puts so many keys in revision 2, and deletes them in revision 3.
fn put_and_delete(bench: &mut Bench, keys: usize, value: &str) {
    let keys: Vec<String> = (0..keys).map(|key| format!("k{key:05}")).collect();
    for value in [Some(value), None] {
        bench.write(&keys.iter().map(|key| (&**key, value)).collect::<Vec<_>>());
    }
}

#[test]
fn responses_in_pieces_say_what_whole_ones_say() {
    let told = |limits: StreamLimits, is_live: bool, fragment: bool| {
        let mut bench = Bench::new(StreamLimits { batch_events: 1, response_bytes: SIZES.fragment_bytes, ..limits });
        let watch_all = |bench: &mut Bench| {
            bench.create(WatchCreateRequest { prev_kv: true, fragment, ..watch("k", "l", 2) });
            bench.create(watch("k00007", "", 2));
            bench.create(WatchCreateRequest { filters: vec![FilterType::Noput.into()], ..watch("k", "l", 2) });
        };
        if is_live {
            watch_all(&mut bench);
        }
        put_and_delete(&mut bench, 30, "value");
        bench.put("k00001", "old");
        let keys = ["k00001", "k00002", "k00003", "k00004", "k00005"].map(|key| (key, Some("new")));
        bench.write(&[&keys[..], &[("k00001", None)]].concat());
        bench.dispatch_all();
        if !is_live {
            watch_all(&mut bench);
        }
        bench.catch_up_all();
        lines(bench.stream, SIZES)
    };
    for (is_live, fragment) in [(true, false), (true, true), (false, false), (false, true)] {
        let whole = told(LIMITS, is_live, fragment);
        assert_eq!(whole.iter().any(|line| line.contains('~')), fragment);
        assert_eq!(told(StreamLimits { whole_bytes: 0, gathered_changes: 1, ..LIMITS }, is_live, fragment), whole);
    }
}

#[test]
fn many_watches_of_a_large_deletion_take_memory_for_one_piece() {
    const WATCHES: usize = 20;
    let limits = StreamLimits { watches: WATCHES, gathered_changes: 256, whole_bytes: 1 << 16, ..LIMITS };
    let mut bench = Bench::new(limits);
    put_and_delete(&mut bench, 1000, &"v".repeat(1000));
    bench.dispatch_all();
    let mut bytes = 0;
    let used = allocation_counter::measure(|| {
        for _ in 0..WATCHES {
            bench.create(WatchCreateRequest { prev_kv: true, ..watch("k", "l", 3) });
        }
        bench.catch_up_all();
        drain(std::mem::replace(&mut bench.stream, Stream::new(limits)), SIZES, |piece| bytes += piece.len());
    });
    assert!(bytes > WATCHES * 1_000_000 && used.bytes_max < 400_000, "{} bytes held for {bytes}", used.bytes_max);
}

#[test]
fn a_watched_deletion_of_long_keys_takes_the_memory_that_its_history_counts() {
    const KEY_BYTES: usize = 64 << 10;
    const DELETED: usize = 200;
    for is_live in [true, false] {
        let limits = StreamLimits { gathered_changes: DELETED - 10, whole_bytes: 1 << 16, ..LIMITS };
        let mut bench = Bench::new(limits);
        for number in 0..DELETED {
            bench.put(&format!("k{number:04}{}", "k".repeat(KEY_BYTES)), "");
        }
        bench.dispatch_all();
        // A member keeps the state before the deletion until the commit.
        let before = bench.state.clone();
        let mut sent = 0;
        let start = signed(before.revision() + 1);
        let create = || WatchCreateRequest { prev_kv: true, start_revision: start, ..watch("k", "l", 0) };
        let used = allocation_counter::measure(|| {
            if is_live {
                bench.create(create());
            }
            let mut transaction = bench.state.begin(0);
            assert_eq!(transaction.delete_range(KEYS, Bound::Unbounded, Bound::Unbounded), DELETED);
            assert!(transaction.finish().is_some());
            bench.dispatch_all();
            if !is_live {
                bench.create(create());
            }
            bench.catch_up_all();
            drain(std::mem::replace(&mut bench.stream, Stream::new(limits)), SIZES, |piece| sent += piece.len());
        });
        assert!(sent > 2 * DELETED * KEY_BYTES, "only {sent} bytes were sent");
        let held = used.bytes_max;
        let counted = bench.state.history_bytes() - before.history_bytes();
        assert!(held < counted + counted / 4, "{held} bytes held for {counted} bytes of history");
    }
}

#[test]
fn a_watch_whose_response_fits_no_message_is_cancelled_and_the_others_go_on() {
    let mut bench = Bench::new(StreamLimits { whole_bytes: 1000, ..LIMITS });
    bench.create(watch("k", "l", 0));
    bench.create(watch("k00001", "", 0));
    put_and_delete(&mut bench, 100, "v");
    bench.dispatch_all();
    let lines = lines(bench.stream, Sizes { message_bytes: 1000, ..SIZES });
    let begins: Vec<&str> = lines.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(begins, ["0@1+", "1@1+", "0@0-", "1@2", "1@3"]);
}

#[test]
fn a_cancelled_watch_whose_last_response_fits_no_message_ends_once() {
    let mut bench = Bench::new(StreamLimits { whole_bytes: 1000, ..LIMITS });
    bench.create(watch("k", "l", 0));
    put_and_delete(&mut bench, 100, "v");
    bench.dispatch_all();
    bench.cancel(0);
    assert_eq!(lines(bench.stream, Sizes { message_bytes: 1000, ..SIZES }), ["0@1+", "0@0- (too large)"]);
}

#[test]
fn events_that_are_encoded_in_place_are_the_bytes_of_their_response() {
    let stream = || {
        let mut bench = Bench::new(LIMITS);
        bench.put("a", "0");
        bench.dispatch_all();
        for prev_kv in [false, true] {
            bench.create(WatchCreateRequest { prev_kv, ..watch("a", "c", 0) });
        }
        bench.read();
        bench.write(&[("a", None), ("b", Some(&"v".repeat(300)))]);
        bench.dispatch_all();
        bench.stream
    };
    let mut whole = stream();
    let mut in_place = stream();
    assert_eq!(whole.outgoing(), 2);
    while let Some(response) = whole.pop() {
        let mut encoded = Vec::new();
        assert!(!in_place.send_events(|_, _| false), "a response without room stays");
        assert!(in_place.send_events(|due, _| due.encode_behind_header(&mut encoded) == 2));
        assert_eq!(encoded, prost::Message::encode_to_vec(&WatchResponse { header: None, ..response }));
    }
}
