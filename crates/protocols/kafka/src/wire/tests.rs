//! Frames as a broker and Kafka's own controller exchange them, and what is none.

use super::*;

/// ApiVersions 3 of a Java client, CreateTopics 7 of the admin client, and DescribeQuorum 2.
const FRAMES: [(&str, ApiKey, i16, i32); 3] = [
    ("0012000300000001000331303000126170616368652d6b61666b612d6a61766106342e342e3000", ApiKey::ApiVersions, 3, 1),
    (
        "0013000700000003000d61646d696e636c69656e742d3100020374310000000300030102146d696e2e696e73796e632e7265706c6963617302320000000074e30000",
        ApiKey::CreateTopics,
        7,
        3,
    ),
    (
        "0037000200000004000d61646d696e636c69656e742d310002135f5f636c75737465725f6d657461646174610200000000000000",
        ApiKey::DescribeQuorum,
        2,
        4,
    ),
];

fn bytes(text: &str) -> Bytes {
    text.as_bytes().chunks(2).map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

#[test]
fn frames_of_real_clients_are_read() {
    for (text, key, version, correlation_id) in FRAMES {
        let frame = Frame::read(bytes(text)).unwrap();
        assert_eq!((frame.key, frame.version, frame.correlation_id), (key, version, correlation_id));
    }
}

#[test]
fn no_part_of_a_frame_and_no_changed_frame_does_harm() {
    for (text, ..) in FRAMES {
        let whole = bytes(text);
        for length in 0..whole.len() {
            assert!(Frame::read(whole.slice(..length)).is_err(), "{length} bytes of {text}");
        }
        for place in 0..whole.len() {
            for value in [0, 0x7f, 0x80, 0xff] {
                let mut changed = whole.to_vec();
                changed[place] = value;
                let taken = allocation_counter::measure(|| drop(Frame::read(changed.into())));
                assert!(taken.bytes_max < 100_000, "{} bytes for byte {place} = {value} of {text}", taken.bytes_max);
            }
        }
    }
}

#[test]
fn a_newer_client_learns_the_versions_and_other_requests_are_refused() {
    let asked = Frame::read(bytes("00120063000000010003313030"));
    assert!(matches!(asked, Err(FrameError::TooNew { correlation_id: 1 })), "{asked:?}");
    let produced = Frame::read(bytes("0000000300000001ffff00"));
    assert_eq!(produced.unwrap_err().to_string(), "unsupported request: key 0, version 3");
}
