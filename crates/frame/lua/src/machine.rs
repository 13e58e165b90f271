//! The machine: the stack, calls, closures and errors of one run. Frames are on the heap, so Lua's recursion is not Rust's.

use std::collections::BTreeMap;

use crate::code::{Prototype, Results, Variable};
use crate::error::excerpt;
use crate::library::{self, Search};
use crate::value::{Callee, Function};
use crate::{Error, Failure, Heap, Host, Refusal, StringId, Value};

/// Calls of Lua functions that are open together.
const CALLS_MAX: usize = 1000;
/// Calls from library functions, such as `pcall`, that are open together. Each of them uses the thread's stack.
const CALLBACKS_MAX: usize = 32;
/// Steps of a call, beside those of its arguments and results.
const CALL_STEPS: usize = 4;

pub(crate) struct Frame<'a> {
    pub(crate) prototype: &'a Prototype,
    closure: usize,
    /// The index of the next instruction.
    pub(crate) next: usize,
    /// The index of slot 0 in the stack. The function itself lies below it.
    pub(crate) base: usize,
    pub(crate) varargs: Vec<Value>,
    results: Results,
    /// [`Machine::callbacks`] at its start.
    callbacks: usize,
    /// The frames that it has replaced by tail calls.
    tail_calls: usize,
}

impl Frame<'_> {
    fn line(&self) -> usize {
        self.prototype.code[self.next.saturating_sub(1)].1
    }
}

struct Closure<'a> {
    prototype: &'a Prototype,
    /// Indexes into [`Machine::upvalues`].
    upvalues: Vec<usize>,
}

#[derive(Clone, Copy)]
enum Upvalue {
    /// The local is still in the stack, at this index.
    Open(usize),
    Closed(Value),
}

pub(crate) struct Machine<'a> {
    pub(crate) heap: &'a mut Heap,
    pub(crate) host: &'a mut dyn Host,
    name: &'a str,
    prototypes: &'a [Prototype],
    pub(crate) stack: Vec<Value>,
    /// The greatest height of the stack that was charged.
    charged_height: usize,
    pub(crate) marks: Vec<usize>,
    frames: Vec<Frame<'a>>,
    callbacks: usize,
    closures: Vec<Closure<'a>>,
    upvalues: Vec<Upvalue>,
    /// The open upvalues, by their index in the stack.
    open_upvalues: BTreeMap<usize, usize>,
    /// The globals that were used so far.
    globals: BTreeMap<StringId, Value>,
    pub(crate) searches: Vec<Search>,
}

impl<'a> Machine<'a> {
    pub(crate) fn new(prototypes: &'a [Prototype], name: &'a str, heap: &'a mut Heap, host: &'a mut dyn Host) -> Self {
        Machine {
            heap,
            host,
            name,
            prototypes,
            stack: Vec::new(),
            charged_height: 0,
            marks: Vec::new(),
            frames: Vec::new(),
            callbacks: 0,
            closures: Vec::new(),
            upvalues: Vec::new(),
            open_upvalues: BTreeMap::new(),
            globals: BTreeMap::new(),
            searches: Vec::new(),
        }
    }

    /// Runs the main function.
    pub(crate) fn run(mut self) -> Result<Value, Failure> {
        let main = self.closure(self.prototypes.len() - 1)?;
        match self.call(main, &[]) {
            Ok(results) => Ok(results.first().copied().unwrap_or(Value::Nil)),
            Err(error) => {
                let line = self.frames.last().map_or(1, Frame::line);
                Err(Failure::Raised { value: self.error_value(error)?, line })
            }
        }
    }

    /// Calls a function from Rust. After an error the frames stay, so that they tell its line.
    pub(crate) fn call(&mut self, function: Value, arguments: &[Value]) -> Result<Vec<Value>, Error> {
        if self.callbacks > CALLBACKS_MAX {
            return Err(Refusal::Depth { of: "calls from pcall, sort and gsub", limit: CALLBACKS_MAX }.into());
        }
        let height = self.stack.len();
        let frames = self.frames.len();
        self.stack.push(function);
        self.push_all(arguments, Results::All)?;
        self.callbacks += 1;
        let outcome = self.begin_call(height + 1, Results::All).and_then(|()| self.run_down_to(frames));
        // A message gets its position while the levels are still those of the error.
        let outcome = outcome.map_err(|error| self.error_value(error).map_or_else(Error::Refused, Error::Raised));
        self.callbacks -= 1;
        outcome.map(|()| self.stack.split_off(height))
    }

