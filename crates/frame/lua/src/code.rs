//! Compiled functions: flat lists of instructions for a stack machine.
//!
//! Locals are the first slots of a frame. Between two statements a frame holds nothing else. A list of values whose length is
//! unknown to the compiler starts at a *mark*: a height of the stack that the machine remembers.

use crate::{StringId, Value};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Instruction {
    Constant(Value),
    GetLocal(usize),
    SetLocal(usize),
    GetUpvalue(usize),
    SetUpvalue(usize),
    GetGlobal(StringId),
    /// Fails, because globals are read-only.
    SetGlobal,
    /// Replaces a table and a key by the value.
    GetIndex,
    /// Pops a value into the table at this slot, under the key at the next slot.
    SetIndex(usize),
    /// Replaces an object by its method, a mark and the object.
    Method(StringId),
    /// Pushes a table and a mark.
    NewTable,
    /// Pops a key and a value into the table below the mark.
    SetField,
    /// Pops the mark, and the values above it into the table below it.
    SetList,
    Mark,
    /// Pops the mark, and leaves this number of values above it.
    Adjust(usize),
    /// Leaves this number of slots in the frame, and closes the upvalues of the others.
    Truncate(usize),
    /// Calls the function below the mark with the values above it.
    Call(Results),
    Varargs(Results),
    /// Returns the values above the mark.
    Return,
    /// Pushes a closure of the prototype with this index.
    Closure(usize),
    Jump(Condition, usize),
    /// Converts the start, limit and step of a numeric `for` to numbers.
    PrepareCount,
    Not,
    Negate,
    Length,
    Arithmetic(Arithmetic),
    Compare(Comparison),
    /// Joins this number of values.
    Concatenate(usize),
}

/// The results that a call or `...` leaves on the stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Results {
    One,
    All,
}

/// The condition of a jump.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Condition {
    Always,
    /// Pops a value, and jumps if it is false.
    IsFalse,
    /// Jumps if the top value is false, and else pops it.
    And,
    /// Jumps if the top value is true, and else pops it.
    Or,
    /// Jumps if a numeric `for` is past its limit, and else pushes its variable.
    CountEnded,
    /// Jumps if the first variable of a generic `for` is `nil`. The loop's iterator is at this slot.
    IteratorEnded(usize),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// A variable of the enclosing function that a closure uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variable {
    Local(usize),
    Upvalue(usize),
}

/// A compiled function. Its last instruction is [`Instruction::Return`].
#[derive(Debug, Default)]
pub(crate) struct Prototype {
    /// The instructions, each with its line.
    pub(crate) code: Vec<(Instruction, usize)>,
    pub(crate) parameters: usize,
    pub(crate) has_varargs: bool,
    pub(crate) upvalues: Vec<Variable>,
}
