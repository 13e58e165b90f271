//! Logins with made-up tickets, and damaged tokens and keytabs.

use std::time::Duration;

use picky_asn1_der::{from_bytes, to_vec};
use picky_krb::data_types::Authenticator;
use test_kit::Random;

use crate::accept::TRANSITED_POLICY_CHECKED;
use crate::encoding::integer;
use crate::handshake::wrap;
use crate::testing::{Client, SEQUENCE, SERVICE, keytab};
use crate::{Accepted, Cause, Keytab, NameRules, Progress, RANDOM_BYTES, Refusal, accept};

const NOW: Duration = Duration::from_secs(1_800_000_000);
const SKEW: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

fn client() -> Client {
    Client::new("hbase/a@OWN", NOW)
}

fn present(token: &[u8], random: u8) -> Result<Accepted, Refusal> {
    let own =
        [(SERVICE, 1, 17), (SERVICE, 1, 18), (SERVICE, 1, 19), (SERVICE, 1, 20), (SERVICE, 1, 23), (SERVICE, 2, 18)];
    let keys = Keytab::parse(&keytab(&[&own[..], &[("HTTP/host@OWN", 3, 18)]].concat()), "service").unwrap();
    accept(&keys, token, NOW, SKEW, &[random; RANDOM_BYTES])
}

fn cause(client: &Client) -> Option<Cause> {
    present(&client.token(), 0).err().map(|refusal| refusal.cause)
}

/// A login before its last step, and the server's tokens.
fn offered(client: &Client, random: u8) -> (Accepted, Vec<Vec<u8>>) {
    let mut accepted = present(&client.token(), random).unwrap();
    let mut answers = vec![accepted.answer.clone()];
    if client.is_mutual {
        let Ok(Progress::Challenge(offer)) = accepted.handshake.step(b"") else { panic!("no offer") };
        answers.push(offer);
    }
    (accepted, answers)
}

#[test]
fn each_encryption_type_and_key_version_logs_in_with_and_without_mutual_authentication() {
    for (kind, version) in [(17, 1), (18, 1), (18, 2)] {
        for is_mutual in [false, true] {
            let client = Client { ticket_type: kind, subkey_type: kind, version, is_mutual, ..client() };
            let (mut accepted, answers) = offered(&client, 0);
            assert_eq!(accepted.handshake.step(&client.choice(&answers)), Ok(Progress::Done), "{client:?}");
            assert_eq!((accepted.client.to_string().as_str(), accepted.service_realm.as_str()), ("hbase/a@OWN", "OWN"));
        }
    }
}

#[test]
fn a_wrong_ticket_is_refused() {
    // The keytab has the key of version 3, but for another service.
    let error = cause(&Client { version: 3, ..client() }).unwrap().to_string();
    assert!(error.contains("\"service/host@OWN\" (kvno 3, aes256-cts-hmac-sha1-96)"), "{error}");
    for claimed in ["admin/a@OWN", "hbase/a@OTHER"] {
        assert_eq!(cause(&Client { claimed: Some(claimed), ..client() }), Some(Cause::Invalid("authenticator")));
    }
    for (kind, name) in [(23, "arcfour-hmac"), (20, "aes256-cts-hmac-sha384-192")] {
        for client in [Client { ticket_type: kind, ..client() }, Client { subkey_type: kind, ..client() }] {
            assert!(
                cause(&client).unwrap().to_string().starts_with(&format!("unsupported encryption type {name}. Give"))
            );
        }
    }
}

#[test]
fn a_ticket_counts_only_in_its_time_plus_the_clock_skew() {
    let valid = |start, end| cause(&Client { validity: [start, end], ..client() });
    assert_eq!([valid(SECOND, NOW - SKEW), valid(NOW + SKEW, NOW * 2)], [None, None]);
    assert_eq!(valid(SECOND, NOW - SKEW - SECOND), Some(Cause::Expired(301)));
    assert_eq!(valid(NOW + SKEW + SECOND, NOW * 2), Some(Cause::NotYetValid));
    assert_eq!(cause(&Client { flags: crate::accept::INVALID, ..client() }), Some(Cause::NotYetValid));
    let at = |time| cause(&Client { time, ..client() });
    assert_eq!([NOW - SKEW, NOW + SKEW].map(at), [None, None]);
    for time in [NOW - SKEW - SECOND, NOW + SKEW + SECOND] {
        assert_eq!(at(time), Some(Cause::ClockSkew { seconds: 301, limit_seconds: 300 }));
    }
}

