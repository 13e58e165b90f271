//! Keytabs and a client for tests, with made-up keys. It contacts no KDC: tests with a real one show that these messages are right.

use std::time::Duration;

use picky_asn1::bit_string::BitString;
use picky_asn1::date::GeneralizedTime;
use picky_asn1::restricted_string::Ia5String;
use picky_asn1::wrapper::{Asn1SequenceOf, OctetStringAsn1};
use picky_asn1_der::{from_bytes, to_vec};
use picky_krb::constants::gss_api::{AP_REP_TOKEN_ID, AP_REQ_TOKEN_ID};
use picky_krb::constants::key_usages::{AP_REP_ENC, AP_REQ_AUTHENTICATOR, TICKET_REP};
use picky_krb::data_types::{
    Authenticator, AuthenticatorInner, Checksum, EncApRepPart, EncTicketPart, EncTicketPartInner, EncryptedData,
    EncryptionKey, KerberosFlags, KerberosStringAsn1, KerberosTime, PrincipalName, Ticket, TicketInner,
    TransitedEncoding,
};
use picky_krb::messages::{ApRep, ApReq, ApReqInner};
use time::OffsetDateTime;

use crate::accept::{GSS_CHECKSUM, GSS_FLAGS_OFFSET, GSS_MUTUAL};
use crate::encoding::{frame, integer, unframe};
use crate::handshake::{ACCEPTOR_SUBKEY, NO_SECURITY_LAYER, SENT_BY_ACCEPTOR, unwrap, wrap};
use crate::key::Key;

/// The service that a [`Client`] has a ticket for.
pub const SERVICE: &str = "service/host@OWN";

pub(crate) const SEQUENCE: u32 = 0x9234_5678;
const SESSION_KEY: u8 = 0xa1;
const SUBKEY: u8 = 0xa2;
const ENCODED: &str = "each message can be encoded";

/// A keytab with these principals, key versions and encryption types. A key follows from its version.
#[must_use]
pub fn keytab(entries: &[(&str, u8, i16)]) -> Vec<u8> {
    let length = |length: usize| u16::try_from(length).expect("a test's names are short").to_be_bytes().to_vec();
    let counted = |bytes: &[u8]| [&length(bytes.len()), bytes].concat();
    let mut file = vec![5, 2];
    for &(principal, version, encryption_type) in entries {
        let (name, realm) = split(principal);
        let mut record = [length(name.name_string.len()), counted(realm.as_bytes())].concat();
        record.extend(name.name_string.iter().flat_map(|part| counted(part.as_bytes())));
        record.extend([0, 0, 0, 1, 0, 0, 0, 0, version].into_iter().chain(encryption_type.to_be_bytes()));
        record.extend(counted(&plain_key(encryption_type.into(), version).key_value));
        file.extend([vec![0, 0], counted(&record)].concat());
    }
    file
}

/// One login of a client.
#[derive(Clone, Debug)]
pub struct Client {
    /// The client in the ticket.
    pub principal: &'static str,
    /// The client in the authenticator, if it is another one.
    pub claimed: Option<&'static str>,
    /// The version of the service's key.
    pub version: u8,
    /// The encryption type of the ticket.
    pub ticket_type: i32,
    /// The encryption type of the client's subkey.
    pub subkey_type: i32,
    /// The flags of the ticket.
    pub flags: u32,
    /// The realms between those of the client and the service.
    pub transited: &'static str,
    /// The start and the end of the ticket, since 1970.
    pub validity: [Duration; 2],
    /// The client's clock.
    pub time: Duration,
    /// Whether the server must authenticate too.
    pub is_mutual: bool,
}

impl Client {
    /// A client with the right time and a ticket for ten hours.
    #[must_use]
    pub fn new(principal: &'static str, now: Duration) -> Client {
        let validity = [now, now + Duration::from_secs(36_000)];
        Client {
            principal,
            claimed: None,
            version: 1,
            ticket_type: 18,
            subkey_type: 18,
            flags: 0,
            transited: "",
            validity,
            time: now,
            is_mutual: false,
        }
    }

    /// The first token. Each call gives another one.
    #[must_use]
    pub fn token(&self) -> Vec<u8> {
        self.seal(&self.ticket(), &self.authenticator())
    }

    /// The last token. `answers` has the server's tokens so far.
    ///
    /// # Panics
    /// If those are wrong.
    #[must_use]
    pub fn choice(&self, answers: &[Vec<u8>]) -> Vec<u8> {
        let (key, flags) = self.context(&answers[0]);
        let offer = answers.last().and_then(|offer| unwrap(&key, flags | SENT_BY_ACCEPTOR, SEQUENCE, offer));
        assert_eq!(offer, Some(vec![NO_SECURITY_LAYER, 0, 0, 0]));
        wrap(&key, flags, SEQUENCE, b"\x01\x01\0\0admin@OWN")
    }

