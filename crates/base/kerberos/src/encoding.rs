//! Conversions of the library's ASN.1 values, and the frame of a GSS-API token (RFC 2743, 3.1).

use std::time::Duration;

use picky_asn1::wrapper::IntegerAsn1;
use picky_asn1_der::Length;
use picky_krb::data_types::{KerberosTime, PrincipalName};
use time::{Date, Month};

use crate::Cause;

/// The tag of a token's frame.
const FRAME: u8 = 0x60;
/// The object identifier of Kerberos 5, 1.2.840.113554.1.2.2.
const MECHANISM: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";

pub(crate) fn frame(kind: [u8; 2], message: &[u8]) -> Vec<u8> {
    let mut token = vec![FRAME];
    let content = [MECHANISM, &kind, message].concat();
    Length::serialize(content.len(), &mut token).expect("a vector takes all bytes");
    [token, content].concat()
}

/// The message in a token of this kind. The library's `ApplicationTag0` panics on invalid input, so it is not used.
pub(crate) fn unframe(kind: [u8; 2], token: &[u8]) -> Option<&[u8]> {
    let mut rest = token.strip_prefix(&[FRAME])?;
    let length = Length::deserialized(&mut rest).ok()?;
    rest.get(..length)?.strip_prefix(MECHANISM)?.strip_prefix(&kind)
}

pub(crate) fn integer(value: impl Into<i64>) -> IntegerAsn1 {
    IntegerAsn1::from_bytes_be_signed(value.into().to_be_bytes().to_vec())
}

/// `None` if the number does not fit.
pub(crate) fn number<T: TryFrom<i64>>(integer: &IntegerAsn1) -> Option<T> {
    let (first, rest) = integer.0.split_first().filter(|(_, rest)| rest.len() < 8)?;
    rest.iter().fold(i64::from(first.cast_signed()), |value, byte| (value << 8) | i64::from(*byte)).try_into().ok()
}

/// The time since 1970.
pub(crate) fn duration(time: &KerberosTime) -> Result<Duration, Cause> {
    let seconds = || {
        let date =
            Date::from_calendar_date(time.year().into(), Month::try_from(time.month()).ok()?, time.day()).ok()?;
        date.with_hms(time.hour(), time.minute(), time.second()).ok()?.assume_utc().unix_timestamp().try_into().ok()
    };
    seconds().map(Duration::from_secs).ok_or(Cause::Invalid("time"))
}

/// The decoder takes only ASCII, so no two names give the same texts.
pub(crate) fn components(name: &PrincipalName) -> Vec<String> {
    name.name_string.iter().map(|part| part.as_utf8().to_owned()).collect()
}
