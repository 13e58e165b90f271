//! Checks of the client's first token: its ticket and its authenticator (RFC 4120, 3.2.3).

use std::time::Duration;

use picky_asn1_der::{from_bytes, to_vec};
use picky_krb::constants::gss_api::{AP_REP_TOKEN_ID, AP_REQ_TOKEN_ID};
use picky_krb::constants::key_usages::{AP_REP_ENC, AP_REQ_AUTHENTICATOR, TICKET_REP};
use picky_krb::constants::types::AP_REP_MSG_TYPE;
use picky_krb::data_types::{
    Authenticator, AuthenticatorInner, EncApRepPart, EncApRepPartInner, EncTicketPart, EncTicketPartInner, TicketInner,
};
use picky_krb::messages::{ApRep, ApRepInner, ApReq};

use crate::encoding::{components, duration, frame, integer, number, unframe};
use crate::key::{self, Key};
use crate::{Cause, Handshake, Keytab, Principal, Refusal, Stamp};

/// The random bytes that a login needs for a key.
pub const RANDOM_BYTES: usize = 32;

/// The largest first token. Active Directory's tickets list the user's groups, and have up to 64 KiB.
const TOKEN_BYTES_MAX: usize = 128 << 10;
/// The characters of an unverified name that an error shows.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// The flag of a postdated ticket that the KDC has not validated.
pub(crate) const INVALID: u32 = 1 << 24;
/// The flag of a ticket whose path through other realms the KDC has checked.
pub(crate) const TRANSITED_POLICY_CHECKED: u32 = 1 << 19;
/// The type of the checksum that holds the flags of GSS-API (RFC 4121, 4.1.1).
pub(crate) const GSS_CHECKSUM: i32 = 0x8003;
pub(crate) const GSS_FLAGS_OFFSET: usize = 20;
pub(crate) const GSS_MUTUAL: u8 = 2;

/// A first token that is genuine and in time. The login counts only if `stamp` is new and `handshake` ends with success.
#[derive(Debug)]
pub struct Accepted {
    /// The client that the ticket names.
    pub client: Principal,
    /// The realm of the key that opened the ticket.
    pub service_realm: String,
    /// The mark of this login for a replay cache.
    pub stamp: Stamp,
    /// The token for the client.
    pub answer: Vec<u8>,
    /// The remaining steps.
    pub handshake: Handshake,
}

/// Checks the first token of a client. `now` counts from 1970, and `skew` is the allowed difference between clocks.
///
/// # Errors
/// The token is malformed, wrong, or out of time.
pub fn accept(
    keytab: &Keytab,
    token: &[u8],
    now: Duration,
    skew: Duration,
    random: &[u8; RANDOM_BYTES],
) -> Result<Accepted, Refusal> {
    let message = unframe(AP_REQ_TOKEN_ID, token).filter(|message| message.len() <= TOKEN_BYTES_MAX);
    let request = message.and_then(|message| from_bytes::<ApReq>(message).ok()).ok_or(Cause::Invalid("token"))?.0;
    let (ticket, service_realm) = open_ticket(keytab, &request.ticket.0.0)?;
    let client = Principal::new(&components(&ticket.cname), ticket.crealm.as_utf8())?;

    let accepted = || {
        check_validity(&ticket, now, skew)?;

        let session_key = Key::decode(&ticket.key)?;
        let sealed = &request.authenticator.cipher;
        let authenticator = session_key
            .decrypt(AP_REQ_AUTHENTICATOR, sealed)
            .and_then(|plain| Some(from_bytes::<Authenticator>(&plain).ok()?.0))
            .filter(|sent| sent.cname.name_string == ticket.cname.name_string && *sent.crealm == *ticket.crealm)
            .ok_or(Cause::Invalid("authenticator"))?;

        let stamp = Stamp::new(time_of(&authenticator, now, skew)?, sealed);
        let (handshake, answer) = begin(session_key, authenticator, random)?;
        Ok(Accepted { client: client.clone(), service_realm, stamp, answer, handshake })
    };

    accepted().map_err(|cause| Refusal { client: Some(client), cause })
}

