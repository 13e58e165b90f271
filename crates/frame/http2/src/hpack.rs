//! Header fields, compressed by HPACK (RFC 7541). Requests are read with all that HPACK allows; answers are written without tables,
//! so they need no memory at either end.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::huffman;

/// Bytes of the table of fields that were sent: what holds unless a server says otherwise.
const TABLE_BYTES: usize = 4096;

/// What a field counts for beside its name and its value.
const FIELD_BYTES: usize = 32;

/// The most bytes of a short block, and the most fields of its head.
const SHORT_BYTES: usize = 256;
const SHORT_FIELDS: usize = 16;

/// The fields that every peer knows, from place 1 on. Those without a value have only a name.
const KNOWN: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

/// The place of `:status` without its value.
const STATUS: u8 = 8;

/// Fields that belong to HTTP/1.1. A request with one of them is malformed.
const OF_CONNECTIONS: [&str; 5] = ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"];

/// What stands before the body of a request. The authority is left out: servers of one name need none, and clients send
/// anything there.
#[derive(Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// `POST`, for instance.
    pub method: Bytes,
    /// The path with its query.
    pub path: Bytes,
    /// All other fields.
    pub headers: HeaderMap,
    /// The bytes of the body, if `content-length` states them.
    pub content_length: Option<u64>,
}

/// The block cannot be read, so the tables at both ends differ from now on: the connection has to end.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CompressionError;

/// Why a request is not served, while its connection goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestError {
    /// The fields are against the rules.
    Malformed,
    /// They have more bytes than allowed.
    TooLarge,
}

type Field = (Bytes, Bytes);

/// Reads the blocks of one connection, in their order.
#[derive(Debug)]
pub(crate) struct Decoder {
    /// The newest field first.
    table: VecDeque<Field>,
    table_bytes: usize,
    table_limit: usize,
    /// Counts the changes of the table.
    version: u64,
    /// Most bytes of the fields of one request.
    limit: usize,
    last: Option<Last>,
    /// The one before, if it is short: a client that reads and writes takes turns with two heads.
    earlier: Option<Last>,
}

/// A block that changed nothing, and what it says. Clients repeat it with each call.
#[derive(Debug)]
struct Last {
    block: Vec<u8>,
    version: u64,
    head: Arc<RequestHead>,
}

impl Decoder {
    pub(crate) fn new(limit: usize) -> Decoder {
        let table = VecDeque::new();
        Decoder { table, table_bytes: 0, table_limit: TABLE_BYTES, version: 0, limit, last: None, earlier: None }
    }

    /// Reads the head of a request.
    pub(crate) fn head(&mut self, block: &[u8]) -> Result<Result<Arc<RequestHead>, RequestError>, CompressionError> {
        let mut known = self.last.iter().chain(&self.earlier);
        if let Some(last) = known.find(|last| last.version == self.version && last.block == block) {
            return Ok(Ok(Arc::clone(&last.head)));
        }
        let version = self.version;
        let head = match self.gather(block)?.head() {
            Ok(head) => Arc::new(head),
            Err(refused) => return Ok(Err(refused)),
        };
        if version == self.version {
            let before = self.last.replace(Last { block: block.to_vec(), version, head: Arc::clone(&head) });
            self.earlier =
                before.filter(|before| before.block.len() <= SHORT_BYTES && before.head.headers.len() <= SHORT_FIELDS);
        }
        Ok(Ok(head))
    }

    /// Reads fields that nobody wants to know, for the table's sake. Says whether they may stand behind a body.
    pub(crate) fn trailers(&mut self, block: &[u8]) -> Result<bool, CompressionError> {
        let HeadBuilder { method, path, scheme, authority, refused, .. } = self.gather(block)?;
        Ok(refused != Some(RequestError::Malformed) && [method, path, scheme, authority].iter().all(Option::is_none))
    }

