//! Values of RESP, with the types of its third version.

use bytes::Bytes;

/// The version that a connection speaks. `HELLO` changes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// Has no maps, sets, pushes, doubles or booleans.
    #[default]
    Resp2,
    /// Has all types.
    Resp3,
}

impl Version {
    /// Its number in `HELLO`.
    #[must_use]
    pub fn number(self) -> u8 {
        match self {
            Version::Resp2 => 2,
            Version::Resp3 => 3,
        }
    }
}

/// A reply, or a message to a subscriber.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A status such as `OK`. The writer replaces line breaks by spaces.
    Simple(String),
    /// An error that begins with its code, such as `ERR`. The writer replaces line breaks by spaces.
    Error(String),
    /// An error that a limit has caused. Clients get it as any other error, and the status counts it.
    OverLimit(Box<OverLimit>),
    /// A whole number.
    Integer(i64),
    /// Any bytes.
    Bulk(Bytes),
    /// A missing string.
    Null,
    /// A missing array. Only RESP2 tells it from [`Value::Null`].
    NullArray,
    /// A list.
    Array(Vec<Value>),
    /// Names with values. RESP2 has a flat array.
    Map(Vec<(Value, Value)>),
    /// A list without order. RESP2 has an array.
    Set(Vec<Value>),
    /// An event of a subscription. RESP2 has an array.
    Push(Vec<Value>),
    /// A number with a fraction. RESP2 has a bulk string.
    Double(f64),
    /// Yes or no. RESP2 has 1 or 0.
    Boolean(bool),
    /// Text for people. RESP2 has a bulk string.
    Verbatim(Bytes),
}

/// A refusal by a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverLimit {
    /// The configuration key, or a phrase for a fixed limit. It never holds a client's text.
    pub limit: String,
    /// The text for the client, which begins with its code.
    pub error: String,
}

impl Value {
    /// A refusal by the limit with this configuration key.
    pub fn over_limit(limit: impl Into<String>, error: impl Into<String>) -> Value {
        Value::OverLimit(Box::new(OverLimit { limit: limit.into(), error: error.into() }))
    }

    /// A refusal by a limit that has no configuration key.
    pub fn over_fixed_limit(error: impl Into<String>) -> Value {
        Value::over_limit("a fixed limit that the error names", error)
    }

    /// A refusal because the memory for clients is used up.
    pub fn out_of_memory(cause: impl std::fmt::Display) -> Value {
        Value::over_limit("limits.client_memory_bytes", format!("ERR {cause}"))
    }

    /// The status `OK`.
    #[must_use]
    pub fn ok() -> Value {
        Value::simple("OK")
    }

    /// A status.
    pub fn simple(text: impl Into<String>) -> Value {
        Value::Simple(text.into())
    }

    /// An error. The text begins with its code.
    pub fn error(text: impl Into<String>) -> Value {
        Value::Error(text.into())
    }

    /// A bulk string with a copy of these bytes.
    pub fn bulk(bytes: impl AsRef<[u8]>) -> Value {
        Value::Bulk(Bytes::copy_from_slice(bytes.as_ref()))
    }

    /// An integer that counts something.
    #[must_use]
    pub fn count(count: usize) -> Value {
        Value::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// An array of bulk strings.
    pub fn bulks<T: AsRef<[u8]>>(items: impl IntoIterator<Item = T>) -> Value {
        Value::Array(items.into_iter().map(Value::bulk).collect())
    }

    /// A map of bulk strings.
    pub fn fields<K: AsRef<[u8]>, V: AsRef<[u8]>>(fields: impl IntoIterator<Item = (K, V)>) -> Value {
        Value::Map(fields.into_iter().map(|(name, value)| (Value::bulk(name), Value::bulk(value))).collect())
    }

    /// The bytes of a simple, bulk or verbatim string.
    #[must_use]
    pub fn as_bytes(&self) -> Option<&[u8]> {
        match self {
            Value::Simple(text) => Some(text.as_bytes()),
            Value::Bulk(bytes) | Value::Verbatim(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// The same, if they are UTF-8.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        str::from_utf8(self.as_bytes()?).ok()
    }

    /// The number of an integer.
    #[must_use]
    pub fn as_integer(&self) -> Option<i64> {
        if let Value::Integer(number) = self { Some(*number) } else { None }
    }

    /// The items of an array, a set or a push.
    #[must_use]
    pub fn as_array(&self) -> Option<&[Value]> {
        if let Value::Array(items) | Value::Set(items) | Value::Push(items) = self { Some(items) } else { None }
    }

    /// The text of an error.
    #[must_use]
    pub fn as_error(&self) -> Option<&str> {
        match self {
            Value::Error(text) => Some(text),
            Value::OverLimit(refusal) => Some(&refusal.error),
            _ => None,
        }
    }

    /// The memory that it holds beside its own size.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let with_size = |value: &Value| size_of::<Value>() + value.held_bytes();
        match self {
            Value::Simple(text) | Value::Error(text) => text.len(),
            Value::OverLimit(refusal) => refusal.error.len(),
            Value::Bulk(bytes) | Value::Verbatim(bytes) => bytes.len(),
            Value::Array(values) | Value::Set(values) | Value::Push(values) => values.iter().map(with_size).sum(),
            Value::Map(pairs) => pairs.iter().map(|(name, value)| with_size(name) + with_size(value)).sum(),
            Value::Integer(_) | Value::Null | Value::NullArray | Value::Double(_) | Value::Boolean(_) => 0,
        }
    }

    /// Whether it is an error.
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.as_error().is_some()
    }
}
