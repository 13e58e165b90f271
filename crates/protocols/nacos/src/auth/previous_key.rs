//! The key with which Nacos's servers sign tokens, for the time of a move. Reads no clock.
//!
//! The versions read a key that is no valid Base64 differently, so both readings are accepted:
//!
//! | version | reading | algorithm |
//! |---|---|---|
//! | up to 2.2.0 | Base64 without foreign characters at its ends, and without a last lone digit. If that fails, 2.0.4 and 2.1 take the text | HS256 |
//! | 2.2.1 to 2.2.3 | Base64. If that fails, the text | by the key's length; each is accepted |

use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use time::Date;
use time::macros::format_description;

use super::tokens::Token;

/// The default of Nacos up to 2.2.0, and the example in the documents of later versions. Anybody can sign with them.
const PUBLISHED: [&str; 3] = [
    "SecretKey012345678901234567890123456789012345678901234567890123456789",
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
    "ThisIsMyCustomSecretKey012345678",
];

/// No version of Nacos signs with a shorter key.
const KEY_BYTES_MIN: usize = 32;

/// Like Java's decoders, it needs no padding and ignores spare bits.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

pub(super) struct PreviousKey {
    /// One or two, that of the older versions first.
    readings: Vec<Vec<u8>>,
    /// The place of the reading that has signed the last token of a Nacos server.
    used: AtomicUsize,
}

impl PreviousKey {
    /// `text` is the value of `token.secret.key`. The error does not repeat it.
    pub(super) fn new(text: &str) -> Result<PreviousKey, String> {
        if is_published(text) {
            return Err("this key is published, so anybody can sign with it: remove the setting, and restart the clients when they move".to_owned());
        }
        let readings = readings(text);
        // A placeholder or a whole line of Nacos's file would be a key that anybody can guess.
        if readings.is_empty()
            || ["\n", "\r", "${", "secret.key", "NACOS_AUTH_TOKEN"].iter().any(|part| text.trim().contains(part))
        {
            return Err(format!(
                "the file must have one line with only the value of token.secret.key: at least {KEY_BYTES_MIN} bytes, and no placeholder"
            ));
        }
        Ok(PreviousKey { readings, used: AtomicUsize::new(0) })
    }

    pub(super) fn has_signed(&self, token: &Token<'_>) -> bool {
        let place = self.readings.iter().position(|key| token.is_signed_by(key));
        if let (Some(place), None) = (place, token.claims.revision) {
            self.used.store(place, Ordering::Relaxed);
        }
        place.is_some()
    }

    /// The reading that Nacos's servers use, as far as this member knows.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.readings[self.used.load(Ordering::Relaxed)]
    }
}

fn readings(text: &str) -> Vec<Vec<u8>> {
    let text = text.trim();
    let digits = text.trim_matches(|sign: char| !sign.is_ascii_alphanumeric() && !"+/".contains(sign)).as_bytes();
    let lenient = BASE64.decode(&digits[..digits.len() - usize::from(digits.len() % 4 == 1)]).ok();
    let strict = BASE64.decode(text).unwrap_or_else(|_| text.into());
    let mut readings: Vec<_> = lenient.into_iter().chain([strict]).filter(|key| key.len() >= KEY_BYTES_MIN).collect();
    readings.dedup();
    readings
}

/// Whether a reading of this key is a published key, or a reading of one.
pub(crate) fn is_published(text: &str) -> bool {
    let own = readings(text);
    PUBLISHED.iter().any(|known| {
        text.trim() == *known || own.iter().any(|key| key == known.as_bytes() || readings(known).contains(key))
    })
}

/// The end of the day `YYYY-MM-DD` in UTC, in seconds since 1970.
pub(super) fn end_of(day: &str) -> Option<u64> {
    let day = Date::parse(day, format_description!("[year]-[month]-[day]")).ok()?;
    u64::try_from(day.midnight().assume_utc().unix_timestamp() + 86_400).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tokens of the user `app`, made by Java's libraries in the way of each version.
    const TOKENS: [(&str, &str); 7] = [
        (
            "OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnK=",
            "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.AlhVNX5CLwzaBZe-cPcGRZeAf9I6EVzFJGozuzOY8aE",
        ),
        (
            "OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurO",
            "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.md5VkQV3bSS3gxxtsuwfK9faO5GqP8Sed3XeZS4fg8c",
        ),
        (
            "OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurO",
            "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.A9l-hKvbkNXm7b4m1sf6BzY89zRHqypY1LO1_HXxVPNe-_BYZBD7n9py_YC-H-e-",
        ),
        (
            "#OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyO!",
            "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.XCSC7XyY1_fsUAncLyW2G-VqeN9dPjLdOwjq8j6TgzQ",
        ),
        (
            "#OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyO!",
            "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.FycRDHjDtnPWhrTbXhtCQRAY8XGrhDOj0EicKplT3WdLVTo4pT4qPmpxSBNejNT8",
        ),
        (
            "our-own-key-OurOwnKeyOurOwnKeyOurOwn",
            "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.773OUw8PUp-OYf1ZRsD1xJMjg8qNzLPUPJDABu9fhls",
        ),
        (
            "OurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKeyOurOwnKey-OurOwnKey",
            "eyJhbGciOiJIUzUxMiJ9.eyJzdWIiOiJhcHAiLCJleHAiOjd9.-DRyZonoEwzyZKK_XtNKqlIOyu6qIXYfftNwPsEHnF6ZRu2uEGh4EthJphRufhTJ3FooDS94XUMIOPVwKNm3LA",
        ),
    ];

    #[test]
    fn the_tokens_of_each_version_fit_their_key_and_choose_its_reading() {
        for (text, token) in TOKENS {
            let key = PreviousKey::new(&format!("{text}\r\n")).unwrap();
            let token = Token::read(token).unwrap();
            assert!(key.has_signed(&token) && token.is_signed_by(key.bytes()), "{text}");
            assert!(!PreviousKey::new(&format!("AAAA{text}")).unwrap().has_signed(&token), "{text}");
        }
    }

    #[test]
    fn a_published_or_short_key_is_refused_in_each_spelling() {
        let spellings = [BASE64.encode(PUBLISHED[0]), PUBLISHED[0][..68].to_owned(), PUBLISHED[1].replace('=', "")];
        for text in PUBLISHED.into_iter().chain(spellings.iter().map(String::as_str)) {
            assert!(PreviousKey::new(text).err().unwrap().contains("published"), "{text}");
        }
        for text in ["", "密", "c2hvcnQ=", &"a-b\n".repeat(20)] {
            assert!(PreviousKey::new(text).err().unwrap().contains("one line"), "{text}");
        }
    }

    #[test]
    fn a_placeholder_or_a_whole_line_is_no_key() {
        for start in ["${TOKEN:", "nacos.core.auth.default.token.secret.key=", "NACOS_AUTH_TOKEN="] {
            assert!(PreviousKey::new(&format!("{start}{}", PUBLISHED[0])).is_err(), "{start}");
        }
    }

    #[test]
    fn a_key_lasts_through_its_last_day() {
        assert_eq!(["1970-01-02", "1970-02-30", "30d"].map(end_of), [Some(172_800), None, None]);
    }
}
