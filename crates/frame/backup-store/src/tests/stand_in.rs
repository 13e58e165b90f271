//! An HTTP server on the loopback interface that notes requests, and answers as its test says.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use test_kit::WAIT_TIMEOUT;

use crate::s3::Environment;
use crate::{S3, S3Options};

#[derive(Clone)]
pub(super) struct Request {
    /// The method and the target.
    pub(super) line: String,
    pub(super) headers: String,
    pub(super) body: Vec<u8>,
}

pub(super) enum Answer {
    Whole(u16, String),
    /// These bytes; then the connection is closed.
    Raw(String),
    /// These bytes; then silence until the client leaves.
    Hang(&'static str),
}

pub(super) fn ok(body: &str) -> Answer {
    Answer::Whole(200, body.to_owned())
}

pub(super) struct StandIn {
    pub(super) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl StandIn {
    pub(super) fn start(answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> StandIn {
        StandIn::start_at("127.0.0.1", answer)
    }

    /// It serves until the tests end.
    pub(super) fn start_at(host: &str, answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> StandIn {
        let listener = TcpListener::bind((host, 0)).unwrap();
        let stand_in = StandIn { url: format!("http://{}", listener.local_addr().unwrap()), requests: Arc::default() };
        let shared = Arc::new((Arc::clone(&stand_in.requests), answer));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || serve(&stream, &shared.0, &shared.1));
            }
        });
        stand_in
    }

    /// The requests since the last call.
    pub(super) fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    pub(super) fn options(&self, credentials: &str) -> S3Options {
        let url = "s3://bucket/prefix".to_owned();
        let endpoint = Some(self.url.clone());
        S3Options { url, endpoint, credentials: credentials.to_owned(), ..S3Options::default() }
    }

    /// A client of this server. Whichever source of credentials it chooses, it asks no other server.
    pub(super) fn client_with(&self, options: S3Options, variables: &[(&str, &str)], timeout: Duration) -> S3 {
        let own = [
            ("AWS_ACCESS_KEY_ID", "variable"),
            ("AWS_SECRET_ACCESS_KEY", "hidden"),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", self.url.as_str()),
            ("AWS_ENDPOINT_URL_STS", self.url.as_str()),
        ];
        let all = own.iter().chain(variables).map(|&(name, value)| (name.to_owned(), value.to_owned()));
        S3::with(options, Environment(all.collect()), timeout).unwrap()
    }

    pub(super) fn client(&self, credentials: &str, variables: &[(&str, &str)]) -> S3 {
        self.client_with(self.options(credentials), variables, WAIT_TIMEOUT)
    }
}

fn serve(mut stream: &TcpStream, requests: &Mutex<Vec<Request>>, answer: &dyn Fn(&Request) -> Answer) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let mut lines = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let line = lines.next()?.trim_end_matches(" HTTP/1.1").to_owned();
    let headers: Vec<String> = lines.collect();
    let length = headers.iter().find_map(|header| header.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).ok()?;
    let request = Request { line, headers: headers.join("\n"), body };
    requests.lock().unwrap().push(request.clone());
    match answer(&request) {
        Answer::Whole(status, body) => {
            let head =
                format!("HTTP/1.1 {status} X\r\nConnection: close\r\nETag: \"1\"\r\nContent-Length: {}", body.len());
            write!(stream, "{head}\r\n\r\n{body}").ok()
        }
        Answer::Raw(text) => stream.write_all(text.as_bytes()).ok(),
        Answer::Hang(text) => stream.write_all(text.as_bytes()).and_then(|()| reader.read(&mut [0])).ok().map(drop),
    }
}