    fn gather(&mut self, block: &[u8]) -> Result<HeadBuilder, CompressionError> {
        let mut gathered = HeadBuilder { left: self.limit, ..HeadBuilder::default() };
        let mut rest = Reader(block);
        let mut began = false;
        while let Some(&first) = rest.0.first() {
            let (place, is_entered) = match first {
                0x80.. => {
                    let field = self.field(rest.integer(7)?)?;
                    gathered.add(&field);
                    began = true;
                    continue;
                }
                0x40.. => (rest.integer(6)?, true),
                0x20.. => {
                    let limit = rest.integer(5)?;
                    // The table changes its size at the beginning of a block only.
                    if began || limit > TABLE_BYTES {
                        return Err(CompressionError);
                    }
                    self.table_limit = limit;
                    self.shrink(limit);
                    continue;
                }
                _ => (rest.integer(4)?, false),
            };

            began = true;
            let name = if place == 0 { rest.text()? } else { self.field(place)?.0 };
            let field = (name, rest.text()?);
            gathered.add(&field);
            if is_entered {
                self.enter(field);
            }
        }
        Ok(gathered)
    }

    /// The field at a place.
    fn field(&self, place: usize) -> Result<Field, CompressionError> {
        let place = place.checked_sub(1).ok_or(CompressionError)?;
        if let Some((name, value)) = KNOWN.get(place) {
            return Ok((Bytes::from_static(name.as_bytes()), Bytes::from_static(value.as_bytes())));
        }
        self.table.get(place - KNOWN.len()).cloned().ok_or(CompressionError)
    }

    fn enter(&mut self, field: Field) {
        let bytes = weight(&field);
        self.shrink(self.table_limit.saturating_sub(bytes));
        if bytes <= self.table_limit {
            self.table_bytes += bytes;
            self.table.push_front(field);
        }
        self.version += 1;
    }

    /// Forgets the oldest fields until the others have no more bytes than this.
    fn shrink(&mut self, bytes: usize) {
        while self.table_bytes > bytes
            && let Some(oldest) = self.table.pop_back()
        {
            self.table_bytes -= weight(&oldest);
            self.version += 1;
        }
    }
}

fn weight((name, value): &Field) -> usize {
    name.len() + value.len() + FIELD_BYTES
}

/// The fields of one request as far as they are read.
#[derive(Default)]
struct HeadBuilder {
    method: Option<Bytes>,
    path: Option<Bytes>,
    scheme: Option<Bytes>,
    authority: Option<Bytes>,
    content_length: Option<u64>,
    headers: HeaderMap,
    /// Bytes that further fields may have.
    left: usize,
    refused: Option<RequestError>,
}

impl HeadBuilder {
    fn add(&mut self, field: &Field) {
        if self.refused.is_some() {
            return;
        }
        let added = match self.left.checked_sub(weight(field)) {
            Some(left) => {
                self.left = left;
                self.put(field).ok_or(RequestError::Malformed)
            }
            None => Err(RequestError::TooLarge),
        };
        self.refused = added.err();
    }

    /// `None` if the field is against the rules.
    fn put(&mut self, (name, value): &Field) -> Option<()> {
        if name.starts_with(b":") {
            let place = match &name[..] {
                b":method" => &mut self.method,
                b":path" => &mut self.path,
                b":scheme" => &mut self.scheme,
                b":authority" => &mut self.authority,
                _ => return None,
            };
            // Once each, and before all others.
            return (place.replace(value.clone()).is_none() && self.headers.is_empty()).then_some(());
        }

        let name = HeaderName::from_lowercase(name).ok()?;
        let is_of_connection =
            OF_CONNECTIONS.contains(&name.as_str()) || name == http::header::TE && value != "trailers";
        if is_of_connection {
            return None;
        }

        if name == http::header::CONTENT_LENGTH {
            let digits = std::str::from_utf8(value).ok().filter(|text| !text.starts_with('+'))?;
            let length = digits.parse().ok()?;
            if self.content_length.replace(length).is_some_and(|other| other != length) {
                return None;
            }
        }

        self.headers.append(name, HeaderValue::from_maybe_shared(value.clone()).ok()?);
        Some(())
    }

