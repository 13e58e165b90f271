//! Instructions and operators: the effect of each on the machine's stack.

use std::cmp::Ordering;

use crate::code::{Arithmetic, Comparison, Condition, Instruction, Results};
use crate::heap::read_only;
use crate::machine::{Machine, attempt};
use crate::{Error, Value};

impl Machine<'_> {
    /// Runs one instruction of the frame whose slots start at `base`.
    pub(crate) fn execute(&mut self, instruction: Instruction, base: usize) -> Result<(), Error> {
        let value = match instruction {
            Instruction::Constant(value) => Ok(value),
            Instruction::GetLocal(slot) => Ok(self.stack[base + slot]),
            Instruction::GetUpvalue(index) => Ok(*self.upvalue(index)),
            Instruction::GetGlobal(name) => self.global(name),
            Instruction::GetIndex => {
                let (object, key) = self.pop_two();
                self.index(object, key)
            }
            Instruction::Closure(prototype) => self.closure(prototype).map_err(Error::from),
            Instruction::Not => Ok(Value::Boolean(!self.pop().is_true())),
            Instruction::Negate => {
                let operand = self.pop();
                self.operand(operand).map(|number| Value::Number(-number))
            }
            Instruction::Length => self.length(),
            Instruction::Arithmetic(operator) => self.arithmetic(operator),
            Instruction::Compare(comparison) => self.compare(comparison),
            Instruction::Concatenate(parts) => self.concatenate(parts),
            Instruction::SetGlobal => Err(read_only()),
            Instruction::Call(results) => return self.call_above_mark(results),
            Instruction::Jump(condition, target) => {
                if self.holds(condition, base) {
                    self.frame().next = target;
                }
                return Ok(());
            }
            Instruction::SetLocal(slot) => {
                self.stack[base + slot] = self.pop();
                return Ok(());
            }
            Instruction::SetUpvalue(index) => {
                *self.upvalue(index) = self.pop();
                return Ok(());
            }
            Instruction::SetIndex(slot) => {
                let value = self.pop();
                return self.set_index(self.stack[base + slot], self.stack[base + slot + 1], value);
            }
            Instruction::Mark => {
                self.push_mark();
                return Ok(());
            }
            Instruction::Truncate(slots) => {
                self.truncate(base + slots);
                return Ok(());
            }
            Instruction::Method(name) => self.method(Value::String(name)),
            Instruction::NewTable => return self.new_table(),
            Instruction::SetField => return self.set_field(),
            Instruction::SetList => return self.set_list(),
            Instruction::Adjust(count) => return self.adjust(count),
            Instruction::Varargs(results) => return self.varargs(results),
            Instruction::Return => return self.return_values(),
            Instruction::PrepareCount => return self.prepare_count(),
        }?;
        self.stack.push(value);
        Ok(())
    }

    fn pop(&mut self) -> Value {
        self.stack.pop().expect("the compiler pushes each operand")
    }

    fn pop_two(&mut self) -> (Value, Value) {
        let second = self.pop();
        (self.pop(), second)
    }

    fn push_mark(&mut self) {
        self.marks.push(self.stack.len());
    }

    fn pop_mark(&mut self) -> usize {
        self.marks.pop().expect("the compiler marks the start of each list")
    }

    fn call_above_mark(&mut self, results: Results) -> Result<(), Error> {
        let start = self.pop_mark();
        let frame = self.frame();
        let is_returned = results == Results::All && matches!(frame.prototype.code[frame.next].0, Instruction::Return);
        // No other value stands before it in the `return`.
        if is_returned && self.marks.last() == Some(&(start - 1)) {
            self.begin_tail_call(start)
        } else {
            self.begin_call(start, results)
        }
    }

    fn adjust(&mut self, count: usize) -> Result<(), Error> {
        let start = self.pop_mark();
        Ok(self.resize(start + count)?)
    }

    fn return_values(&mut self) -> Result<(), Error> {
        let start = self.pop_mark();
        Ok(self.end_call(start)?)
    }

    fn varargs(&mut self, results: Results) -> Result<(), Error> {
        let varargs = std::mem::take(&mut self.frame().varargs);
        self.push_all(&varargs, results)?;
        self.frame().varargs = varargs;
        Ok(())
    }

    /// Pushes an object's method and a mark, and returns the object.
    fn method(&mut self, name: Value) -> Result<Value, Error> {
        let object = self.pop();
        let method = self.index(object, name)?;
        self.stack.push(method);
        self.push_mark();
        Ok(object)
    }

    fn new_table(&mut self) -> Result<(), Error> {
        self.stack.push(Value::Table(self.heap.new_table(&[])?));
        self.push_mark();
        Ok(())
    }

    fn set_field(&mut self) -> Result<(), Error> {
        let (key, value) = self.pop_two();
        let start = self.pop_mark();
        self.marks.push(start);
        self.set_index(self.stack[start - 1], key, value)
    }

    fn set_list(&mut self) -> Result<(), Error> {
        let start = self.pop_mark();
        let Value::Table(table) = self.stack[start - 1] else { unreachable!("a constructor starts with its table") };
        self.heap.append_items(table, &self.stack[start..])?;
        self.stack.truncate(start);
        Ok(())
    }

    fn index(&mut self, object: Value, key: Value) -> Result<Value, Error> {
        match object {
            Value::Table(table) => Ok(self.heap.get(table, key)),
            Value::String(_) => {
                let name = self.heap.intern(b"string")?;
                let library = self.global(name)?;
                self.index(library, key)
            }
            other => Err(attempt("index", other)),
        }
    }

    fn set_index(&mut self, object: Value, key: Value, value: Value) -> Result<(), Error> {
        let Value::Table(table) = object else { return Err(attempt("index", object)) };
        self.heap.set(table, key, value)
    }

    fn holds(&mut self, condition: Condition, base: usize) -> bool {
        match condition {
            Condition::Always => true,
            Condition::IsFalse => !self.pop().is_true(),
            Condition::And => self.stack.pop_if(|value| value.is_true()).is_none(),
            Condition::Or => self.stack.pop_if(|value| !value.is_true()).is_none(),
            Condition::CountEnded => {
                let [.., Value::Number(next), Value::Number(limit), Value::Number(step)] = &mut self.stack[..] else {
                    unreachable!("a round of a numeric for starts with three numbers")
                };
                let current = *next;
                let is_inside = if *step > 0.0 { current <= *limit } else { current >= *limit };
                *next += *step;
                if is_inside {
                    self.stack.push(Value::Number(current));
                }
                !is_inside
            }
            Condition::IteratorEnded(iterator) => {
                let first = self.stack[base + iterator + 3];
                self.stack[base + iterator + 2] = first;
                first == Value::Nil
            }
        }
    }

    fn prepare_count(&mut self) -> Result<(), Error> {
        let start = self.stack.len() - 3;
        for (value, name) in self.stack[start..].iter_mut().zip(["initial value", "limit", "step"]) {
            let number = self.heap.number(*value)?;
            *value = Value::Number(number.ok_or_else(|| Error::Message(format!("'for' {name} must be a number")))?);
        }
        Ok(())
    }

    fn length(&mut self) -> Result<Value, Error> {
        match self.pop() {
            Value::String(string) => Ok(Value::count(self.heap.bytes(string).len())),
            Value::Table(table) => Ok(Value::count(self.heap.length(table))),
            other => Err(attempt("get length of", other)),
        }
    }

    fn operand(&mut self, value: Value) -> Result<f64, Error> {
        self.heap.number(value)?.ok_or_else(|| attempt("perform arithmetic on", value))
    }

    fn arithmetic(&mut self, operator: Arithmetic) -> Result<Value, Error> {
        let (left, right) = self.pop_two();
        let left = self.operand(left)?;
        let right = self.operand(right)?;
        Ok(Value::Number(match operator {
            Arithmetic::Add => left + right,
            Arithmetic::Subtract => left - right,
            Arithmetic::Multiply => left * right,
            Arithmetic::Divide => left / right,
            Arithmetic::Modulo => left - (left / right).floor() * right,
            Arithmetic::Power => left.powf(right),
        }))
    }

    fn compare(&mut self, comparison: Comparison) -> Result<Value, Error> {
        let (left, right) = self.pop_two();
        Ok(Value::Boolean(match comparison {
            Comparison::Equal => left == right,
            Comparison::NotEqual => left != right,
            Comparison::Less => self.order(left, right)?.is_some_and(Ordering::is_lt),
            Comparison::LessOrEqual => self.order(left, right)?.is_some_and(Ordering::is_le),
            Comparison::Greater => self.order(right, left)?.is_some_and(Ordering::is_lt),
            Comparison::GreaterOrEqual => self.order(right, left)?.is_some_and(Ordering::is_le),
        }))
    }

    /// The order of two numbers, or of two strings by their bytes. NaN has none.
    pub(crate) fn order(&mut self, left: Value, right: Value) -> Result<Option<Ordering>, Error> {
        match (left, right) {
            (Value::Number(left), Value::Number(right)) => Ok(left.partial_cmp(&right)),
            (Value::String(left), Value::String(right)) => {
                let left = self.heap.bytes(left);
                let right = self.heap.bytes(right);
                self.heap.charge_bytes(left.len().min(right.len()))?;
                Ok(Some(left.cmp(&right)))
            }
            _ => Err(Error::Message(match (left.type_name(), right.type_name()) {
                (left, right) if left == right => format!("attempt to compare two {left} values"),
                (left, right) => format!("attempt to compare {left} with {right}"),
            })),
        }
    }

    fn concatenate(&mut self, parts: usize) -> Result<Value, Error> {
        let start = self.stack.len() - parts;
        let mut joined = Vec::new();
        for part in self.stack.drain(start..) {
            let text = self.heap.text(part)?.ok_or_else(|| attempt("concatenate", part))?;
            self.heap.append(&mut joined, &text)?;
        }
        Ok(self.heap.string(&joined)?)
    }
}
