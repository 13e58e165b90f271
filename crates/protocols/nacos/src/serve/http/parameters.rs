//! Parameters of a request, from its query and its form.
//!
//! The bytes are always UTF-8: clients announce `charset=GBK` over UTF-8. An empty value counts as absent, because clients send empty
//! strings for numbers.

use std::str::FromStr;

use axum::http::StatusCode;
use serde::de::DeserializeOwned;

use super::response::{PARAMETER_MISSING, Page, Refusal, excerpt};

/// No call of Nacos has a tenth of this number. Without the bound, a form of separators would take 24 times its size.
const MAX_PARAMETERS: usize = 1000;

/// Names and values. The first value of a name counts, and the query comes before the form.
#[derive(Debug, Default)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    /// Adds the pairs of a query or a form.
    pub(super) fn parse(&mut self, encoded: &[u8]) -> Result<(), Refusal> {
        for pair in encoded.split(|&byte| byte == b'&').filter(|pair| !pair.is_empty()) {
            let mut parts = pair.splitn(2, |&byte| byte == b'=');
            let name = decode(parts.next().unwrap_or_default())
                .ok_or_else(|| Refusal::invalid("the name of a parameter is not valid UTF-8"))?;
            let value = decode(parts.next().unwrap_or_default()).ok_or_else(|| not_utf8(&name))?;
            self.push(name, value)?;
        }
        Ok(())
    }

    /// Adds one pair.
    pub(super) fn push(&mut self, name: String, value: String) -> Result<(), Refusal> {
        if self.0.len() == MAX_PARAMETERS {
            return Err(Refusal::invalid(format!("too many parameters: the limit is {MAX_PARAMETERS}")));
        }
        self.0.push((name, value));
        Ok(())
    }

    /// All names with their values.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The first value that is not empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, value)| known == name && !value.is_empty()).map(|(_, value)| value.as_str())
    }

    /// The value, or the empty string.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.or(name, "")
    }

    /// The value, or `default`.
    pub(crate) fn or<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        self.get(name).unwrap_or(default)
    }

    /// The value of a parameter that the call needs.
    pub(crate) fn required(&self, name: &str) -> Result<&str, Refusal> {
        self.get(name).ok_or_else(|| Refusal::missing(name))
    }

    /// The value as a number.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Refusal> {
        self.get(name).map(|value| number(name, value)).transpose()
    }

    /// A number that the call needs.
    pub(crate) fn required_number<T: FromStr>(&self, name: &str) -> Result<T, Refusal> {
        number(name, self.required(name)?)
    }

    /// The numbers of a list with commas, which may also be repeated.
    pub(crate) fn numbers<T: FromStr>(&self, name: &str, limit: usize) -> Result<Vec<T>, Refusal> {
        let values = self.0.iter().filter(|(known, _)| known == name).flat_map(|(_, list)| list.split(','));
        let values = values.filter(|value| !value.trim().is_empty()).take(limit.saturating_add(1));
        let numbers = values.map(|value| number(name, value)).collect::<Result<Vec<T>, _>>()?;
        if numbers.len() > limit {
            return Err(Refusal::invalid(format!("parameter '{name}' has too many values: the limit is {limit}")));
        }
        Ok(numbers)
    }

    /// The value as a boolean, in the spellings that Spring accepts.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, Refusal> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let is_any = |words: [&str; 4]| words.iter().any(|word| word.eq_ignore_ascii_case(value.trim()));
        if is_any(["true", "1", "yes", "on"]) {
            Ok(Some(true))
        } else if is_any(["false", "0", "no", "off"]) {
            Ok(Some(false))
        } else {
            Err(Refusal::invalid(format!("parameter '{name}' is {:?}: use true or false", excerpt(value))))
        }
    }

    /// The value as JSON.
    pub(crate) fn json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Refusal> {
        self.get(name).map(serde_json::from_str).transpose().map_err(|error| {
            Refusal::invalid(format!("parameter '{name}' is invalid JSON: {}", excerpt(&error.to_string())))
        })
    }

    /// `pageNo` and `pageSize`. Values below 1 count as 1.
    pub(crate) fn paging(&self, default_size: usize) -> Result<Paging, Refusal> {
        let positive = |value: i64| usize::try_from(value.max(1)).unwrap_or(usize::MAX);
        Ok(Paging {
            number: self.number("pageNo")?.map_or(1, positive),
            size: self.number("pageSize")?.map_or(default_size.max(1), positive),
        })
    }
}