#[test]
fn a_ticket_that_crossed_other_realms_needs_the_check_of_the_kdc() {
    let direct = Client::new("hbase/a@FAR", NOW);
    let crossed = Client { transited: "BETWEEN", ..direct.clone() };
    assert!(cause(&crossed).unwrap().to_string().contains("transited realms"));
    assert_eq!([cause(&direct), cause(&Client { flags: TRANSITED_POLICY_CHECKED, ..crossed })], [None, None]);
}

#[test]
fn a_sequence_number_may_be_encoded_as_a_negative_one() {
    let client = client();
    let mut sent: Authenticator = from_bytes(&client.authenticator()).unwrap();
    sent.0.seq_number = Some(integer(SEQUENCE.cast_signed()).into()).into();
    let mut accepted = present(&client.seal(&client.ticket(), &to_vec(&sent).unwrap()), 0).unwrap();
    assert_eq!(accepted.handshake.step(&client.choice(&[accepted.answer])), Ok(Progress::Done));
}

#[test]
fn only_one_realm_of_a_keytab_is_the_own_one() {
    let file = keytab(&[(SERVICE, 1, 18), ("service/host@OTHER", 2, 18)]);
    assert!(Keytab::parse(&file, "service").unwrap_err().ends_with("Set the principal to service@REALM"));
    let keys = Keytab::parse(&file, "service@OWN").unwrap();
    let foreign = Client { version: 2, ..Client::new("hbase/a@OTHER", NOW) };
    assert!(accept(&keys, &foreign.token(), NOW, SKEW, &[0; RANDOM_BYTES]).is_err());
}

#[test]
fn the_last_token_must_belong_to_this_login() {
    let client = client();
    let (mut accepted, answers) = offered(&client, 0);
    let (key, _) = client.context(&answers[0]);
    let signed = |sequence, message: &[u8]| wrap(&key, 0, sequence, message);
    for wrong in [
        answers[0].clone(),
        signed(SEQUENCE + 1, &[1, 0, 0, 0]),
        signed(SEQUENCE, &[4, 0, 0, 0]),
        signed(SEQUENCE, &[1]),
        vec![],
    ] {
        assert!(accepted.handshake.step(&wrong).is_err(), "{wrong:?}");
    }
    let mut rotated = client.choice(&answers);
    rotated[7] = 12;
    rotated[16..].rotate_right(12);
    assert_eq!(accepted.handshake.step(&rotated), Ok(Progress::Done), "Windows rotates the checksum to the front");

    let mutual = Client { is_mutual: true, ..client };
    let recorded = mutual.choice(&offered(&mutual, 1).1);
    assert_eq!(offered(&mutual, 2).0.handshake.step(&recorded), Err(Cause::Invalid("wrap token")));
}

