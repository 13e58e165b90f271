//! What a broker says of itself and its topics (code 103), from its frame to a command. Knows no state.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use bytes::{Buf, Bytes};
use flate2::Crc;
use flate2::read::ZlibDecoder;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::command::Register;
use crate::json;
use crate::tables::{Broker, DataVersion, Queues, is_name};
use crate::wire::Frame;

/// The field with the zone of a broker or a client.
pub(crate) const ZONE_NAME: &str = "__ZONE_NAME";

/// How long a broker may be silent if it does not say.
const TIMEOUT_MILLISECONDS: u64 = 120_000;
/// The longest time that is granted, one below the time from which the leader notes in the log what is left of it.
const TIMEOUT_MAX_MILLISECONDS: u64 = 119_999;
/// The shortest time that is granted.
const TIMEOUT_MIN_MILLISECONDS: u64 = 1000;

/// The most topics in one command.
const TOPICS_MAX: usize = 4096;
/// What a topic takes in a command besides its name and its text, at most.
const TOPIC_BYTES: usize = 64;
/// The largest text of a static topic.
const MAPPING_BYTES_MAX: usize = 256 << 10;
/// The largest body after decompression.
const BODY_BYTES_MAX: u64 = 64 << 20;

/// A registration of any size.
pub(crate) struct Announcement {
    pub(crate) whole: Register,
    /// The topics that cannot be taken, each with the cause.
    pub(crate) left_out: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Body {
    topic_config_serialize_wrapper: Wrapper,
}

/// Each topic is read by itself, so that an unreadable one does not take the others along.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Wrapper {
    data_version: DataVersion,
    #[serde(deserialize_with = "present")]
    topic_config_table: BTreeMap<String, Box<RawValue>>,
    #[serde(deserialize_with = "present")]
    topic_queue_mapping_info_map: BTreeMap<String, Value>,
}

/// A topic as brokers describe it. What is missing has the real server's default.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Topic {
    perm: i32,
    read_queue_nums: i32,
    write_queue_nums: i32,
    topic_sys_flag: i32,
}

impl Default for Topic {
    fn default() -> Topic {
        Topic { perm: 6, read_queue_nums: 16, write_queue_nums: 16, topic_sys_flag: 0 }
    }
}

/// A value for which `null` may stand.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(source: D) -> Result<T, D::Error> {
    Option::deserialize(source).map(Option::unwrap_or_default)
}

impl Announcement {
    /// Reads a frame. The error is the remark of the answer.
    pub(crate) fn read(frame: &Frame) -> Result<Announcement, String> {
        let name = |field: &str| match frame.field(field) {
            Some(name) if is_name(name) => Ok(name.to_owned()),
            _ => Err(invalid(format!("the field {field} is missing or longer than 1024 bytes"))),
        };
        let expected: Option<i32> = frame.optional_number("bodyCrc32").map_err(invalid)?;
        if expected.is_some_and(|sum| sum != 0 && sum.cast_unsigned() != checksum(&frame.body)) {
            return Err("crc32 not match".to_owned());
        }
        let timeout: Option<i64> = frame.optional_number("heartbeatTimeoutMillis").map_err(invalid)?;
        let timeout = timeout.map_or(TIMEOUT_MILLISECONDS, |timeout| timeout.max(0).cast_unsigned());
        let zone = frame.field(ZONE_NAME).or_else(|| frame.field("zoneName"));
        let broker = Broker {
            cluster: name("clusterName")?,
            address: name("brokerAddr")?,
            replication_address: frame.field("haServerAddr").unwrap_or_default().to_owned(),
            zone: zone.map(str::to_owned),
            has_no_zone: zone.is_none(),
            acting_master: frame.field("enableActingMaster").map(|_| frame.is_true("enableActingMaster")),
            timeout_milliseconds: timeout.clamp(TIMEOUT_MIN_MILLISECONDS, TIMEOUT_MAX_MILLISECONDS),
            ..Broker::default()
        };
        let id = frame.number::<i64>("brokerId").map_err(invalid)?.cast_unsigned();
        let whole = Register { set: name("brokerName")?, id, broker, ..Register::default() };
        let mut announcement = Announcement { whole, left_out: BTreeMap::new() };
        if frame.is_true("compressed") {
            let read = announcement.read_compressed(&mut decompressed(&frame.body)?);
            read.ok_or_else(|| invalid("the compressed body is cut off"))?;
        } else if !frame.body.is_empty() {
            announcement.read_plain(json::read(&frame.body).map_err(invalid)?);
        }
        announcement.whole.has_unreadable = !announcement.left_out.is_empty();
        Ok(announcement)
    }

    fn read_plain(&mut self, body: Body) {
        let wrapper = body.topic_config_serialize_wrapper;
        self.whole.broker.version = wrapper.data_version;
        for (name, topic) in wrapper.topic_config_table {
            self.add_topic(name, serde_json::from_str(topic.get()).map_err(|error| error.to_string()));
        }
        for (name, mapping) in wrapper.topic_queue_mapping_info_map {
            self.add_mapping(name, &mapping);
        }
    }

