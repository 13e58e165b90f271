//! The standard library: its names, and the checks of arguments. Each function charges its work before or while it does it.

mod base;
mod format;
mod math;
mod packing;
mod pattern;
mod search;
mod string;
mod table;

use std::rc::Rc;

use crate::machine::Machine;
use crate::value::Callee;
use crate::{Error, Heap, Refusal, TableId, Value, truncate};
pub(crate) use search::Search;

type Returned = Result<Vec<Value>, Error>;

/// A function with its name.
type Entry = (&'static str, fn(&mut Call<'_, '_>) -> Returned);

/// The modules by name. The first one has the global functions.
const MODULES: [(&str, &[Entry]); 5] = [
    ("", base::FUNCTIONS),
    ("string", string::FUNCTIONS),
    ("table", table::FUNCTIONS),
    ("math", math::FUNCTIONS),
    ("struct", packing::FUNCTIONS),
];

/// Globals of Lua 5.1 that the subset lacks.
const UNSUPPORTED: [&str; 12] = [
    "_G",
    "collectgarbage",
    "coroutine",
    "gcinfo",
    "getfenv",
    "getmetatable",
    "load",
    "loadstring",
    "newproxy",
    "os",
    "setfenv",
    "setmetatable",
];

/// The value of one of Lua's own globals.
pub(crate) fn global(heap: &mut Heap, name: &[u8]) -> Result<Option<Value>, Error> {
    if let Some(name) = UNSUPPORTED.into_iter().find(|known| known.as_bytes() == name) {
        return Err(Refusal::Unsupported(name).into());
    }
    if name == b"_VERSION" {
        return Ok(Some(heap.string(b"Lua 5.1")?));
    }
    let Some((module, _)) = (0..).zip(MODULES).find(|(_, (known, _))| known.as_bytes() == name) else {
        return Ok(functions(0).find(|(known, _)| known.as_bytes() == name).map(|(_, function)| function));
    };
    let mut fields: Vec<(&str, Value)> = functions(module).collect();
    if name == b"math" {
        fields.extend(math::CONSTANTS);
    }
    let table = heap.new_record(&fields)?;
    heap.freeze(table);
    Ok(Some(Value::Table(table)))
}

fn functions(module: u8) -> impl Iterator<Item = (&'static str, Value)> {
    let entries = MODULES[usize::from(module)].1;
    (0..).zip(entries).map(move |(index, (name, _))| (*name, Value::function(Callee::Library { module, index })))
}

/// Calls a function that is written in Rust.
pub(crate) fn call(machine: &mut Machine<'_>, callee: Callee, arguments: &[Value]) -> Returned {
    match callee {
        Callee::Library { module, index } => {
            let (name, function) = MODULES[usize::from(module)].1[usize::from(index)];
            function(&mut Call { machine, name, arguments })
        }
        Callee::NextItem => base::next_item(&mut Call { machine, name: "ipairs", arguments }),
        Callee::NextMatch(search) => machine.searches[search].next_match(machine.heap),
        Callee::Host(function) => Ok(machine.host.call(machine.heap, function, arguments)?.into_iter().collect()),
        Callee::Closure(_) => unreachable!("the machine runs closures itself"),
    }
}

/// One call of a library function. Arguments are counted from 0.
struct Call<'c, 'm> {
    machine: &'c mut Machine<'m>,
    name: &'static str,
    arguments: &'c [Value],
}

impl Call<'_, '_> {
    fn heap(&mut self) -> &mut Heap {
        self.machine.heap
    }

    fn bad_argument(&self, index: usize, reason: &str) -> Error {
        Error::Message(format!("bad argument #{} to '{}' ({reason})", index + 1, self.name))
    }

    fn wrong_type(&self, index: usize, expected: &str) -> Error {
        let found = self.arguments.get(index).map_or("no value", |value| value.type_name());
        self.bad_argument(index, &format!("{expected} expected, got {found}"))
    }

    /// An argument, or `nil` if it is missing.
    fn get(&self, index: usize) -> Value {
        self.arguments.get(index).copied().unwrap_or(Value::Nil)
    }

    fn any(&self, index: usize) -> Result<Value, Error> {
        self.arguments.get(index).copied().ok_or_else(|| self.bad_argument(index, "value expected"))
    }

    fn table(&self, index: usize) -> Result<TableId, Error> {
        if let Value::Table(table) = self.get(index) { Ok(table) } else { Err(self.wrong_type(index, "table")) }
    }

    fn text(&mut self, index: usize) -> Result<Rc<[u8]>, Error> {
        let value = self.get(index);
        self.heap().text(value)?.ok_or_else(|| self.wrong_type(index, "string"))
    }

    fn number(&mut self, index: usize) -> Result<f64, Error> {
        let value = self.get(index);
        self.heap().number(value)?.ok_or_else(|| self.wrong_type(index, "number"))
    }

    /// An integer within ±2^53, so that no sum of a few of them overflows.
    fn integer(&mut self, index: usize) -> Result<i64, Error> {
        Ok(truncate(self.number(index)?).clamp(-(1 << 53), 1 << 53))
    }

    fn integer_or(&mut self, index: usize, default: i64) -> Result<i64, Error> {
        if self.get(index) == Value::Nil { Ok(default) } else { self.integer(index) }
    }

    /// A string as the only result.
    fn return_string(&mut self, bytes: &[u8]) -> Returned {
        Ok(vec![self.heap().string(bytes)?])
    }
}

/// An integer as a count or an offset. A negative one is 0.
fn unsigned(integer: i64) -> usize {
    usize::try_from(integer.max(0)).unwrap_or(usize::MAX)
}

/// A length as an integer.
fn signed(length: usize) -> i64 {
    i64::try_from(length).expect("a length fits into memory")
}

/// An integer as a key.
fn key(integer: i64) -> Value {
    Value::Number(integer as f64)
}
