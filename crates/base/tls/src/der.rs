//! Reads the elements of DER and finds the parts of a certificate. It verifies nothing.

pub(crate) const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
/// The version field of a certificate, which the first version does without.
const VERSION: u8 = 0xa0;

/// One element of DER.
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    pub(crate) rest: &'a [u8],
}

pub(crate) fn element(bytes: &[u8]) -> Option<Element<'_>> {
    let (&tag, bytes) = bytes.split_first()?;
    let (&first, bytes) = bytes.split_first()?;
    let (length, bytes) = match first {
        0..=0x7f => (usize::from(first), bytes),
        // A certificate of more than 2^24 bytes is none.
        0x81..=0x83 => {
            let (digits, bytes) = bytes.split_at_checked(usize::from(first & 0x7f))?;
            (digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit)), bytes)
        }
        _ => return None,
    };
    let (content, rest) = bytes.split_at_checked(length)?;
    Some(Element { tag, content, rest })
}

/// The content of the element at the front, if it is of this kind, and what follows it.
pub(crate) fn expect(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let element = element(bytes)?;
    (element.tag == tag).then_some((element.content, element.rest))
}

/// The element at the front with its head, and what follows it.
fn whole(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = element(bytes)?.rest;
    Some(bytes.split_at(bytes.len() - rest.len()))
}

/// The fields of a certificate from its issuer on.
fn issuer_onwards(certificate: &[u8]) -> Option<&[u8]> {
    let (parts, _) = expect(certificate, SEQUENCE)?;
    let (mut fields, _) = expect(parts, SEQUENCE)?;
    if fields.first() == Some(&VERSION) {
        fields = element(fields)?.rest;
    }
    // Serial number, algorithm.
    Some(element(element(fields)?.rest)?.rest)
}

/// The name of a certificate's issuer, without the tag and length around it, as rustls compares it.
pub(crate) fn issuer_of(certificate: &[u8]) -> Option<&[u8]> {
    Some(element(issuer_onwards(certificate)?)?.content)
}

/// The fields of a certificate from its dates on.
pub(crate) fn validity_onwards(certificate: &[u8]) -> Option<&[u8]> {
    Some(element(issuer_onwards(certificate)?)?.rest)
}

/// The fields of a certificate from its subject on.
pub(crate) fn subject_onwards(certificate: &[u8]) -> Option<&[u8]> {
    Some(element(validity_onwards(certificate)?)?.rest)
}

/// The subject of a certificate, in the form of [`issuer_of`].
pub(crate) fn subject_of(certificate: &[u8]) -> Option<&[u8]> {
    Some(element(subject_onwards(certificate)?)?.content)
}

/// The public key of a certificate, as a `SubjectPublicKeyInfo`.
pub(crate) fn key_of(certificate: &[u8]) -> Option<&[u8]> {
    let (key, _) = whole(element(subject_onwards(certificate)?)?.rest)?;
    Some(key)
}

/// A key or a signature with its algorithm. The algorithm is without the tag and length around it, as rustls compares it.
pub(crate) struct Typed<'a> {
    pub(crate) algorithm: &'a [u8],
    pub(crate) bits: &'a [u8],
}

/// The parts of a `SubjectPublicKeyInfo`.
pub(crate) fn typed_key(key: &[u8]) -> Option<Typed<'_>> {
    typed(expect(key, SEQUENCE)?.0)
}

/// The signed part of a certificate, and the signature.
pub(crate) fn signature_of(certificate: &[u8]) -> Option<(&[u8], Typed<'_>)> {
    let (parts, _) = expect(certificate, SEQUENCE)?;
    let (signed, rest) = whole(parts)?;
    Some((signed, typed(rest)?))
}

fn typed(bytes: &[u8]) -> Option<Typed<'_>> {
    let (algorithm, rest) = expect(bytes, SEQUENCE)?;
    let (bits, _) = expect(rest, BIT_STRING)?;
    // Its first byte counts the bits that are missing in the last.
    let bits = bits.strip_prefix(&[0])?;
    Some(Typed { algorithm, bits })
}
