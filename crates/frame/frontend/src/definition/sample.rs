//! Sample requests of a protocol, for the tests that every protocol of the program gets (`crates/conclave/tests/integration/kit`).
//!
//! A sample client is a plain value: it makes bytes and reads bytes.

/// A request that every protocol has in some form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample<'a> {
    /// The first request of a connection: a handshake, or any cheap request. The client sends others after its answer.
    Opening,
    /// Stores a value. Only one connection writes a key, but it may do so again.
    Write {
        /// Lower-case letters, digits and dashes.
        key: &'a str,
        /// The size of the value, from 1 to [`SampleClient::largest_value`].
        bytes: usize,
    },
    /// Reads what a write with the same fields stores.
    Read {
        /// The key of the write.
        key: &'a str,
        /// The size of its value.
        bytes: usize,
    },
    /// The start of a request that no setting allows. The server refuses it without waiting for the rest.
    Oversized,
}

/// The answer to a [`Sample`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleAnswer {
    /// The request succeeded. A read found its value.
    Done,
    /// A read found no value.
    Missing,
    /// The server answered with an error.
    Refused,
}

/// The client's side of one connection.
pub trait SampleClient: Send {
    /// A size of values near the largest one that default settings allow, in bytes.
    fn largest_value(&self) -> usize;

    /// Settings (`KEY=VALUE`) with which the server gives up a half-sent request after about a second. Only a protocol whose requests
    /// are a few KiB at most may have none.
    fn short_timeouts(&self) -> &'static [&'static str];

    /// Appends a request to `output`. Each request has one answer, unless the server closes the connection.
    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>);

    /// Takes the next answer from the start of `input`. `None`: it is not complete yet.
    ///
    /// A protocol with flow control appends to `output` what it may send now.
    fn receive(&mut self, input: &mut Vec<u8>, output: &mut Vec<u8>) -> Option<SampleAnswer>;

    /// The login with a password. Only a protocol without passwords has none.
    fn login(&self) -> Option<SampleLogin> {
        None
    }
}

/// A login with a password, on a connection of its own. The audit log tells its result.
pub struct SampleLogin {
    /// The key that names a file with passwords, and the text before the password in its lines.
    pub file: Option<(&'static str, &'static str)>,
    /// A change of that file replaces the password. Otherwise the state holds it.
    pub is_reloaded: bool,
    /// Further settings (`KEY=VALUE`) with which the port demands the password.
    pub settings: &'static [&'static str],
    /// Gives requests that store this password. Each makes one line in the audit log.
    pub setup: fn(&str) -> Vec<Vec<u8>>,
    /// Gives the first bytes of a connection that sends this password.
    pub request: fn(&str) -> Vec<u8>,
}

impl SampleLogin {
    /// The login of a port whose passwords are in a file.
    #[must_use]
    pub fn of_file(key: &'static str, line_start: &'static str, request: fn(&str) -> Vec<u8>) -> SampleLogin {
        SampleLogin { file: Some((key, line_start)), is_reloaded: true, settings: &[], setup: |_| Vec::new(), request }
    }
}

/// A POST of HTTP/1.1.
#[must_use]
pub fn http_post(path: &str, content_type: &str, body: &str) -> Vec<u8> {
    let head = format!("Host: localhost\r\nContent-Type: {content_type}\r\nContent-Length: {}", body.len());
    format!("POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").into_bytes()
}

/// A value of letters that differs from the value of the request before.
#[must_use]
pub fn sample_value(request: u32, bytes: usize) -> String {
    char::from(b'a' + (request % 26) as u8).to_string().repeat(bytes)
}

/// Appends `content` behind its length in four bytes, big-endian.
///
/// # Panics
/// If it has 4 GiB or more.
pub fn put_with_length(content: &[u8], output: &mut Vec<u8>) {
    output.extend(u32::try_from(content.len()).expect("samples are small").to_be_bytes());
    output.extend_from_slice(content);
}

/// Takes what [`put_with_length`] appends from the start of `input`. `None`: it is not complete yet.
pub fn take_with_length(input: &mut Vec<u8>) -> Option<Vec<u8>> {
    let end = 4 + u32::from_be_bytes(*input.first_chunk()?) as usize;
    let content = input.get(4..end)?.to_vec();
    input.drain(..end);
    Some(content)
}
