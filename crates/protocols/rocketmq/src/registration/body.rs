//! The body of a registration in its two forms, read as a stream of topics. It holds one topic at a time.

use std::fmt;
use std::io::{self, BufReader, Read};

use bytes::Bytes;
use flate2::bufread::ZlibDecoder;
use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::error::{BodyError, fixed_limit};
use crate::tables::{DataVersion, Queues};
use crate::wire::json::{self, Text};

/// The largest body after decompression.
const INFLATED_BYTES_MAX: u64 = 64 << 20;
/// The most topics and static topics of a body.
const ITEMS_MAX: usize = 2 << 20;
/// The largest version in a compressed body.
const VERSION_BYTES_MAX: u64 = 4 << 10;
/// The start of a topic's line that is read. The name and the numbers come first.
const LINE_BYTES: u64 = 2 << 10;
/// The largest static topic in a compressed body. Its name stands inside, so a larger one cannot be left out by name.
const MAPPING_BYTES_MAX: u64 = 1 << 20;

/// A body that can be read several times.
pub(super) enum Body {
    /// JSON with quotes around all keys, or nothing.
    Plain(Bytes),
    /// A zlib stream.
    Compressed(Bytes),
}

/// What a body says under the name of a topic.
pub(super) enum Item<'a> {
    /// The queues, or why they cannot be read.
    Topic(Result<Queues, String>),
    /// The text in JSON of a static topic.
    Mapping(&'a str),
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

#[derive(Deserialize)]
struct Mapping<'a> {
    #[serde(borrow)]
    topic: Text<'a>,
}

/// One pass over a body.
struct Reader<'a> {
    visit: &'a mut dyn FnMut(&str, Item<'_>),
    version: DataVersion,
    items: usize,
}

impl Body {
    /// Shows each item with its name to `visit`, and returns the version.
    pub(super) fn read(&self, visit: &mut dyn FnMut(&str, Item<'_>)) -> Result<DataVersion, BodyError> {
        let mut reader = Reader { visit, version: DataVersion::default(), items: 0 };
        match self {
            Body::Plain(text) if text.is_empty() => {}
            Body::Plain(text) => {
                let mut source = serde_json::Deserializer::from_slice(text);
                let read = Object { section: Section::Body, reader: &mut reader }.deserialize(&mut source);
                read.and_then(|()| source.end()).map_err(|error| BodyError {
                    text: format!("{:.300}", error.to_string()),
                    limit: (reader.items > ITEMS_MAX).then_some(fixed_limit::REGISTRATION),
                })?;
            }
            Body::Compressed(stream) => {
                let mut source = BufReader::new(ZlibDecoder::new(&stream[..])).take(INFLATED_BYTES_MAX + 1);
                let read = reader.read_texts(&mut source);
                if source.limit() == 0 {
                    let text = format!("the body has more than {INFLATED_BYTES_MAX} bytes");
                    return Err(BodyError::over_limit(fixed_limit::REGISTRATION, text));
                }
                read.map_err(|error| match error.kind() {
                    io::ErrorKind::UnexpectedEof => BodyError::new("the compressed body is cut off"),
                    _ => BodyError {
                        text: format!("cannot read the compressed body: {error}"),
                        limit: error.get_ref().and_then(|inner| inner.downcast_ref::<BodyError>()?.limit),
                    },
                })?;
            }
        }
        Ok(reader.version)
    }
}

impl Reader<'_> {
    fn show(&mut self, name: &str, item: Item<'_>) -> io::Result<()> {
        self.items += 1;
        if self.items > ITEMS_MAX {
            let text = format!("it has more than {ITEMS_MAX} topics");
            return Err(io::Error::other(BodyError::over_limit(fixed_limit::REGISTRATION, text)));
        }
        (self.visit)(name, item);
        Ok(())
    }