    /// Texts with their lengths: the version, the number of topics, each topic, the list of filter servers, the number of static
    /// topics, and each of them.
    fn read_compressed(&mut self, rest: &mut Bytes) -> Option<()> {
        self.whole.broker.version = json::read(&text(rest)?).ok()?;
        for _ in 0..rest.try_get_u32().ok()? {
            let line = text(rest)?;
            let line = String::from_utf8_lossy(&line);
            let (name, numbers) = line.split_once(' ').unwrap_or((&line, ""));
            let topic =
                topic(numbers).ok_or_else(|| "its queues and permissions are no integers of 32 bits".to_owned());
            self.add_topic(name.to_owned(), topic);
        }
        // Filter servers are of RocketMQ 3 and 4. Brokers before 5.0 send nothing behind them.
        text(rest)?;
        let count = if rest.has_remaining() { rest.try_get_u32().ok()? } else { 0 };
        for _ in 0..count {
            let mapping: Value = json::read(&text(rest)?).unwrap_or_default();
            self.add_mapping(mapping["topic"].as_str().unwrap_or_default().to_owned(), &mapping);
        }
        Some(())
    }

    fn add_topic(&mut self, name: String, topic: Result<Topic, String>) {
        match named(&name).and(topic) {
            Ok(Topic { perm: permissions, read_queue_nums: read, write_queue_nums: write, topic_sys_flag }) => {
                self.whole.topics.insert(name, Queues { read, write, permissions, system_flag: topic_sys_flag });
            }
            Err(cause) => {
                self.left_out.insert(name, cause);
            }
        }
    }

    fn add_mapping(&mut self, name: String, mapping: &Value) {
        let text = mapping.to_string();
        let cause = match named(&name) {
            Ok(()) if text.len() <= MAPPING_BYTES_MAX => {
                self.whole.mappings.insert(name, text);
                return;
            }
            Ok(()) => format!("its static mapping has {} bytes, the limit is {MAPPING_BYTES_MAX}", text.len()),
            Err(cause) => cause,
        };
        // Without its mapping, clients would send to the wrong queues.
        self.whole.topics.remove(&name);
        self.left_out.insert(name, cause);
    }

    /// Those of the `known` topics that the broker lacks are deleted. As with the real server, a broker with static topics deletes
    /// none. Nor does a single topic: that is how brokers announce a new one.
    pub(crate) fn delete_others(&mut self, mut known: BTreeSet<String>) {
        let Register { topics, mappings, deleted, .. } = &mut self.whole;
        if mappings.is_empty() && topics.len() > 1 {
            known.retain(|topic| !topics.contains_key(topic) && !self.left_out.contains_key(topic));
            deleted.extend(known);
        }
    }

    /// The commands for the leader, in order. The topics of each take at most `bytes_max`, unless it has only one.
    pub(crate) fn commands(self, bytes_max: usize) -> Vec<Register> {
        let mut empty = Register { is_partial: true, ..self.whole };
        let topics = std::mem::take(&mut empty.topics);
        let (mappings, deleted) = (std::mem::take(&mut empty.mappings), std::mem::take(&mut empty.deleted));
        let (mut commands, mut part, mut count, mut bytes) = (Vec::new(), empty.clone(), 0, 0);
        let mut make_room = |part: &mut Register, needed: usize| {
            if count == TOPICS_MAX || (count > 0 && bytes + needed + TOPIC_BYTES > bytes_max) {
                commands.push(std::mem::replace(part, empty.clone()));
                (count, bytes) = (0, 0);
            }
            (count, bytes) = (count + 1, bytes + needed + TOPIC_BYTES);
        };
        // Mappings come first, so that no static topic has a route without its mapping.
        for (name, mapping) in mappings {
            make_room(&mut part, name.len() + mapping.len());
            part.mappings.insert(name, mapping);
        }
        for (name, queues) in topics {
            make_room(&mut part, name.len());
            part.topics.insert(name, queues);
        }
        for name in deleted {
            make_room(&mut part, name.len());
            part.deleted.push(name);
        }
        commands.push(Register { is_partial: false, ..part });
        commands
    }
}

fn named(name: &str) -> Result<(), String> {
    if is_name(name) {
        Ok(())
    } else {
        Err("its name is empty, has a zero byte or is longer than 1024 bytes".to_owned())
    }
}

fn invalid(cause: impl std::fmt::Display) -> String {
    format!("invalid registration: {cause}")
}

/// The checksum that brokers send: CRC-32 without its highest bit.
fn checksum(body: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(body);
    crc.sum() & 0x7fff_ffff
}

/// The content of a zlib stream.
fn decompressed(body: &[u8]) -> Result<Bytes, String> {
    let mut plain = Vec::new();
    let limit = BODY_BYTES_MAX;
    let read = ZlibDecoder::new(body).take(limit + 1).read_to_end(&mut plain);
    read.map_err(|error| format!("invalid registration: cannot decompress the body: {error}"))?;
    if plain.len() as u64 > limit {
        return Err(format!("invalid registration: the body has more than {limit} bytes"));
    }
    Ok(plain.into())
}

