//! Each source gives its own key, or fails without a request.

use std::fs;

use super::stand_in::{Answer, Request, StandIn, ok};
use super::{assert_says, put};
use crate::S3;

/// S3, and the servers of all three roles. Each gives a key with its own name.
fn all_servers(request: &Request) -> Answer {
    let expiration = "2999-01-01T00:00:00Z";
    let json = |id| {
        ok(&format!(r#"{{"AccessKeyId":"{id}","SecretAccessKey":"hidden","Token":"t","Expiration":"{expiration}"}}"#))
    };
    match request.line.as_str() {
        "GET /latest/meta-data/iam/security-credentials/" => ok("role"),
        "GET /latest/meta-data/iam/security-credentials/role" => json("instance"),
        "GET /container" if request.headers.contains("authorization: hidden") => json("container"),
        line if line.contains("RoleArn=refused") => Answer::Whole(403, "<Code>AccessDenied</Code>".into()),
        line if line.contains("WebIdentityToken=hidden") => ok(&format!(
            "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web-identity</AccessKeyId>\
             <SecretAccessKey>hidden</SecretAccessKey><SessionToken>t</SessionToken><Expiration>{expiration}</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></R>"
        )),
        _ => ok(""),
    }
}

/// Puts an object, and returns the ID of the key that signed the request.
fn signer(server: &StandIn, client: &S3) -> String {
    put(&mut *client.store(""), "name", b"").unwrap();
    let headers = server.requests().pop().unwrap().headers;
    headers.split_once("Credential=").unwrap().1.split_once('/').unwrap().0.to_owned()
}

#[test]
fn only_the_named_source_is_used() {
    let server = StandIn::start(all_servers);
    let proxy = StandIn::start(|_| ok(""));
    let local = StandIn::start_at("127.0.0.2", all_servers);
    let folder = tempfile::tempdir().unwrap();
    let token = folder.path().join("token");
    fs::write(&token, "hidden").unwrap();
    let token = token.to_str().unwrap();
    let container = format!("{}/container", local.url);
    let all = [
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &container),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &local.url),
        ("HTTP_PROXY", &proxy.url),
    ];
    assert_eq!(signer(&server, &server.client("environment", &all)), "variable");
    for role in ["web-identity", "container", "instance"] {
        assert_eq!(signer(&server, &server.client(role, &all)), role);
    }
    assert_eq!((local.requests().len(), proxy.requests().len()), (4, 0));

    for (source, unset) in [
        ("environment", "AWS_ACCESS_KEY_ID"),
        ("environment", "AWS_SECRET_ACCESS_KEY"),
        ("web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE"),
        ("web-identity", "AWS_ROLE_ARN"),
        ("container", "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        ("container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    ] {
        let client = server.client(source, &[&all[..], &[(unset, "")]].concat());
        assert_says(&client.store("").list().unwrap_err(), &format!("{unset} is missing"));
    }
    let missing = format!("file:{}/missing", folder.path().display());
    assert_says(
        &server.client(&missing, &all).store("").list().unwrap_err(),
        "/missing: cannot read the file: No such file",
    );
    assert_eq!(server.requests().len(), 0);
    let refused = server.client("web-identity", &[&all[..], &[("AWS_ROLE_ARN", "refused")]].concat());
    assert_says(&refused.store("").list().unwrap_err(), "backup.s3_credentials: HTTP 403 Forbidden: AccessDenied");
    assert_eq!((server.requests().len(), local.requests().len()), (1, 0));
}

#[test]
fn a_file_of_keys_is_read_in_the_usual_forms_and_again_after_a_change() {
    let server = StandIn::start(|_| ok(""));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys");
    let source = format!("file:{}", file.display());
    let client = server.client(&source, &[]);
    let profiles = "[other]\naws_access_key_id=other\naws_secret_access_key=s\n\n[profile third]\naccess_key=third\nsecret_key=s\n";
    for (at, text) in [
        &format!("{profiles}[default]\naws_access_key_id = OURS\naws_secret_access_key = a/b+c=\nregion = x\n"),
        "\u{feff}; only one\r\n[backup]\r\naws_access_key_id = OURS # ours\r\naws_secret_access_key = a/b+c=\r\n",
        "export AWS_ACCESS_KEY_ID=\"OURS\"\nexport AWS_SECRET_ACCESS_KEY='a/b+c='",
        "access-key-id: OURS\nsecret-access-key: a/b+c=\n",
        "{\n  \"AccessKeyId\": \"OURS\",\n  \"SecretAccessKey\": \"a/b+c=\"\n}\n",
        "OURS:a/b+c=\n",
    ]
    .into_iter()
    .enumerate()
    {
        let id = format!("key{at}");
        fs::write(&file, text.replace("OURS", &id)).unwrap();
        assert_eq!(crate::s3::key_file::read(&file, None).unwrap().secret_key, "a/b+c=", "{text}");
        test_kit::wait_until(text, || signer(&server, &client) == id);
    }
    for (text, words) in [
        ("", "AWS_ACCESS_KEY_ID is missing"),
        ("hidden\nhidden\n", "AWS_ACCESS_KEY_ID is missing"),
        ("AWS_ACCESS_KEY_ID=hidden", "AWS_SECRET_ACCESS_KEY is missing"),
        ("AWS_ACCESS_KEY_ID=“hidden”\nAWS_SECRET_ACCESS_KEY=hidden", "outside ASCII"),
        (profiles, "no profile [default]"),
    ] {
        fs::write(&file, text).unwrap();
        assert_says(&server.client(&source, &[]).store("").list().unwrap_err(), words);
    }
    let is_reported = || {
        reload::statuses()
            .iter()
            .flat_map(|status| &status.failure)
            .any(|failure| failure.file == "backup.s3_credentials")
    };
    test_kit::wait_until("the invalid file is reported", is_reported);
    assert_eq!(signer(&server, &client), "key5");
    assert_eq!(signer(&server, &server.client(&source, &[("AWS_PROFILE", "third")])), "third");

    fs::write(folder.path().join("AWS_ACCESS_KEY_ID"), "mounted\n").unwrap();
    fs::write(folder.path().join("AWS_SECRET_ACCESS_KEY"), "s").unwrap();
    assert_eq!(signer(&server, &server.client(&format!("file:{}", folder.path().display()), &[])), "mounted");
}