#[test]
fn a_keytab_gives_the_keys_of_the_principal_or_says_what_it_has() {
    let file = keytab(&[(SERVICE, 1, 18), ("old/host@OWN", 1, 23), ("old/host@OWN", 1, 16)]);
    let keys = Keytab::parse(&file, SERVICE).unwrap();
    let with_gaps = [&[5, 2], &(-3_i32).to_be_bytes()[..], &[9; 3], &file[2..], &[0; 7]].concat();
    for principal in ["service", "service/host", "service@OWN"] {
        assert_eq!(Keytab::parse(&with_gaps, principal).as_ref(), Ok(&keys));
    }
    assert!(!format!("{keys:?}").contains("1, 1"));
    let error = |file: &[u8], principal| Keytab::parse(file, principal).unwrap_err();
    for other in ["serv", "service/other", "service@OTHER"] {
        assert!(error(&file, other).ends_with("Its principals: \"old/host@OWN\", \"service/host@OWN\""));
    }
    assert!(error(&file, "old").contains("unsupported encryption types: arcfour-hmac, des3-cbc-sha1"));
    let preferred = [(SERVICE, 1, 18), (SERVICE, 2, 20), (SERVICE, 2, 18)];
    assert!(error(&keytab(&preferred), SERVICE).contains("type aes256-cts-hmac-sha384-192. Give the service new keys"));
    assert!(Keytab::parse(&keytab(&[&preferred[..], &[(SERVICE, 3, 23), (SERVICE, 3, 18)]].concat()), SERVICE).is_ok());
    assert!(error(&file[..file.len() - 1], SERVICE).contains("cut off") && error(b"", SERVICE).contains("no keytab"));
}

fn mutate(random: &mut Random, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..=random.below(3) {
        let at = random.index(bytes.len() + 1);
        let length = 1 + random.index(8);
        let end = bytes.len().min(at + length);
        let (range, new) = match random.below(8) {
            0 => (at..bytes.len(), vec![]),
            1 => (at..end, vec![]),
            2 => (at..at, random.bytes(length)),
            3 => (at..end, vec![random.pick(&[0, 0x7f, 0x80, 0x84, 0x88, 0xff]); length]),
            4 => (at..bytes.len().min(at + 2), "é".as_bytes().to_vec()),
            _ => (at..bytes.len().min(at + 1), random.bytes(1)),
        };
        bytes.splice(range, new);
    }
    bytes
}

/// The mutations reach the encrypted parts too: each client knows its session key.
#[test]
fn damaged_tokens_keytabs_and_rules_never_panic() {
    let file = keytab(&[(SERVICE, 1, 18), (SERVICE, 1, 17)]);
    for seed in 0..2500 {
        let outcome = std::panic::catch_unwind(|| {
            let random = &mut Random::new(seed);
            let kind = random.pick(&[17, 18]);
            let client = Client { ticket_type: kind, subkey_type: kind, is_mutual: random.one_in(2), ..client() };
            let ticket = client.ticket();
            let authenticator = client.authenticator();
            match seed % 5 {
                0 => drop(present(&client.seal(&mutate(random, &ticket), &authenticator), 0)),
                1 => drop(present(&client.seal(&ticket, &mutate(random, &authenticator)), 0)),
                2 => {
                    let token = client.token();
                    if let Ok(accepted) = present(&mutate(random, &token), 0) {
                        assert_eq!(
                            accepted.stamp,
                            present(&token, 0).unwrap().stamp,
                            "a changed replay is still a replay"
                        );
                    }
                }
                3 => {
                    let (mut accepted, answers) = offered(&client, 0);
                    let choice = client.choice(&answers);
                    let changed = mutate(random, &choice);
                    assert!(accepted.handshake.step(&changed).is_err() || changed.get(8..) == choice.get(8..));
                    let rules = mutate(random, br"RULE:[2:$1@$0](h.*)s/(h).*/$1\$/g DEFAULT");
                    drop(
                        NameRules::parse(&String::from_utf8_lossy(&rules))
                            .map(|rules| rules.short_name(&accepted.client, "OWN")),
                    );
                }
                _ => drop(
                    Keytab::parse(&mutate(random, &file), "service")
                        .map(|keys| accept(&keys, &client.token(), NOW, SKEW, &[0; RANDOM_BYTES])),
                ),
            }
        });
        assert!(outcome.is_ok(), "seed {seed}: cargo test -p conclave-kerberos damaged_tokens");
    }
}

#[test]
fn a_ciphertext_of_any_length_never_panics() {
    for kind in [17, 18] {
        let key = crate::key::Key::new(kind, &vec![1; if kind % 2 == 0 { 32 } else { 16 }]).unwrap();
        assert!((0..80).all(|length| key.decrypt(2, &vec![0; length]).is_none()));
    }
}