    fn head(self) -> Result<RequestHead, RequestError> {
        if let Some(refused) = self.refused {
            return Err(refused);
        }
        match (self.method, self.scheme, self.path) {
            (Some(method), Some(scheme), Some(path)) if !scheme.is_empty() && !path.is_empty() => {
                Ok(RequestHead { method, path, headers: self.headers, content_length: self.content_length })
            }
            _ => Err(RequestError::Malformed),
        }
    }
}

/// What is left of a block.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn byte(&mut self) -> Result<u8, CompressionError> {
        let (first, rest) = self.0.split_first().ok_or(CompressionError)?;
        self.0 = rest;
        Ok(*first)
    }

    /// A number that begins in the lower bits of the next byte.
    fn integer(&mut self, bits: u32) -> Result<usize, CompressionError> {
        let most = (1_usize << bits) - 1;
        let mut number = usize::from(self.byte()?) & most;
        if number < most {
            return Ok(number);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            number += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(CompressionError)
    }

    fn text(&mut self) -> Result<Bytes, CompressionError> {
        let is_coded = self.0.first().ok_or(CompressionError)? & 0x80 != 0;
        let length = self.integer(7)?;
        let (text, rest) = self.0.split_at_checked(length).ok_or(CompressionError)?;
        self.0 = rest;
        if is_coded {
            huffman::decode(text).map(Bytes::from).ok_or(CompressionError)
        } else {
            Ok(Bytes::copy_from_slice(text))
        }
    }
}

/// The head of an answer as it is sent.
#[must_use]
pub fn header_block(status: StatusCode, headers: &HeaderMap) -> Bytes {
    let mut block = BytesMut::new();
    if status == StatusCode::OK {
        block.put_u8(0x80 | STATUS);
    } else {
        block.put_u8(STATUS);
        put_text(&mut block, status.as_str().as_bytes());
    }
    put_fields(&mut block, headers);
    block.freeze()
}

/// Fields behind the body of an answer as they are sent.
#[must_use]
pub fn trailer_block(headers: &HeaderMap) -> Bytes {
    let mut block = BytesMut::new();
    put_fields(&mut block, headers);
    block.freeze()
}

fn put_fields(block: &mut BytesMut, headers: &HeaderMap) {
    for (name, value) in headers {
        if OF_CONNECTIONS.contains(&name.as_str()) {
            continue;
        }
        // Spelt out, and entered nowhere.
        block.put_u8(0);
        put_text(block, name.as_str().as_bytes());
        put_text(block, value.as_bytes());
    }
}