    /// The key and the flags of the signed tokens.
    pub(crate) fn context(&self, first_answer: &[u8]) -> (Key, u8) {
        if !self.is_mutual {
            return (key(self.subkey_type, SUBKEY), 0);
        }
        let reply: ApRep = from_bytes(unframe(AP_REP_TOKEN_ID, first_answer).expect("a frame")).expect("an AP-REP");
        let plain = key(18, SESSION_KEY).decrypt(AP_REP_ENC, &reply.0.enc_part.cipher).expect("the session key");
        let part: EncApRepPart = from_bytes(&plain).expect("the encrypted part");
        (Key::decode(part.0.subkey.as_ref().expect("a subkey")).expect("a key"), ACCEPTOR_SUBKEY)
    }

    pub(crate) fn ticket(&self) -> Vec<u8> {
        let (name, realm) = split(self.principal);
        let [start, end] = self.validity.map(time);
        let ticket = EncTicketPartInner {
            flags: bits(self.flags).into(),
            key: plain_key(18, SESSION_KEY).into(),
            crealm: realm.into(),
            cname: name.into(),
            transited: TransitedEncoding {
                tr_type: integer(1).into(),
                contents: OctetStringAsn1(self.transited.into()).into(),
            }
            .into(),
            auth_time: start.into(),
            starttime: None.into(),
            endtime: end.into(),
            renew_till: None.into(),
            caddr: None.into(),
            authorization_data: None.into(),
        };
        to_vec(&EncTicketPart::from(ticket)).expect(ENCODED)
    }

    pub(crate) fn authenticator(&self) -> Vec<u8> {
        let (name, realm) = split(self.claimed.unwrap_or(self.principal));
        let mut checksum = vec![0; GSS_FLAGS_OFFSET + 4];
        checksum[GSS_FLAGS_OFFSET] = if self.is_mutual { GSS_MUTUAL } else { 0 };
        let checksum = Checksum { cksumtype: integer(GSS_CHECKSUM).into(), checksum: OctetStringAsn1(checksum).into() };
        let authenticator = AuthenticatorInner {
            authenticator_vno: integer(5).into(),
            crealm: realm.into(),
            cname: name.into(),
            cksum: Some(checksum.into()).into(),
            cusec: integer(self.time.subsec_micros()).into(),
            ctime: time(self.time).into(),
            subkey: Some(plain_key(self.subkey_type, SUBKEY).into()).into(),
            seq_number: Some(integer(SEQUENCE).into()).into(),
            authorization_data: None.into(),
        };
        to_vec(&Authenticator::from(authenticator)).expect(ENCODED)
    }

    pub(crate) fn seal(&self, ticket: &[u8], authenticator: &[u8]) -> Vec<u8> {
        let (name, realm) = split(SERVICE);
        // A ticket of an unsupported type only claims that type.
        let sealed = key(if self.ticket_type == 17 { 17 } else { 18 }, self.version).encrypt(TICKET_REP, ticket);
        let etype = integer(self.ticket_type).into();
        let kvno = Some(integer(self.version).into()).into();
        let enc_part = EncryptedData { etype, kvno, ..sealed }.into();
        let ticket = TicketInner { tkt_vno: integer(5).into(), realm: realm.into(), sname: name.into(), enc_part };
        let request = ApReqInner {
            pvno: integer(5).into(),
            msg_type: integer(14).into(),
            ap_options: bits(0).into(),
            ticket: Ticket::from(ticket).into(),
            authenticator: key(18, SESSION_KEY).encrypt(AP_REQ_AUTHENTICATOR, authenticator).into(),
        };
        frame(AP_REQ_TOKEN_ID, &to_vec(&ApReq::from(request)).expect(ENCODED))
    }
}

fn split(principal: &str) -> (PrincipalName, KerberosStringAsn1) {
    let text = |text: &str| KerberosStringAsn1::from(Ia5String::new(text).expect("a name in ASCII"));
    let (name, realm) = principal.split_once('@').expect("a principal has a realm");
    let name_string = Asn1SequenceOf(name.split('/').map(text).collect()).into();
    (PrincipalName { name_type: integer(1).into(), name_string }, text(realm))
}

fn plain_key(encryption_type: i32, byte: u8) -> EncryptionKey {
    let bytes = vec![byte; if encryption_type == 17 { 16 } else { 32 }];
    EncryptionKey { key_type: integer(encryption_type).into(), key_value: OctetStringAsn1(bytes).into() }
}

fn key(encryption_type: i32, byte: u8) -> Key {
    Key::decode(&plain_key(encryption_type, byte)).expect("a supported type")
}

fn time(time: Duration) -> KerberosTime {
    let time = OffsetDateTime::UNIX_EPOCH + time;
    let year = time.year().try_into().expect("a year since 1970");
    let (hour, minute, second) = time.to_hms();
    GeneralizedTime::new(year, time.month().into(), time.day(), hour, minute, second).expect("a valid time").into()
}

fn bits(flags: u32) -> KerberosFlags {
    BitString::with_bytes(flags.to_be_bytes()).into()
}
