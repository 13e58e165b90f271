//! Registrations in both forms: their commands, and the memory and work that they take.

use std::collections::BTreeMap;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde_json::json;
use state::Work;

use super::*;
use crate::command::{Command, DeleteTopic};
use crate::prepare::harness::Ensemble;
use crate::tables::{DataVersion, Queues};

fn frame(fields: &[(&str, &str)], body: Bytes) -> Frame {
    let usual = [("brokerName", "b"), ("clusterName", "C"), ("brokerAddr", "127.0.0.1:1"), ("brokerId", "0")];
    let fields = usual.iter().chain(fields).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Frame::one_way(103, fields.collect(), body)
}

/// A plain registration of the topics `0` to `count - 1`.
fn plain(count: usize) -> Frame {
    let table = (0..count).map(|n| format!(r#""{n}":{{}}"#)).collect::<Vec<_>>().join(",");
    frame(&[], format!(r#"{{"topicConfigSerializeWrapper":{{"topicConfigTable":{{{table}}}}}}}"#).into())
}

fn compressed(version: &str, topics: &[&str], mappings: &[&str]) -> Frame {
    let number = |number: usize| u32::try_from(number).unwrap().to_be_bytes().to_vec();
    let texts = |texts: &[&str]| texts.iter().flat_map(|text| [number(text.len()), text.as_bytes().into()]).collect();
    let topic_count = vec![number(topics.len())];
    let mapping_count = vec![number(mappings.len())];
    let parts = [texts(&[version]), topic_count, texts(topics), texts(&["[]"]), mapping_count, texts(mappings)];
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&parts.concat().concat()).unwrap();
    frame(&[("compressed", "true")], encoder.finish().unwrap().into())
}

fn check(frame: &Frame) -> Result<Checked, String> {
    Registration::of(frame)?.check(&Ensemble::new().state, false).map_err(|error| error.text)
}

fn commands(checked: &Checked, bytes_max: usize) -> Vec<Register> {
    let mut commands = Vec::new();
    checked.commands(&Ensemble::new().state, bytes_max, &mut |request| {
        assert!(request.len() <= bytes_max);
        let Some(Kind::Register(command)) = Command::decode(request).unwrap().kind else { panic!("another command") };
        commands.push(command);
    });
    commands
}

/// The most bytes that both passes hold at a time, and the refusal.
fn peak(frame: &Frame) -> (u64, Option<String>) {
    let state = Ensemble::new().state;
    let mut refusal = None;
    let used = allocation_counter::measure(|| match Registration::of(frame).unwrap().check(&state, false) {
        Ok(checked) => checked.commands(&state, 512 << 10, &mut drop),
        Err(error) => refusal = Some(error.text),
    });
    (used.bytes_max, refusal)
}

#[test]
fn a_compressed_registration_says_the_same_as_a_plain_one() {
    let version = r#"{"counter":7,"stateVersion":2,"timestamp":9}"#;
    let long = format!("U 1 -1 4 SINGLE_TAG {}", "x".repeat(5000));
    let mut frame = compressed(version, &["T 4 8 6 SINGLE_TAG", &long, "V x"], &[r#"{"m":{0:1},"topic":"T"}"#]);
    let checked = check(&frame).unwrap();
    assert_eq!((checked.left_out, checked.first_left_out.as_ref().unwrap().topic.as_str()), (1, "V"));
    let [command] = &commands(&checked, usize::MAX)[..] else { panic!("several commands") };
    assert_eq!(command.broker.version, DataVersion { counter: 7, state_version: 2, timestamp: 9 });
    let queues = |read, write, permissions| Queues { read, write, permissions, system_flag: 0 };
    assert_eq!(command.topics, [("T".to_owned(), queues(4, 8, 6)), ("U".to_owned(), queues(1, -1, 4))].into());
    assert_eq!(command.mappings, [("T".to_owned(), r#"{"m":{"0":1},"topic":"T"}"#.to_owned())].into());
    frame.body.truncate(20);
    assert!(check(&frame).is_err());
}

#[test]
fn many_topics_come_in_parts_and_the_last_one_completes_them() {
    let topics = |count: usize| {
        let commands = commands(&check(&plain(count)).unwrap(), usize::MAX);
        commands.iter().map(|command| (command.topics.len(), command.is_partial)).collect::<Vec<_>>()
    };
    assert_eq!(topics(0), [(0, false)]);
    assert_eq!(topics(TOPICS_MAX), [(TOPICS_MAX, false)]);
    assert_eq!(topics(TOPICS_MAX + 1), [(TOPICS_MAX, true), (1, false)]);
}

#[test]
fn long_names_and_static_topics_fit_into_requests() {
    let names = || (0..300).map(|n| format!("{n:01000}"));
    let table: BTreeMap<_, _> = names().map(|name| (name, json!({}))).collect();
    let mut mappings: BTreeMap<String, String> = names().map(|name| (name, "m".repeat(2000))).collect();
    mappings.insert(names().next().unwrap(), "m".repeat(MAPPING_BYTES_MAX));
    let wrapper = json!({"topicConfigTable": table, "topicQueueMappingInfoMap": mappings});
    let checked = check(&frame(&[], json::write(&json!({"topicConfigSerializeWrapper": wrapper})))).unwrap();
    assert_eq!(checked.left_out, 1);
    assert_eq!(checked.first_left_out.as_ref().unwrap().cause.limit, Some(fixed_limit::STATIC_TOPIC));
    let commands = commands(&checked, 100_000);
    let count = |of: fn(&Register) -> usize| commands.iter().map(of).sum::<usize>();
    assert_eq!((count(|part| part.topics.len()), count(|part| part.mappings.len())), (299, 299));
    assert!(commands.iter().skip_while(|part| part.topics.is_empty()).skip(1).all(|part| part.mappings.is_empty()));
}

#[test]
fn a_refused_body_names_its_limit() {
    let state = Ensemble::new().state;
    let limit = |frame: &Frame| Registration::of(frame).unwrap().check(&state, false).err().unwrap().limit;
    assert_eq!(limit(&compressed("{}", &[], &[&"m".repeat(2 << 20)])), Some(fixed_limit::STATIC_TOPIC));
    assert_eq!(limit(&frame(&[], "[".repeat(1000).into())), Some(fixed_limit::REGISTRATION));
    assert_eq!(limit(&frame(&[], Bytes::from_static(b"{"))), None);
}

#[test]
fn a_wrong_checksum_is_refused() {
    let body = Bytes::from_static(b"{}");
    let read = |sum: u32| check(&frame(&[("bodyCrc32", &sum.to_string())], body.clone()));
    assert_eq!(read(checksum(&body) + 1).err(), Some("crc32 not match".to_owned()));
    assert!(read(checksum(&body)).is_ok() && read(0).is_ok());
}

#[test]
fn many_small_values_in_a_registration_take_little_memory() {
    let values = |count: usize| format!(r#"{{"topic":"T","x":[{}0]}}"#, r#"{"":0},"#.repeat(count));
    let fitting = values(30_000);
    let large = values(160_000);
    let in_wrapper = |entry: &str| frame(&[], format!(r#"{{"topicConfigSerializeWrapper":{{{entry}}}}}"#).into());
    let cases = [
        (compressed(&fitting, &[], &[]), Some("the version has"), 128),
        (compressed("{}", &[], &[&large]), Some("a static topic has"), 128),
        (compressed("{}", &[], &[&fitting]), None, 1024),
        (in_wrapper(&format!(r#""topicQueueMappingInfoMap":{{"T":{large}}}"#)), None, 16),
        (
            in_wrapper(&format!(r#""dataVersion":{fitting},"topicConfigTable":{{"T":{fitting}}},"x":{fitting}"#)),
            None,
            16,
        ),
        (in_wrapper(&format!(r#""x":{}"#, "[".repeat(100_000))), Some("levels"), 16),
    ];
    for (frame, expected, kibibytes) in cases {
        let (bytes, refusal) = peak(&frame);
        assert_eq!(refusal.is_some(), expected.is_some(), "{refusal:?}");
        assert!(refusal.unwrap_or_default().contains(expected.unwrap_or_default()), "{expected:?}");
        assert!(bytes < kibibytes << 10, "{bytes} bytes, {expected:?}");
    }
}

#[test]
fn the_memory_of_a_registration_does_not_grow_with_its_topics() {
    let lines: Vec<String> = (0..5 * TOPICS_MAX).map(|n| format!("{n:060} 4 4 6")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let few = peak(&compressed("{}", &lines[..TOPICS_MAX + 1], &[]));
    let many = peak(&compressed("{}", &lines, &[]));
    assert_eq!((few.1, many.1), (None, None));
    assert!(many.0 < few.0 + few.0 / 8 && many.0 < PASS_BYTES as u64 / 2, "{} and {} bytes", few.0, many.0);
}

#[test]
fn a_repetition_allocates_nothing_for_its_topics_and_then_reads_none() {
    const COUNT: usize = 2000;
    let mut ensemble = Ensemble::new();
    let frame = plain(COUNT);
    let repetitions = Repetitions::default();
    let repeat = |state: &State| repetitions.check(Registration::of(&frame).unwrap(), state, false).unwrap();
    let before = ensemble.state.clone();
    repeat(&before).unwrap().commands(&before, usize::MAX, &mut |request| drop(ensemble.submit(&request)));

    let used = allocation_counter::measure(|| assert!(repeat(&ensemble.state).unwrap().is_repetition));
    assert!(used.count_total < 100, "{used:?}");
    let (checked, work) = Work::of(|| repeat(&ensemble.state));
    assert!(checked.is_none() && work.rows_read == 1, "{work:?}");

    ensemble.decide(Kind::DeleteTopic(DeleteTopic { topic: "7".to_owned(), cluster: None }));
    assert!(!repeat(&ensemble.state).unwrap().is_repetition);
}

#[test]
fn a_header_with_many_fields_is_refused_before_they_are_allocated() {
    let header = |fields: usize| {
        let fields = (0..fields).map(|n| format!(r#""{n}":0"#)).collect::<Vec<_>>().join(",");
        let header = format!(r#"{{"code":105,"extFields":{{{fields}}}}}"#);
        Bytes::from([&u32::try_from(header.len()).unwrap().to_be_bytes(), header.as_bytes()].concat())
    };
    assert_eq!(Frame::decode(header(128)).unwrap().fields.len(), 128);
    let large = header(50_000);
    let used = allocation_counter::measure(|| assert!(Frame::decode(large.clone()).is_err()));
    assert!(used.bytes_max < 32 << 10, "{used:?}");
}