fn put_text(block: &mut BytesMut, text: &[u8]) {
    let mut length = text.len();
    if length < 0x7f {
        block.put_u8(u8::try_from(length).expect("it is below 127"));
    } else {
        block.put_u8(0x7f);
        length -= 0x7f;
        while length >= 0x80 {
            block.put_u8(u8::try_from(length & 0x7f).expect("it has seven bits") | 0x80);
            length >>= 7;
        }
        block.put_u8(u8::try_from(length).expect("it has seven bits"));
    }
    block.put_slice(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Examples of RFC 7541, C.3 and C.4: the same requests, spelt out and shortened.
    #[test]
    fn examples_of_the_standard_are_read() {
        let plain: [&[u8]; 2] = [b"\x82\x86\x84\x41\x0fwww.example.com", b"\x82\x86\x84\xbe\x58\x08no-cache"];
        let coded: [&[u8]; 2] = [
            b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff",
            b"\x82\x86\x84\xbe\x58\x86\xa8\xeb\x10\x64\x9c\xbf",
        ];
        for blocks in [plain, coded] {
            let mut decoder = Decoder::new(1000);
            let first = decoder.head(blocks[0]).unwrap().unwrap();
            assert_eq!((&first.method[..], &first.path[..], first.headers.len()), (&b"GET"[..], &b"/"[..], 0));
            let second = decoder.head(blocks[1]).unwrap().unwrap();
            assert_eq!(second.headers["cache-control"], "no-cache");
            assert_eq!((decoder.table.len(), decoder.table_bytes), (2, 57 + 53));
        }
    }

    #[test]
    fn a_head_that_is_repeated_is_read_once() {
        let mut decoder = Decoder::new(1000);
        let entering = b"\x83\x86\x84\x40\x01a\x01b";
        let repeated = b"\x83\x86\x84\xbe";
        decoder.head(entering).unwrap().unwrap();
        let head = decoder.head(repeated).unwrap().unwrap();
        assert_eq!(head.headers["a"], "b");
        assert!(Arc::ptr_eq(&head, &decoder.head(repeated).unwrap().unwrap()));
        let other = decoder.head(b"\x82\x86\x84\xbe").unwrap().unwrap();
        assert!(Arc::ptr_eq(&head, &decoder.head(repeated).unwrap().unwrap()) && other.method == "GET");
        // The same bytes mean another field now.
        decoder.head(b"\x83\x86\x84\x40\x01c\x01d").unwrap().unwrap();
        assert_eq!(decoder.head(repeated).unwrap().unwrap().headers["c"], "d");
    }

    #[test]
    fn requests_against_the_rules_are_refused() {
        let mut decoder = Decoder::new(300);
        let refused: [(&[u8], RequestError); 13] = [
            (b"\x83\x84", RequestError::Malformed),
            (b"\x83\x84\x86\x87", RequestError::Malformed),
            (b"\x83\x84\x86\x81\x81", RequestError::Malformed),
            (b"\x83\x84\x86\x0f\x0d\x02+1", RequestError::Malformed),
            (b"\x83\x84\x86\x0f\x0d\x00", RequestError::Malformed),
            (b"\x83\x84\x86\x0f\x0d\x011\x0f\x0d\x012", RequestError::Malformed),
            (b"\x83\x86", RequestError::Malformed),
            (b"\x83\x83\x84\x86", RequestError::Malformed),
            (b"\x83\x84\x00\x01a\x01b\x86", RequestError::Malformed),
            (b"\x83\x84\x86\x00\x01A\x01b", RequestError::Malformed),
            (b"\x83\x84\x86\x88", RequestError::Malformed),
            (b"\x83\x84\x86\x00\x02te\x04gzip", RequestError::Malformed),
            (b"\x83\x84\x86\x82", RequestError::Malformed),
        ];
        for (block, why) in refused {
            assert_eq!(decoder.head(block).unwrap(), Err(why), "{}", block.escape_ascii());
        }
        let large = [&b"\x83\x84\x86\x81\x00\x01a\x78"[..], &[b'b'; 120]].concat();
        assert_eq!(decoder.head(&large).unwrap(), Err(RequestError::TooLarge));
        for block in [&b"\x80"[..], b"\xbe", b"\x40", b"\x83\x20", b"\x3f\xe2\x1f", b"\xff\xff\xff\xff\xff\xff"] {
            assert_eq!(Decoder::new(100).head(block), Err(CompressionError), "{}", block.escape_ascii());
        }
    }

    #[test]
    fn the_table_forgets_the_oldest() {
        let mut decoder = Decoder::new(1 << 20);
        let field = |length: usize| {
            let mut block = BytesMut::from(&b"\x83\x86\x84\x40"[..]);
            put_text(&mut block, b"x");
            put_text(&mut block, &vec![b'v'; length]);
            block
        };
        for _ in 0..4 {
            decoder.head(&field(1000)).unwrap().unwrap();
        }
        assert_eq!((decoder.table.len(), decoder.table_bytes), (3, 3 * 1033));
        decoder.head(&field(5000)).unwrap().unwrap();
        assert_eq!((decoder.table.len(), decoder.table_bytes), (0, 0), "it is larger than the table");
    }
}