    /// Texts with their lengths: the version, the number of topics, each topic, the list of filter servers, the number of static
    /// topics, and each of them.
    fn read_texts(&mut self, source: &mut impl io::BufRead) -> io::Result<()> {
        let mut text = Vec::new();
        read_whole(source, &mut text, VERSION_BYTES_MAX, "the version", None)?;
        self.version = json::read(&text).map_err(io::Error::other)?;

        for _ in 0..number(source)? {
            let length = number(source)?;
            read_start(source, &mut text, length, LINE_BYTES)?;
            let line = String::from_utf8_lossy(&text);
            let (name, numbers) = line.split_once(' ').unwrap_or((&line, ""));
            let unreadable = || "its queues and permissions are no integers of 32 bits".to_owned();
            self.show(name, Item::Topic(queues(numbers).ok_or_else(unreadable)))?;
        }

        // Filter servers are of RocketMQ 3 and 4. Brokers before 5.0 send nothing behind them.
        let length = number(source)?;
        read_start(source, &mut text, length, 0)?;

        let count = if source.fill_buf()?.is_empty() { 0 } else { number(source)? };
        for _ in 0..count {
            read_whole(source, &mut text, MAPPING_BYTES_MAX, "a static topic", Some(fixed_limit::STATIC_TOPIC))?;
            let strict = json::strict(&text).unwrap_or_default();
            let strict = std::str::from_utf8(&strict).unwrap_or_default();
            let name = serde_json::from_str(strict).map(|Mapping { topic }| topic.0).unwrap_or_default();
            self.show(&name, Item::Mapping(strict))?;
        }

        // The checksum of the stream stands at its end.
        io::copy(source, &mut io::sink()).map(drop)
    }
}

fn number(source: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 4];
    source.read_exact(&mut bytes)?;
    Ok(u32::from_be_bytes(bytes).into())
}

/// Reads a text with its length, or refuses it by that length. `limit` is the name of `bytes_max` in the status.
fn read_whole(
    source: &mut impl Read,
    text: &mut Vec<u8>,
    bytes_max: u64,
    what: &str,
    limit: Option<&'static str>,
) -> io::Result<()> {
    let length = number(source)?;
    if length > bytes_max {
        let text = format!("{what} has {length} bytes, the limit is {bytes_max}");
        return Err(io::Error::other(BodyError { text, limit }));
    }
    read_start(source, text, length, bytes_max)
}

/// Keeps the first `kept` of `length` bytes, and skips the others.
fn read_start(source: &mut impl Read, text: &mut Vec<u8>, length: u64, kept: u64) -> io::Result<()> {
    let kept = kept.min(length);
    text.resize(usize::try_from(kept).expect("the limits are small"), 0);
    source.read_exact(text)?;
    let rest = length - kept;
    if rest > 0 && io::copy(&mut source.take(rest), &mut io::sink())? < rest {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// The line of a topic behind its name: queues to read and to write, permissions, and more that routes do not have.
fn queues(numbers: &str) -> Option<Queues> {
    let mut words = numbers.split(' ');
    let mut number = || words.next()?.parse::<i32>().ok();
    Some(Queues { read: number()?, write: number()?, permissions: number()?, system_flag: 0 })
}

/// The objects of a plain body, from the outside in.
#[derive(Clone, Copy)]
enum Section {
    Body,
    Wrapper,
    Topics,
    Mappings,
}

/// Reads one object of a plain body, and skips unknown names.
struct Object<'a, 'b> {
    section: Section,
    reader: &'a mut Reader<'b>,
}

impl<'de> DeserializeSeed<'de> for Object<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, source: D) -> Result<(), D::Error> {
        source.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Object<'_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<(), E> {
        match self.section {
            Section::Topics | Section::Mappings => Ok(()),
            Section::Body | Section::Wrapper => Err(E::invalid_type(serde::de::Unexpected::Unit, &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Object { section, reader } = self;
        while let Some(Text(name)) = map.next_key()? {
            let mut enter = |section| map.next_value_seed(Object { section, reader: &mut *reader });
            match (section, &*name) {
                (Section::Body, "topicConfigSerializeWrapper") => enter(Section::Wrapper)?,
                (Section::Wrapper, "topicConfigTable") => enter(Section::Topics)?,
                (Section::Wrapper, "topicQueueMappingInfoMap") => enter(Section::Mappings)?,
                (Section::Wrapper, "dataVersion") => reader.version = map.next_value()?,
                (Section::Body | Section::Wrapper, _) => drop(map.next_value::<IgnoredAny>()?),
                (Section::Topics, name) => {
                    // Each topic is read by itself, so that an unreadable one does not take the others along.
                    let topic = serde_json::from_str(map.next_value::<&RawValue>()?.get());
                    let queues = topic.map(|topic: Topic| Queues {
                        read: topic.read_queue_nums,
                        write: topic.write_queue_nums,
                        permissions: topic.perm,
                        system_flag: topic.topic_sys_flag,
                    });
                    let item = Item::Topic(queues.map_err(|error| error.to_string()));
                    reader.show(name, item).map_err(A::Error::custom)?;
                }
                (Section::Mappings, name) => {
                    let item = Item::Mapping(map.next_value::<&RawValue>()?.get());
                    reader.show(name, item).map_err(A::Error::custom)?;
                }
            }
        }
        Ok(())
    }
}