fn text(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}

/// The line of a topic behind its name: queues to read and to write, permissions, and more that routes do not have.
fn topic(numbers: &str) -> Option<Topic> {
    let mut words = numbers.split(' ');
    let mut number = || words.next()?.parse::<i32>().ok();
    Some(Topic { read_queue_nums: number()?, write_queue_nums: number()?, perm: number()?, topic_sys_flag: 0 })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::ZlibEncoder;

    use super::*;

    fn frame(fields: &[(&str, &str)], body: Bytes) -> Frame {
        let usual = [("brokerName", "b"), ("clusterName", "C"), ("brokerAddr", "127.0.0.1:1"), ("brokerId", "0")];
        let fields = usual.iter().chain(fields).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Frame::one_way(103, fields.collect(), body)
    }

    #[test]
    fn a_compressed_registration_says_the_same_as_a_plain_one() {
        let texts = |texts: &[&str]| {
            let text = |text: &&str| [&u32::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat();
            texts.iter().flat_map(text).collect::<Vec<u8>>()
        };
        let version = r#"{"counter":7,"stateVersion":2,"timestamp":9}"#;
        let topics = texts(&["T 4 8 6 SINGLE_TAG", "U 1 -1 4 SINGLE_TAG {}", "V x"]);
        let plain = [texts(&[version]), vec![0, 0, 0, 3], topics, texts(&["[]"]), vec![0; 4]].concat();
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&plain).unwrap();
        let body = encoder.finish().unwrap();
        let read = Announcement::read(&frame(&[("compressed", "true")], body.clone().into())).unwrap();
        assert_eq!(read.whole.broker.version, DataVersion { counter: 7, state_version: 2, timestamp: 9 });
        assert_eq!(read.left_out.keys().collect::<Vec<_>>(), ["V"]);
        let commands = read.commands(usize::MAX);
        let queues = |read, write, permissions| Queues { read, write, permissions, system_flag: 0 };
        let expected = [("T".to_owned(), queues(4, 8, 6)), ("U".to_owned(), queues(1, -1, 4))];
        assert_eq!(commands.into_iter().map(|command| command.topics).collect::<Vec<_>>(), [expected.into()]);
        let cut = Bytes::from(body).slice(..20);
        assert!(Announcement::read(&frame(&[("compressed", "true")], cut)).is_err());
    }

    #[test]
    fn many_topics_come_in_parts_and_the_last_one_completes_them() {
        let topics = |count: usize| {
            let table: BTreeMap<String, Value> = (0..count).map(|n| (n.to_string(), serde_json::json!({}))).collect();
            let body = serde_json::json!({"topicConfigSerializeWrapper": {"topicConfigTable": table}});
            let read = Announcement::read(&frame(&[], json::write(&body))).unwrap();
            let commands = read.commands(usize::MAX);
            commands.iter().map(|command| (command.topics.len(), command.is_partial)).collect::<Vec<_>>()
        };
        assert_eq!(topics(0), [(0, false)]);
        assert_eq!(topics(TOPICS_MAX), [(TOPICS_MAX, false)]);
        assert_eq!(topics(TOPICS_MAX + 1), [(TOPICS_MAX, true), (1, false)]);
    }

    #[test]
    fn long_names_and_static_topics_fit_into_requests() {
        let names = || (0..300).map(|n| format!("{n:01000}"));
        let table: BTreeMap<String, Value> = names().map(|name| (name, serde_json::json!({}))).collect();
        let mut mappings: BTreeMap<String, String> = names().map(|name| (name, "m".repeat(2000))).collect();
        mappings.insert(names().next().unwrap(), "m".repeat(MAPPING_BYTES_MAX));
        let wrapper = serde_json::json!({"topicConfigTable": table, "topicQueueMappingInfoMap": mappings});
        let body = json::write(&serde_json::json!({"topicConfigSerializeWrapper": wrapper}));
        let read = Announcement::read(&frame(&[], body)).unwrap();
        assert_eq!(read.left_out.len(), 1);
        let commands = read.commands(100_000);
        assert!(commands.iter().all(|command| prost::Message::encoded_len(command) <= 100_000));
        let count = |of: fn(&Register) -> usize| commands.iter().map(of).sum::<usize>();
        assert_eq!((count(|part| part.topics.len()), count(|part| part.mappings.len())), (299, 299));
    }

    #[test]
    fn a_wrong_checksum_is_refused() {
        let body = Bytes::from_static(b"{}");
        let read = |sum: u32| Announcement::read(&frame(&[("bodyCrc32", &sum.to_string())], body.clone()));
        assert_eq!(read(checksum(&body) + 1).err(), Some("crc32 not match".to_owned()));
        assert!(read(checksum(&body)).is_ok() && read(0).is_ok());
    }
}
