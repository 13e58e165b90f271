//! Requests, uploads in parts, and servers that fail.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use test_kit::{Random, WAIT_TIMEOUT};

use super::stand_in::{Answer, Request, StandIn, ok};
use super::{assert_says, get, put};
use crate::s3::store::{PART_BYTES, part_bytes};
use crate::{S3, S3Options};

#[test]
fn a_wrong_option_is_named_without_its_value() {
    let valid = || S3Options { url: "s3://bucket".into(), credentials: "environment".into(), ..S3Options::default() };
    let urls = ["", "bucket/a", "s3://", "s3://id:hidden@bucket", "s3://b//a", "s3://b/a/../c", "s3://b/a?key=hidden"];
    let endpoints =
        ["", "minio:9000", "ftp://host", "http://", "https://id:hidden@host", "http://host?a", "http://a b"];
    let mut cases = vec![
        ("backup.s3_region", S3Options { region: Some("evil.example/".into()), ..valid() }),
        ("backup.s3_kms_key", S3Options { kms_key: Some("two\nlines".into()), ..valid() }),
    ];
    cases.extend(urls.map(|url| ("backup.url", S3Options { url: url.into(), ..valid() })));
    cases.extend(endpoints.map(|url| ("backup.s3_endpoint", S3Options { endpoint: Some(url.into()), ..valid() })));
    let sources = ["", "file:", "auto", "id:hidden"];
    cases.extend(sources.map(|text| ("backup.s3_credentials", S3Options { credentials: text.into(), ..valid() })));
    assert!(S3::new(valid()).is_ok());
    for (key, options) in cases {
        assert_says(&S3::new(options.clone()).err().unwrap_or_else(|| panic!("{options:?} passes")), key);
    }
}

#[test]
fn a_small_put_is_one_request_with_the_region_and_the_kms_key() {
    let server = StandIn::start(|_| ok(""));
    for (url, endpoint, folder, line) in [
        ("s3://bucket/a/b/", "/", "m1", "PUT /bucket/a/b/m1/name"),
        ("s3://bucket", "", "", "PUT /bucket/name"),
        ("s3://bucket/a b", "/by/{bucket}", "", "PUT /by/bucket/a%20b/name"),
    ] {
        let url = url.to_owned();
        let endpoint = Some(format!("{}{endpoint}", server.url));
        let options = S3Options { url, endpoint, kms_key: Some("alias/own".into()), ..server.options("environment") };
        let client = server.client_with(options, &[("AWS_REGION", "eu-north-1")], WAIT_TIMEOUT);
        assert_eq!(put(&mut *client.store(folder), "name", b"content").unwrap(), 7);
        let [request] = &server.requests()[..] else { panic!("not one request") };
        assert_eq!((request.line.as_str(), &request.body[..]), (line, &b"content"[..]));
        assert!(request.headers.contains("/eu-north-1/s3/") && request.headers.contains("kms-key-id: alias/own"));
    }
}