    /// Calls a function and catches its error.
    pub(crate) fn protected_call(
        &mut self,
        function: Value,
        arguments: &[Value],
    ) -> Result<Result<Vec<Value>, Value>, Refusal> {
        let height = self.stack.len();
        let marks = self.marks.len();
        let frames = self.frames.len();
        let error = match self.call(function, arguments) {
            Ok(results) => return Ok(Ok(results)),
            Err(error) => self.error_value(error)?,
        };
        self.frames.truncate(frames);
        self.marks.truncate(marks);
        self.truncate(height);
        Ok(Err(error))
    }

    fn run_down_to(&mut self, frames: usize) -> Result<(), Error> {
        while self.frames.len() > frames {
            self.heap.charge_steps(1)?;
            let frame = self.frame();
            let (instruction, _) = frame.prototype.code[frame.next];
            frame.next += 1;
            let base = frame.base;
            self.execute(instruction, base)?;
        }
        Ok(())
    }

    pub(crate) fn frame(&mut self) -> &mut Frame<'a> {
        self.frames.last_mut().expect("an instruction runs in a frame")
    }

    /// Calls the function below `base` with the values from there. A Lua function only gets its frame.
    pub(crate) fn begin_call(&mut self, base: usize, results: Results) -> Result<(), Error> {
        self.heap.charge_steps(CALL_STEPS + self.stack.len() - base)?;
        let callee = match self.stack[base - 1] {
            Value::Function(Function(callee)) => callee,
            other => return Err(attempt("call", other)),
        };
        if let Callee::Closure(closure) = callee {
            return Ok(self.push_frame(closure, base, results)?);
        }
        let arguments = self.stack.split_off(base);
        self.stack.pop();
        let values = library::call(self, callee, &arguments)?;
        Ok(self.push_all(&values, results)?)
    }

    /// The same for `return f(...)`. A Lua function replaces the running one, so that it adds no depth.
    pub(crate) fn begin_tail_call(&mut self, base: usize) -> Result<(), Error> {
        if !matches!(self.stack[base - 1], Value::Function(Function(Callee::Closure(_)))) {
            return self.begin_call(base, Results::All);
        }
        // That of the `return`.
        self.marks.pop();
        let call = self.stack.split_off(base - 1);
        let frame = self.frames.pop().expect("an instruction runs in a frame");
        self.truncate(frame.base - 1);
        self.push_all(&call, Results::All)?;
        self.begin_call(frame.base, frame.results)?;
        self.frame().tail_calls = frame.tail_calls + 1;
        Ok(())
    }

    fn push_frame(&mut self, closure: usize, base: usize, results: Results) -> Result<(), Refusal> {
        if self.frames.len() == CALLS_MAX {
            return Err(Refusal::Depth { of: "calls", limit: CALLS_MAX });
        }
        let prototype = self.closures[closure].prototype;
        let end = base + prototype.parameters;
        let extra: &[Value] = if prototype.has_varargs { self.stack.get(end..).unwrap_or_default() } else { &[] };
        self.heap.charge_memory(size_of_val(extra))?;
        let varargs = extra.to_vec();
        self.resize(end)?;
        self.frames.push(Frame {
            prototype,
            closure,
            next: 0,
            base,
            varargs,
            results,
            callbacks: self.callbacks,
            tail_calls: 0,
        });
        Ok(())
    }

    /// Leaves the frame, with the values from `start` as its results.
    pub(crate) fn end_call(&mut self, start: usize) -> Result<(), Refusal> {
        let values = self.stack.split_off(start);
        let frame = self.frames.pop().expect("an instruction runs in a frame");
        self.truncate(frame.base - 1);
        self.push_all(&values, frame.results)
    }

    pub(crate) fn push_all(&mut self, values: &[Value], results: Results) -> Result<(), Refusal> {
        match results {
            Results::One => self.stack.push(values.first().copied().unwrap_or(Value::Nil)),
            Results::All => {
                self.charge_height(self.stack.len() + values.len())?;
                self.stack.extend_from_slice(values);
            }
        }
        Ok(())
    }

    /// Drops temporary values, or adds `nil`.
    pub(crate) fn resize(&mut self, height: usize) -> Result<(), Refusal> {
        self.charge_height(height)?;
        self.stack.resize(height, Value::Nil);
        Ok(())
    }

    /// Charges the growth of the stack. Single values are charged at the next call: the size of the code bounds them.
    fn charge_height(&mut self, height: usize) -> Result<(), Refusal> {
        self.heap.charge_steps(height.saturating_sub(self.stack.len()))?;
        let growth = height.saturating_sub(self.charged_height);
        self.charged_height += growth;
        self.heap.charge_memory(2 * growth * size_of::<Value>())
    }

    /// Drops values, and moves those that closures use out of the stack.
    pub(crate) fn truncate(&mut self, height: usize) {
        while let Some(last) = self.open_upvalues.last_entry()
            && *last.key() >= height
        {
            let (index, upvalue) = last.remove_entry();
            self.upvalues[upvalue] = Upvalue::Closed(self.stack[index]);
        }
        self.stack.truncate(height);
    }

    /// A new closure of a prototype, with variables of the running function.
    pub(crate) fn closure(&mut self, prototype: usize) -> Result<Value, Refusal> {
        let prototype = &self.prototypes[prototype];
        let count = prototype.upvalues.len();
        self.heap.charge_steps(count)?;
        self.heap.charge_memory(2 * size_of::<Closure<'_>>() + 4 * count * size_of::<Upvalue>())?;
        let upvalues = prototype.upvalues.iter().map(|variable| self.capture(*variable)).collect();
        self.closures.push(Closure { prototype, upvalues });
        Ok(Value::function(Callee::Closure(self.closures.len() - 1)))
    }

    /// The index of the upvalue for a variable of the running function.
    fn capture(&mut self, variable: Variable) -> usize {
        let Frame { closure, base, .. } = *self.frame();
        match variable {
            Variable::Upvalue(index) => self.closures[closure].upvalues[index],
            Variable::Local(slot) => *self.open_upvalues.entry(base + slot).or_insert_with(|| {
                self.upvalues.push(Upvalue::Open(base + slot));
                self.upvalues.len() - 1
            }),
        }
    }

    /// An upvalue of the running function.
    pub(crate) fn upvalue(&mut self, index: usize) -> &mut Value {
        let upvalue = self.capture(Variable::Upvalue(index));
        match &mut self.upvalues[upvalue] {
            Upvalue::Open(index) => &mut self.stack[*index],
            Upvalue::Closed(value) => value,
        }
    }

    /// A global. It is made at its first use, so a fresh state costs nothing.
    pub(crate) fn global(&mut self, name: StringId) -> Result<Value, Error> {
        if let Some(value) = self.globals.get(&name) {
            return Ok(*value);
        }
        let text = self.heap.bytes(name);
        let value = match library::global(self.heap, &text)? {
            Some(value) => value,
            None => self.host.global(self.heap, &text)?.ok_or_else(|| {
                Error::Message(format!("Script attempted to access nonexistent global variable '{}'", excerpt(&text)))
            })?,
        };
        self.globals.insert(name, value);
        Ok(value)
    }

    /// The line at which a function is. Level 1 is the running function, and level 2 its caller. A library function that calls
    /// back is a level without a line, and so is a function that a tail call has replaced.
    fn line(&self, level: usize) -> Option<usize> {
        let mut above = level.checked_sub(1)?;
        let mut callbacks = self.callbacks;
        for frame in self.frames.iter().rev() {
            above = above.checked_sub(callbacks - frame.callbacks)?;
            if above == 0 {
                return Some(frame.line());
            }
            above = above.checked_sub(1 + frame.tail_calls)?;
            callbacks = frame.callbacks;
        }
        None
    }

    /// A message with the script's name and the line of a level before it.
    pub(crate) fn with_position(&mut self, level: usize, message: &[u8]) -> Result<Value, Refusal> {
        let mut text = self.line(level).map(|line| format!("{}:{line}: ", self.name)).unwrap_or_default().into_bytes();
        self.heap.charge_steps(text.len() + level.min(self.frames.len()))?;
        self.heap.append(&mut text, message)?;
        self.heap.string(&text)
    }

    fn error_value(&mut self, error: Error) -> Result<Value, Refusal> {
        match error {
            Error::Message(message) => self.with_position(1, message.as_bytes()),
            Error::Raised(value) => Ok(value),
            Error::Refused(refusal) => Err(refusal),
        }
    }
}

/// The error of an operation on a value of the wrong type.
pub(crate) fn attempt(operation: &str, value: Value) -> Error {
    Error::Message(format!("attempt to {operation} a {} value", value.type_name()))
}
