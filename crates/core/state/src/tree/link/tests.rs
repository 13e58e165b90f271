//! Shared bytes, from one thread and from several.

use std::thread;

use super::Shared;

#[test]
fn shared_bytes_round_trip() {
    for length in [0, 1, 2, 3, 4, 100, 253, 254, 255, 256, 1000, 70_000] {
        let bytes: Vec<u8> = (0..length).map(|at| u8::try_from(at % 251).expect("below 251")).collect();
        let shared = Shared::from(&bytes[..]);
        assert_eq!(*shared, bytes[..], "{length} bytes");
        let again = Shared::from(&bytes[..]);
        let same = shared.clone();
        assert!(shared == again && !shared.is(&again) && shared.is(&same));
        drop(shared);
        assert_eq!(*same, bytes[..], "{length} bytes, held by another");
    }
    assert_eq!(size_of::<Option<Shared>>(), size_of::<usize>());
}

#[test]
fn shared_bytes_live_as_long_as_any_thread_holds_them() {
    let shared = Shared::from(&[7; 300][..]);
    let threads: Vec<_> = (0..4)
        .map(|_| {
            let mine = shared.clone();
            thread::spawn(move || (0..10_000).all(|_| mine.clone().iter().all(|byte| *byte == 7)))
        })
        .collect();
    drop(shared);
    for thread in threads {
        assert!(thread.join().expect("it does not panic"));
    }
}
