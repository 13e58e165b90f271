//! Values. Strings, tables and functions are indexes, so a value is copied and dropped in constant time.

/// A value of Lua. It has a meaning only with the [`crate::Heap`] that made it. `==` is Lua's equality.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// `nil`.
    Nil,
    /// `true` or `false`.
    Boolean(bool),
    /// Lua 5.1 has no integers.
    Number(f64),
    /// Any bytes.
    String(StringId),
    /// A table.
    Table(TableId),
    /// A function of the script, the library or the host.
    Function(Function),
}

/// A string of a heap. Equal strings have the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StringId(pub(crate) usize);

/// A table of a heap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableId(pub(crate) usize);

/// A function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Function(pub(crate) Callee);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Callee {
    /// A closure of the machine.
    Closure(usize),
    /// A function of the library, by its position in its module.
    Library {
        module: u8,
        index: u8,
    },
    /// The iterator of `ipairs`.
    NextItem,
    /// An iterator of `string.gmatch`: a search of the machine.
    NextMatch(usize),
    Host(u8),
}

impl Function {
    /// The function that [`crate::Host::call`] gets with this number.
    pub fn of_host(number: u8) -> Function {
        Function(Callee::Host(number))
    }
}

impl Value {
    /// The name that `type` returns.
    pub fn type_name(self) -> &'static str {
        match self {
            Value::Nil => "nil",
            Value::Boolean(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Table(_) => "table",
            Value::Function(_) => "function",
        }
    }

    /// A length or a position.
    pub fn count(count: usize) -> Value {
        Value::Number(count as f64)
    }

    pub(crate) fn function(callee: Callee) -> Value {
        Value::Function(Function(callee))
    }

    pub(crate) fn is_true(self) -> bool {
        !matches!(self, Value::Nil | Value::Boolean(false))
    }
}