fn open_ticket(keytab: &Keytab, ticket: &TicketInner) -> Result<(EncTicketPartInner, String), Cause> {
    let name = components(&ticket.sname).join("/");
    let sealed = &ticket.enc_part;
    let version = sealed.kvno.as_ref().and_then(|version| number(version)).unwrap_or(0);
    let encryption_type = number(&sealed.etype).ok_or(Cause::Invalid("ticket"))?;
    key::suite(encryption_type)?;
    for own in keytab.candidates(&name, version, encryption_type) {
        if let Some(plain) = own.key.decrypt(TICKET_REP, &sealed.cipher) {
            let opened =
                from_bytes::<EncTicketPart>(&plain).map_err(|_| Cause::Invalid("ticket: its names must be ASCII"))?;
            return Ok((opened.0, own.realm.clone()));
        }
    }
    let service = format!("{name}@{}", ticket.realm.as_utf8()).chars().take(SHOWN_CHARACTERS_MAX).collect();
    Err(Cause::NoKey { service, version, encryption_type })
}

fn check_validity(ticket: &EncTicketPartInner, now: Duration, skew: Duration) -> Result<(), Cause> {
    let start = duration(ticket.starttime.as_deref().unwrap_or(&ticket.auth_time))?;
    // The first byte counts the unused bits.
    let flags = ticket.flags.as_bytes().get(1..).and_then(<[u8]>::first_chunk).ok_or(Cause::Invalid("ticket"))?;
    let flags = u32::from_be_bytes(*flags);
    // Each realm on the path can make up the client's name, and only the KDC knows the trusted paths (RFC 4120, 2.7).
    if flags & TRANSITED_POLICY_CHECKED == 0 && ticket.transited.contents.iter().any(|byte| *byte != 0) {
        return Err(Cause::Invalid(
            "ticket: the KDC has not checked its transited realms. Add them to the KDC's capaths",
        ));
    }
    if flags & INVALID != 0 || start.saturating_sub(now) > skew {
        return Err(Cause::NotYetValid);
    }
    let late = now.saturating_sub(duration(&ticket.endtime)?);
    if late > skew { Err(Cause::Expired(late.as_secs())) } else { Ok(()) }
}

/// The client's time, which is within the skew.
fn time_of(authenticator: &AuthenticatorInner, now: Duration, skew: Duration) -> Result<Duration, Cause> {
    let microseconds = number(&authenticator.cusec).filter(|part| *part < 1_000_000).ok_or(Cause::Invalid("time"))?;
    let time = duration(&authenticator.ctime)? + Duration::from_micros(microseconds);
    let difference = time.abs_diff(now);
    if difference > skew {
        return Err(Cause::ClockSkew { seconds: difference.as_secs(), limit_seconds: skew.as_secs() });
    }
    Ok(time)
}

/// The handshake, and its first token.
fn begin(session_key: Key, authenticator: AuthenticatorInner, random: &[u8]) -> Result<(Handshake, Vec<u8>), Cause> {
    const ENCODED: &str = "each reply can be encoded";
    let AuthenticatorInner { cksum, cusec, ctime, subkey, seq_number, .. } = authenticator;

    // The options of the request say the same, but nothing protects them.
    let checksum = cksum.as_ref().filter(|checksum| number(&checksum.cksumtype) == Some(GSS_CHECKSUM));
    let flags = checksum
        .and_then(|checksum| checksum.checksum.get(GSS_FLAGS_OFFSET))
        .ok_or(Cause::Invalid("GSS-API checksum"))?;

    let subkey = subkey.as_deref().map(Key::decode).transpose()?;
    // Some clients encode the upper half of the numbers as negative ones, and MIT's acceptor takes those.
    let unsigned = |sent| number::<u32>(sent).or_else(|| number(sent).map(i32::cast_unsigned));
    let sequence = seq_number.as_deref().map_or(Some(0), unsigned).ok_or(Cause::Invalid("sequence number"))?;
    if flags & GSS_MUTUAL == 0 {
        return Ok(Handshake::one_way(subkey.unwrap_or(session_key), sequence));
    }

    // With a key of the server's choice, no recorded token can finish this handshake.
    let own = subkey.as_ref().unwrap_or(&session_key).fresh(random);

    let proof = EncApRepPartInner {
        ctime: ctime.0.into(),
        cusec: cusec.0.into(),
        subkey: Some(own.encode().into()).into(),
        seq_number: Some(integer(sequence).into()).into(),
    };
    let enc_part = session_key.encrypt(AP_REP_ENC, &to_vec(&EncApRepPart::from(proof)).expect(ENCODED)).into();
    let reply =
        ApRep::from(ApRepInner { pvno: integer(5).into(), msg_type: integer(AP_REP_MSG_TYPE).into(), enc_part });
    Ok((Handshake::mutual(own, sequence), frame(AP_REP_TOKEN_ID, &to_vec(&reply).expect(ENCODED))))
}
