//! Requests to the HTTP API of Eureka, on one plain socket that stays open. The client never repeats a request.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, ensure};
use flate2::read::GzDecoder;
use serde_json::Value;
use test_kit::Wait;

use crate::WAIT_TIMEOUT;

/// The header that asks for JSON. Without it, the answer is XML.
pub const ACCEPT_JSON: (&str, &str) = ("Accept", "application/json");
/// The header that asks for a compressed list.
pub const ACCEPT_GZIP: (&str, &str) = ("Accept-Encoding", "gzip");
/// The header of a body in JSON.
pub const JSON_BODY: (&str, &str) = ("Content-Type", "application/json");
/// The header of a body in XML.
pub const XML_BODY: (&str, &str) = ("Content-Type", "application/xml");

/// A client of one server. It connects at the first request, and again after a failure or `Connection: close`.
pub struct Client {
    address: String,
    stream: Option<BufReader<TcpStream>>,
}

/// The response to one request.
#[derive(Debug, Default)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// All headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body, still compressed if the server has compressed it.
    pub body: Vec<u8>,
}

impl Response {
    /// The value of a header. `name` is in lower case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// The body as text, decompressed if necessary.
    ///
    /// # Errors
    /// Fails if the body is no valid gzip or UTF-8.
    pub fn text(&self) -> anyhow::Result<String> {
        if self.header("content-encoding") != Some("gzip") {
            return Ok(String::from_utf8(self.body.clone())?);
        }
        let mut text = String::new();
        GzDecoder::new(self.body.as_slice()).read_to_string(&mut text).context("the body is no valid gzip")?;
        Ok(text)
    }
}

impl Client {
    /// A client of the server at `host:port`.
    #[must_use]
    pub fn new(address: &str) -> Client {
        Client { address: address.to_owned(), stream: None }
    }

    /// The same, once the server answers a request for the delta. A member needs a leader for that.
    ///
    /// # Errors
    /// Fails after [`WAIT_TIMEOUT`], with the last response.
    pub fn when_up(address: &str) -> anyhow::Result<Client> {
        let mut client = Client::new(address);
        Wait::new(&format!("Eureka at {address}")).until(|| client.json("/apps/delta"))?;
        Ok(client)
    }

    /// Sends one request. `path` lies below `/eureka` and includes the query.
    ///
    /// # Errors
    /// Fails if the server does not answer.
    pub fn send(&mut self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> anyhow::Result<Response> {
        let mut request = Vec::with_capacity(512 + body.len());
        write!(request, "{method} /eureka{path} HTTP/1.1\r\nHost: {}\r\n", self.address)?;
        for (name, value) in headers {
            write!(request, "{name}: {value}\r\n")?;
        }
        if matches!(method, "POST" | "PUT") {
            write!(request, "Content-Length: {}\r\n", body.len())?;
        }
        write!(request, "\r\n{body}")?;
        self.exchange(&request).with_context(|| format!("{} does not answer {method} {path}", self.address))
    }

    /// The status code of a request without a body.
    ///
    /// # Errors
    /// Fails if the server does not answer.
    pub fn status(&mut self, method: &str, path: &str) -> anyhow::Result<u16> {
        Ok(self.send(method, path, &[], "")?.status)
    }

    /// The answer to a GET as JSON.
    ///
    /// # Errors
    /// Fails unless the status is 200.
    pub fn json(&mut self, path: &str) -> anyhow::Result<Value> {
        let response = self.send("GET", path, &[ACCEPT_JSON, ACCEPT_GZIP], "")?;
        let text = response.text()?;
        ensure!(response.status == 200, "GET {path} at {}: {} {text}", self.address, response.status);
        Ok(serde_json::from_str(&text)?)
    }

    /// Registers an instance with a body like that of [`super::registration`].
    ///
    /// # Errors
    /// Fails unless the status is 204.
    pub fn register(&mut self, registration: &Value) -> anyhow::Result<()> {
        let path = format!("/apps/{}", registration["instance"]["app"].as_str().context("the instance has no app")?);
        let response = self.send("POST", &path, &[JSON_BODY], &registration.to_string())?;
        ensure!(response.status == 204, "POST {path} at {}: {} {}", self.address, response.status, response.text()?);
        Ok(())
    }

    fn exchange(&mut self, request: &[u8]) -> anyhow::Result<Response> {
        let mut stream = self.stream.take().map_or_else(|| connect(&self.address), Ok)?;
        stream.get_mut().write_all(request)?;
        let response = read_response(&mut stream)?;
        if !response.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close")) {
            self.stream = Some(stream);
        }
        Ok(response)
    }
}

fn connect(address: &str) -> anyhow::Result<BufReader<TcpStream>> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    stream.set_write_timeout(Some(WAIT_TIMEOUT))?;
    Ok(BufReader::new(stream))
}

fn read_response(stream: &mut BufReader<TcpStream>) -> anyhow::Result<Response> {
    let first = read_line(stream)?;
    let status = first.split(' ').nth(1).and_then(|code| code.parse().ok());
    let status = status.with_context(|| format!("{first:?} is no status line"))?;
    let mut response = Response { status, ..Response::default() };
    while let Some((name, value)) = read_line(stream)?.split_once(':') {
        response.headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
    }
    if response.header("transfer-encoding") == Some("chunked") {
        loop {
            let length = usize::from_str_radix(&read_line(stream)?, 16)?;
            append(stream, length, &mut response.body)?;
            ensure!(read_line(stream)?.is_empty(), "a chunk is longer than its stated {length} bytes");
            if length == 0 {
                break;
            }
        }
    } else if let Some(length) = response.header("content-length") {
        append(stream, length.parse()?, &mut response.body)?;
    } else if status != 204 {
        stream.read_to_end(&mut response.body)?;
    }
    Ok(response)
}

fn append(stream: &mut BufReader<TcpStream>, length: usize, body: &mut Vec<u8>) -> anyhow::Result<()> {
    let start = body.len();
    body.resize(start + length, 0);
    Ok(stream.read_exact(&mut body[start..])?)
}

fn read_line(stream: &mut BufReader<TcpStream>) -> anyhow::Result<String> {
    let mut line = String::new();
    ensure!(stream.read_line(&mut line)? > 0, "the server has closed the connection");
    line.truncate(line.trim_end().len());
    Ok(line)
}
