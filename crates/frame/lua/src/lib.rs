//! An interpreter of a subset of Lua 5.1, for scripts of clients that the leader runs. It depends on no protocol, and uses no clock or
//! random numbers.
//!
//! | bound | means |
//! |---|---|
//! | time | Each token, instruction and step of a library function is charged to [`Limits::steps`]. So are copied bytes. |
//! | memory | Each allocation is charged to [`Limits::memory_bytes`]. Nothing is freed before the [`Heap`] is dropped. |
//! | the thread's stack | The parser, patterns and calls from library functions have a depth limit. Calls between Lua functions use no stack. |
//! | drops | Values are indexes into flat lists, so a drop never recurses and a cycle never leaks. |
//!
//! `pcall` catches no [`Refusal`]. The same script with the same host gives the same result: `pairs` visits the list, and then
//! the other keys in the order of their insertion.
//!
//! The subset has all syntax, and the usual functions of the base library, `string`, `table`, `math` and `struct`. A script that
//! uses metatables, coroutines, environments, `load` or `math.random` is refused by that name. Globals are read-only.

mod code;
mod compiler;
mod error;
mod heap;
mod instructions;
mod lexer;
mod library;
mod machine;
mod number;
mod table;
mod value;

pub use error::{Error, Failure, Refusal};
pub use heap::{Heap, Limits};
pub use number::truncate;
pub use value::{Function, StringId, TableId, Value};

/// The program around a script: its own globals and functions. Each method may unwind.
pub trait Host {
    /// The value of a global that Lua does not define. The interpreter asks once for each name.
    fn global(&mut self, heap: &mut Heap, name: &[u8]) -> Result<Option<Value>, Error>;

    /// Calls the function that [`Function::of_host`] made with this number. `None` returns no value.
    fn call(&mut self, heap: &mut Heap, function: u8, arguments: &[Value]) -> Result<Option<Value>, Error>;

    /// The value that `pcall` returns for an error.
    fn caught(&self, _heap: &Heap, error: Value) -> Value {
        error
    }
}

/// Compiles a script and does not run it.
pub fn check(source: &[u8], heap: &mut Heap) -> Result<(), Failure> {
    compiler::compile(source, heap).map(drop)
}

/// Compiles and runs a script, and returns its first result. Error messages begin with `name` and the line.
pub fn run(source: &[u8], name: &str, heap: &mut Heap, host: &mut dyn Host) -> Result<Value, Failure> {
    let prototypes = compiler::compile(source, heap)?;
    machine::Machine::new(&prototypes, name, heap, host).run()
}