impl Refusal {
    /// A required parameter is absent. The words are those of Nacos.
    pub(crate) fn missing(name: &str) -> Refusal {
        let mut refusal =
            Refusal::new(StatusCode::BAD_REQUEST, PARAMETER_MISSING, format!("Param '{name}' is required."));
        refusal.detail = Some(format!("Required parameter '{name}' type String is not present"));
        refusal
    }
}

/// The refusal of a value that would change if it were read as text.
pub(super) fn not_utf8(name: &str) -> Refusal {
    Refusal::invalid(format!("parameter {:?} is not valid UTF-8: encode it as UTF-8", excerpt(name)))
}

fn number<T: FromStr>(name: &str, value: &str) -> Result<T, Refusal> {
    let refuse = |_| Refusal::invalid(format!("parameter '{name}' is {:?}: use a number in its range", excerpt(value)));
    value.trim().parse().map_err(refuse)
}

/// Undoes the encoding of forms. `None` if the result is not UTF-8.
pub(super) fn decode(encoded: &[u8]) -> Option<String> {
    let mut bytes = Vec::with_capacity(encoded.len());
    for (index, word) in encoded.split(|&byte| byte == b'+').enumerate() {
        if index > 0 {
            bytes.push(b' ');
        }
        bytes.extend(percent_encoding::percent_decode(word));
    }
    String::from_utf8(bytes).ok()
}

/// Encodes text as Java's `URLEncoder` does.
pub(super) fn encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// The requested page of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paging {
    /// The first page is 1.
    pub(crate) number: usize,
    /// At least 1.
    pub(crate) size: usize,
}

impl Paging {
    /// The number of items before the page.
    pub(crate) fn offset(self) -> usize {
        self.number.saturating_sub(1).saturating_mul(self.size)
    }

    /// The page with these items, of a list with `total` items.
    pub(crate) fn page<T>(self, total: usize, items: Vec<T>) -> Page<T> {
        let pages_available = total.div_ceil(self.size.max(1));
        Page { total_count: total, page_number: self.number, pages_available, page_items: items }
    }

    /// The page of a whole list.
    pub(crate) fn cut<T>(self, all: impl IntoIterator<Item = T>) -> Page<T> {
        let mut total = 0;
        let mut items = Vec::new();
        for item in all {
            if total >= self.offset() && items.len() < self.size {
                items.push(item);
            }
            total += 1;
        }
        self.page(total, items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(encoded: &str) -> Result<Parameters, Refusal> {
        let mut parameters = Parameters::default();
        parameters.parse(encoded.as_bytes()).map(|()| parameters)
    }

    #[test]
    fn an_empty_parameter_counts_as_absent() {
        let parameters = parse("port=&healthy=&text=a+b%2B%E4%B8%AD=&text=second").unwrap();
        assert_eq!(parameters.number::<u16>("port").unwrap(), None);
        assert_eq!(parameters.flag("healthy").unwrap(), None);
        assert_eq!(parameters.required("port").unwrap_err().code, PARAMETER_MISSING);
        assert_eq!(parameters.text("text"), "a b+中=");
    }

    #[test]
    fn a_form_that_is_not_utf8_or_has_too_many_parameters_is_refused() {
        assert!(parse("content=%D6%D0").unwrap_err().message.contains("\"content\" is not valid UTF-8"));
        assert!(parse(&"a&".repeat(MAX_PARAMETERS)).is_ok());
        assert!(parse(&"a&".repeat(MAX_PARAMETERS + 1)).is_err());
    }

    #[test]
    fn a_list_of_numbers_has_commas_or_repetitions_and_a_limit() {
        let parameters = parse("ids=1,,2&ids=3").unwrap();
        assert_eq!(parameters.numbers::<u64>("ids", 3).unwrap(), [1, 2, 3]);
        assert!(parameters.numbers::<u64>("ids", 2).is_err());
    }

    #[test]
    fn extreme_page_numbers_do_not_overflow() {
        let page = |query: &str| parse(query).unwrap().paging(2).unwrap().cut(0..5);
        assert_eq!((page("pageNo=3").page_items, page("pageNo=3").pages_available), (vec![4], 3));
        assert_eq!(page("pageNo=-1&pageSize=0").page_items, [0]);
        let far = page("pageNo=9223372036854775807&pageSize=9223372036854775807");
        assert_eq!((far.total_count, far.page_items.len()), (5, 0));
    }
}
