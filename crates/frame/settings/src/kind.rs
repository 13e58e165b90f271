//! The kinds of value that a key can have: how each is read, shown and bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use plumbing::duration::whole_milliseconds;

/// Addresses by the names of their ports. One with several addresses has commas between them.
pub type Addresses = BTreeMap<&'static str, String>;

/// Where a value lives in the structure `T`, and what it may be. One definition serves reading, checking and help.
pub enum Kind<T> {
    /// Free text, not empty.
    Text(fn(&mut T) -> &mut String),
    /// A folder, relative to the folder of the file that names it.
    Folder(fn(&mut T) -> &mut String),
    /// `host:port`, for the port of this name.
    Address(fn(&mut T) -> &mut Addresses, &'static str),
    /// Any number of `host:port`, separated by commas.
    Addresses(fn(&mut T) -> &mut Vec<String>),
    /// One or several `host:port` to listen on, separated by commas, for the port of this name.
    Listen(fn(&mut T) -> &mut Addresses, &'static str),
    /// A span of time with its unit, within the range given (both ends included).
    Time(fn(&mut T) -> &mut Duration, Duration, Duration),
    /// The same, or nothing, for which the text stands in.
    OptionalTime(fn(&mut T) -> &mut Option<Duration>, Duration, Duration, &'static str),
    /// A number of bytes, plain or with a unit, within the range given (both ends included).
    Bytes(fn(&mut T) -> &mut dyn Number, u64, u64),
    /// A plain number within the range given (both ends included).
    Count(fn(&mut T) -> &mut dyn Number, u64, u64),
    /// Free text, or nothing.
    OptionalText(fn(&mut T) -> &mut Option<String>),
    /// Yes or no.
    Flag(fn(&mut T) -> &mut bool),
    /// Yes or no, or nothing, for which the text stands in.
    OptionalFlag(fn(&mut T) -> &mut Option<bool>, &'static str),
    /// A number of bytes as above, or nothing, for which the text stands in.
    OptionalBytes(fn(&mut T) -> &mut Option<usize>, u64, u64, &'static str),
    /// One of these words, with the functions that show and set it.
    Choice(fn(&T) -> &'static str, fn(&mut T, &'static str), &'static [&'static str]),
    /// Some of these words, separated by commas; `*` for all of them.
    Words(fn(&mut T) -> &mut BTreeSet<String>, &'static [&'static str]),
}

/// A field that holds a whole number.
pub trait Number {
    /// Its value. A negative one is 0.
    fn get(&self) -> u64;

    /// Stores a value.
    ///
    /// # Errors
    /// The field is too small for it.
    fn set(&mut self, value: u64) -> Result<(), String>;
}

impl<N: Copy + TryFrom<u64> + TryInto<u64>> Number for N {
    fn get(&self) -> u64 {
        (*self).try_into().unwrap_or(0)
    }

    fn set(&mut self, value: u64) -> Result<(), String> {
        *self = N::try_from(value).map_err(|_| "is too large for this machine".to_owned())?;
        Ok(())
    }
}

impl<T> Kind<T> {
    /// Reads `text` into the field. The error says what is wrong and what is allowed, without naming the key.
    pub fn read(&self, target: &mut T, text: &str) -> Result<(), String> {
        match self {
            Kind::Text(field) | Kind::Folder(field) => {
                check_text(text)?;
                text.clone_into(field(target));
            }
            Kind::Address(field, port) => {
                check_address(text)?;
                field(target).insert(port, text.to_owned());
            }
            Kind::Addresses(field) => *field(target) = read_addresses(text)?,
            Kind::Listen(field, port) => {
                let addresses: Vec<&str> = text.split(',').map(str::trim).collect();
                addresses.iter().try_for_each(|address| check_address(address))?;
                field(target).insert(port, addresses.join(","));
            }
            Kind::Time(field, least, most) => *field(target) = within(read_time(text)?, *least, *most, show_time)?,
            Kind::OptionalTime(field, least, most, _) => {
                *field(target) = Some(within(read_time(text)?, *least, *most, show_time)?);
            }
            Kind::OptionalBytes(field, least, most, _) => {
                let bytes = within(read_bytes(text)?, *least, *most, show_bytes)?;
                *field(target) = usize::try_from(bytes).ok();
            }
            Kind::Choice(_, set, known) => set(target, read_choice(text, known)?),
            Kind::Words(field, known) => *field(target) = read_words(text, known)?,
            Kind::OptionalText(field) => *field(target) = Some(text.to_owned()),
            Kind::Flag(field) => *field(target) = read_flag(text)?,
            Kind::OptionalFlag(field, without) if text.trim() == *without && read_flag(text).is_err() => {
                *field(target) = None;
            }
            Kind::OptionalFlag(field, _) => *field(target) = Some(read_flag(text)?),
            Kind::Bytes(field, least, most) => {
                field(target).set(within(read_bytes(text)?, *least, *most, show_bytes)?)?;
            }
            Kind::Count(field, least, most) => {
                field(target).set(within(read_count(text)?, *least, *most, |n| n.to_string())?)?;
            }
        }
        Ok(())
    }

    /// `text` as `read` takes it, or the nearest value within the range; and whether it was within.
    pub fn clamped(&self, text: &str) -> Result<(String, bool), String> {
        let fit = |value: u64, least: u64, most: u64, show: fn(u64) -> String| {
            let nearest = value.clamp(least, most);
            (show(nearest), nearest == value)
        };
        Ok(match self {
            Kind::Time(_, least, most) | Kind::OptionalTime(_, least, most, _) => {
                let time = read_time(text)?;
                let nearest = time.clamp(*least, *most);
                (show_time(nearest), nearest == time)
            }
            Kind::Bytes(_, least, most) | Kind::OptionalBytes(_, least, most, _) => {
                fit(read_bytes(text)?, *least, *most, show_bytes)
            }
            Kind::Count(_, least, most) => fit(read_count(text)?, *least, *most, |count| count.to_string()),
            _ => (text.to_owned(), true),
        })
    }

    /// The field's present value, in the form that `read` takes.
    pub fn show(&self, target: &mut T) -> String {
        match self {
            Kind::Text(field) | Kind::Folder(field) => field(target).clone(),
            Kind::Address(field, port) | Kind::Listen(field, port) => {
                field(target).get(port).cloned().unwrap_or_else(|| "none".to_owned())
            }
            Kind::Addresses(field) if field(target).is_empty() => "none".to_owned(),
            Kind::Addresses(field) => field(target).join(","),
            Kind::Time(field, ..) => show_time(*field(target)),
            Kind::OptionalTime(field, _, _, without) => field(target).map_or_else(|| (*without).to_owned(), show_time),
            Kind::OptionalBytes(field, _, _, without) => {
                field(target).map_or_else(|| (*without).to_owned(), |bytes| show_bytes(bytes as u64))
            }
            Kind::Choice(get, ..) => get(target).to_owned(),
            Kind::Words(field, known) => {
                let words = field(target);
                let is_all = known.iter().all(|word| words.contains(*word));
                match words.len() {
                    0 => "none".to_owned(),
                    _ if is_all => "*".to_owned(),
                    _ => words.iter().cloned().collect::<Vec<_>>().join(","),
                }
            }
            Kind::OptionalText(field) => field(target).clone().unwrap_or_else(|| "none".to_owned()),
            Kind::Flag(field) => field(target).to_string(),
            Kind::OptionalFlag(field, without) => {
                field(target).map_or_else(|| (*without).to_owned(), |flag| flag.to_string())
            }
            Kind::Bytes(field, ..) => show_bytes(field(target).get()),
            Kind::Count(field, ..) => field(target).get().to_string(),
        }
    }

    /// What may stand here, for people.
    pub fn allowed(&self) -> String {
        match self {
            Kind::Text(_) => "text".to_owned(),
            Kind::Folder(_) => "a folder".to_owned(),
            Kind::Address(..) => "host:port".to_owned(),
            Kind::Addresses(_) => "host:port, separated by commas".to_owned(),
            Kind::Listen(..) => "host:port, or several separated by commas".to_owned(),
            Kind::OptionalText(_) => "text".to_owned(),
            Kind::Flag(_) | Kind::OptionalFlag(..) => "true or false".to_owned(),
            Kind::Time(_, least, most) | Kind::OptionalTime(_, least, most, _) => {
                format!("{} to {}", show_time(*least), show_time(*most))
            }
            Kind::Choice(_, _, known) => format!("one of {}", known.join(", ")),
            Kind::Words(_, known) => format!("`*`, or some of {}", known.join(", ")),
            Kind::Bytes(_, least, most) | Kind::OptionalBytes(_, least, most, _) => {
                format!("{} to {}", show_bytes(*least), show_bytes(*most))
            }
            Kind::Count(_, least, most) => format!("{least} to {most}"),
        }
    }

    /// Whether a value of this kind is written between quotes in TOML.
    pub fn quoted(&self) -> bool {
        !matches!(self, Kind::Count(..) | Kind::Flag(_) | Kind::OptionalFlag(..))
    }
}

fn read_flag(text: &str) -> Result<bool, String> {
    text.trim().parse().map_err(|_| "is invalid: use true or false".to_owned())
}

fn read_choice(text: &str, known: &[&'static str]) -> Result<&'static str, String> {
    let word = known.iter().find(|word| word.eq_ignore_ascii_case(text.trim()));
    word.copied().ok_or_else(|| format!("is invalid: use one of {}", known.join(", ")))
}

fn read_words(text: &str, known: &[&str]) -> Result<BTreeSet<String>, String> {
    let wanted = text.split(',').map(str::trim).filter(|word| !word.is_empty());
    let mut words = BTreeSet::new();
    for word in wanted {
        match word {
            "none" => {}
            "*" => words.extend(known.iter().map(|&word| word.to_owned())),
            _ if known.contains(&word) => {
                words.insert(word.to_owned());
            }
            _ => return Err(format!("contains the unknown word {word:?}: allowed are {}", known.join(", "))),
        }
    }
    Ok(words)
}

fn within<V: PartialOrd + Copy>(value: V, least: V, most: V, show: fn(V) -> String) -> Result<V, String> {
    if value < least || value > most {
        return Err(format!("is out of range: allowed are {} to {}", show(least), show(most)));
    }
    Ok(value)
}

/// The longest text, in bytes: names are stored with the data and shown in one line.
const TEXT_MAX: usize = 255;

fn check_text(text: &str) -> Result<(), String> {
    if text.trim().is_empty() {
        return Err("is empty".to_owned());
    }
    if text.len() > TEXT_MAX {
        return Err(format!("is too long: {} bytes, the limit is {TEXT_MAX}", text.len()));
    }
    if text.chars().any(char::is_control) {
        return Err("contains a control character".to_owned());
    }
    Ok(())
}

/// Checks that `text` is `host:port`.
///
/// # Errors
/// What is wrong and what to write, without the text itself.
pub fn check_address(text: &str) -> Result<(), String> {
    if let Some((scheme, _)) = text.split_once("://") {
        return Err(format!("is a URL: use host:port, without {scheme}://"));
    }
    let (host, port) = text.rsplit_once(':').ok_or("is not an address: use host:port")?;
    if host.is_empty() || host.contains(char::is_whitespace) {
        return Err("has no host: use host:port".to_owned());
    }
    if host.contains(':') && !(host.starts_with('[') && host.ends_with(']')) {
        return Err("is not an address: write IPv6 hosts in brackets, as in [::1]:2379".to_owned());
    }
    match port.parse::<u16>() {
        Ok(port) if port > 0 => Ok(()),
        _ => Err(format!("has the invalid port {port:?}: allowed are 1 to 65535")),
    }
}

fn read_addresses(text: &str) -> Result<Vec<String>, String> {
    if text.trim() == "none" {
        return Ok(Vec::new());
    }
    let addresses = text.split(',').map(str::trim);
    addresses.map(|address| check_address(address).map(|()| address.to_owned())).collect()
}

const TIME_UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
const BYTE_UNITS: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

fn read_time(text: &str) -> Result<Duration, String> {
    let invalid = r#"is invalid: use a whole number with a unit (ms, s, m, h, d), as in "50ms""#;
    Ok(Duration::from_millis(whole_milliseconds(text).ok_or(invalid)?))
}

/// Reads a plain number, or a size with its unit.
///
/// # Errors
/// What is wrong and what to write, without the text itself.
pub fn read_bytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    if let Ok(plain) = text.parse() {
        return Ok(plain);
    }

    let invalid = r#"is invalid: use a whole number with a unit (B, KiB, MiB, GiB), as in "4MiB""#;
    let (digits, unit) = text.split_at(text.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(text.len()));
    let number: u64 = digits.parse().map_err(|_| invalid)?;
    let (_, scale) = BYTE_UNITS.iter().find(|(name, _)| *name == unit.trim_start()).ok_or(invalid)?;
    number.checked_mul(*scale).ok_or_else(|| "is too large".to_owned())
}

fn read_count(text: &str) -> Result<u64, String> {
    text.trim().parse().map_err(|_| "is invalid: use a whole number".to_owned())
}

fn show_scaled(value: u64, units: &[(&str, u64)]) -> String {
    let fitting = units.iter().find(|(_, scale)| value >= *scale && value.is_multiple_of(*scale));
    let (unit, scale) = fitting.unwrap_or(&units[units.len() - 1]);
    format!("{}{unit}", value / scale)
}

fn show_time(value: Duration) -> String {
    show_scaled(u64::try_from(value.as_millis()).unwrap_or(u64::MAX), &TIME_UNITS)
}

fn show_bytes(value: u64) -> String {
    show_scaled(value, &BYTE_UNITS)
}