#[test]
fn a_listing_has_all_pages_of_one_level() {
    let object = |key| {
        format!("<Contents><Key>{key}</Key><Size>5</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
    };
    let server = StandIn::start(move |request| {
        assert!(request.line.contains("delimiter=%2F") && request.line.ends_with("prefix=prefix%2F"));
        let page = if request.line.contains("continuation-token=next") {
            object("prefix/a") + "<CommonPrefixes><Prefix>prefix/m1/</Prefix></CommonPrefixes>"
        } else {
            object("prefix/") + &object("prefix/b") + "<NextContinuationToken>next</NextContinuationToken>"
        };
        ok(&format!("<ListBucketResult>{page}</ListBucketResult>"))
    });
    let mut store = server.client("environment", &[]).store("");
    assert_eq!(store.list().unwrap(), ["a", "b"]);
    assert_eq!((store.folders().unwrap(), store.listed_bytes()), (vec!["m1".to_owned()], 15));
}

fn multipart(request: &Request) -> Answer {
    match request.line.split_once('?') {
        Some((_, "uploads=")) => ok("<Result><UploadId>7</UploadId></Result>"),
        _ if request.line.starts_with("POST") => ok("<Result><ETag>1</ETag></Result>"),
        _ => ok(""),
    }
}

#[test]
fn a_large_object_goes_in_equal_parts() {
    let server = StandIn::start(multipart);
    let mut store = server.client("environment", &[]).store("");
    let block = Random::new(1).bytes(1_000_003);
    for (length, parts) in [(PART_BYTES, &[PART_BYTES][..]), (2 * PART_BYTES + 1, &[PART_BYTES, PART_BYTES, 1])] {
        let whole = Bytes::from(block.repeat(17)).slice(..length);
        let mut pieces = whole.chunks(3_000_001).flat_map(|piece| [Bytes::new(), whole.slice_ref(piece)]).map(Ok);
        assert_eq!(store.put("large", &mut pieces).unwrap(), length as u64);
        let sent = server.requests().into_iter().filter(|request| request.line.starts_with("PUT"));
        let bodies: Vec<Vec<u8>> = sent.map(|request| request.body).collect();
        assert_eq!(bodies.iter().map(Vec::len).collect::<Vec<_>>(), parts);
        assert!(bodies.concat() == whole);
    }
    assert!((0..10_000).map(part_bytes).sum::<usize>() > 500 << 30);
}

#[test]
fn a_failed_upload_takes_no_further_part_and_is_aborted() {
    let server = StandIn::start(|request| match request.line.contains("partNumber=1") {
        true => Answer::Whole(403, "<Error><Code>QuotaExceeded</Code></Error>".into()),
        false => multipart(request),
    });
    let mut pieces = std::iter::repeat_n(Bytes::from(vec![0; PART_BYTES]), 5).map(Ok);
    let error = server.client("environment", &[]).store("").put("large", &mut pieces).unwrap_err();
    assert_says(&error, "QuotaExceeded");
    assert_eq!(pieces.len(), 3, "one part is sent, and one is filled");
    let requests = server.requests();
    assert_eq!((requests.len(), requests[2].line.as_str()), (3, "DELETE /bucket/prefix/large?uploadId=7"));
}

#[test]
fn a_refusal_has_its_code_and_not_the_token_that_the_server_repeats() {
    let server = StandIn::start(|request| {
        let (status, code) = if request.line.contains("locked") { (403, "AccessDenied") } else { (404, "NoSuch") };
        Answer::Whole(
            status,
            format!("<Error><Code>{code}</Code><Message>No</Message><Token-0>hidden</Token-0></Error>"),
        )
    });
    let mut store = server.client("environment", &[]).store("");
    let error = store.remove("locked").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::PermissionDenied);
    assert_eq!(error.to_string(), "S3: HTTP 403 Forbidden: AccessDenied: No");
    assert_eq!(get(&mut *store, "missing").unwrap_err().kind(), ErrorKind::NotFound);
    assert_says(&store.list().unwrap_err(), "404 Not Found: NoSuch");
    store.remove("missing").unwrap();
    let elsewhere = StandIn::start(|_| Answer::Whole(301, String::new()));
    assert_says(&elsewhere.client("environment", &[]).store("").list().unwrap_err(), "backup.s3_region");
}

const HALF: &str = "HTTP/1.1 200 OK\r\nETag: \"1\"\r\nContent-Length: 8\r\n\r\nhalf";

#[test]
fn every_call_ends_if_the_server_hangs() {
    let server = StandIn::start(|request| Answer::Hang(if request.line.ends_with("begun") { HALF } else { "" }));
    let mut store = server.client_with(server.options("environment"), &[], Duration::from_millis(100)).store("");
    let store = &mut *store;
    let large = put(store, "large", &vec![0; PART_BYTES]).err();
    let reads = [store.list().err(), get(store, "name").err(), get(store, "begun").err()];
    for error in reads.into_iter().chain([put(store, "name", b"").err(), large, store.remove("name").err()]) {
        assert_eq!(error.unwrap().kind(), ErrorKind::TimedOut);
    }
}

#[test]
fn a_broken_download_is_resumed_or_fails_and_never_ends_early() {
    let server = StandIn::start(|request| {
        match (request.headers.contains("range: bytes=4-7"), request.line.ends_with("lost")) {
        (false, _) => Answer::Raw(HALF.into()),
        (true, true) => Answer::Whole(404, String::new()),
        (true, false) => Answer::Raw(
            "HTTP/1.1 206 X\r\nConnection: close\r\nETag: \"1\"\r\nContent-Length: 4\r\nContent-Range: bytes 4-7/8\r\n\r\nrest".into(),
        ),
    }
    });
    let mut store = server.client("environment", &[]).store("");
    assert_eq!(get(&mut *store, "resumed").unwrap(), b"halfrest");
    let mut download = store.open("lost").unwrap();
    assert!(download.read_to_end(&mut Vec::new()).is_err() && download.read(&mut [0]).is_err());
}

#[test]
fn a_restore_outlasts_throttling_broken_connections_and_a_download_that_hangs() {
    const REST: &str = "HTTP/1.1 206 X\r\nETag: \"1\"\r\nContent-Length: 4\r\nContent-Range: bytes 4-7/8\r\n\r\nrest";
    let count = AtomicUsize::new(0);
    // Each fault lasts longer than the quick retries of the client.
    let server = StandIn::start(move |request| match count.fetch_add(1, Ordering::Relaxed) {
        0..5 => Answer::Whole(503, "<Error><Code>SlowDown</Code></Error>".into()),
        _ if !request.headers.contains("range: bytes=4-") => Answer::Hang(HALF),
        5..11 => Answer::Raw(String::new()),
        _ => Answer::Raw(REST.into()),
    });
    let client = server.client_with(server.options("environment"), &[], Duration::from_secs(2));
    // On a busy machine, any request can time out.
    client.assume_answered();
    assert_eq!(get(&mut *client.store_for_restore(""), "name").unwrap(), b"halfrest");
}

#[test]
fn a_restore_waits_for_a_server_whose_only_answer_was_throttling() {
    let count = AtomicUsize::new(0);
    let server = StandIn::start(move |_| match count.fetch_add(1, Ordering::Relaxed) {
        0..4 => Answer::Whole(503, "<Error><Code>SlowDown</Code></Error>".into()),
        4..8 => Answer::Raw(String::new()),
        _ => ok("whole"),
    });
    assert_eq!(get(&mut *server.client("environment", &[]).store_for_restore(""), "name").unwrap(), b"whole");
}

#[test]
fn a_restore_reads_a_cut_page_of_a_listing_again_and_does_not_wait_for_a_refusal_to_pass() {
    const PAGE: &str = "<ListBucketResult><Contents><Key>prefix/name</Key><Size>1</Size>\
                        <LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>";
    let count = AtomicUsize::new(0);
    let server = StandIn::start(move |_| match count.fetch_add(1, Ordering::Relaxed) {
        1 => ok(&PAGE[..40]),
        0 | 2 => ok(PAGE),
        _ => Answer::Whole(403, String::new()),
    });
    let mut store = server.client("environment", &[]).store_for_restore("");
    assert_eq!([store.list().unwrap(), store.list().unwrap()], [["name"], ["name"]]);
    assert_eq!(store.list().unwrap_err().to_string(), "S3: HTTP 403 Forbidden");
    assert_eq!(server.requests().len(), 4);
}

#[test]
fn the_proxy_of_the_environment_is_used_unless_the_host_is_excepted() {
    let server = StandIn::start_at("127.0.0.2", |_| ok(""));
    let proxy = StandIn::start(|_| ok(""));
    for (name, excepted, counts) in [
        ("HTTP_PROXY", "", (0, 1)),
        ("all_proxy", "other", (0, 1)),
        ("HTTP_PROXY", "127.0.0.0/8", (1, 0)),
        ("HTTP_PROXY", "*", (1, 0)),
    ] {
        let client = server.client("environment", &[(name, &proxy.url), ("no_proxy", excepted)]);
        put(&mut *client.store(""), "name", b"").unwrap();
        assert_eq!((server.requests().len(), proxy.requests().len()), counts, "{name} {excepted}");
    }
    let client = server.client("environment", &[("HTTP_PROXY", "http://user:hidden@[")]);
    assert_says(&client.store("").list().unwrap_err(), "HTTP_PROXY is no URL");
}

#[test]
fn each_object_and_part_has_a_signed_checksum() {
    let server = StandIn::start(|request| {
        if request.line.starts_with("PUT") && !request.headers.contains("SignedHeaders=content-md5;") {
            return Answer::Whole(400, String::new());
        }
        multipart(request)
    });
    let mut store = server.client("environment", &[]).store("");
    store.put("name", &mut [Bytes::from("a"), Bytes::from("bc")].into_iter().map(Ok)).unwrap();
    let headers = server.requests().remove(0).headers;
    assert!(headers.contains("content-md5: kAFQmDzST7DWlj99KOF/cg=="), "{headers}");
    assert!(headers.contains("x-amz-content-sha256: ba7816bf8f01cfea"), "{headers}");
    put(&mut *store, "large", &vec![0; PART_BYTES + 1]).unwrap();
}

#[test]
fn a_server_that_refuses_checksums_gets_no_more_of_them() {
    for status in [400, 501] {
        let server = StandIn::start(move |request| {
            let has_checksum = request.headers.contains("content-md5") || request.headers.contains("x-amz-checksum");
            Answer::Whole(if has_checksum { status } else { 200 }, String::new())
        });
        let mut store = server.client("environment", &[]).store("");
        for requests in [2, 1] {
            put(&mut *store, "name", b"content").unwrap();
            assert_eq!(server.requests().len(), requests);
        }
    }
}
