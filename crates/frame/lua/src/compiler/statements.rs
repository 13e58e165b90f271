//! Statements: blocks, conditions, loops, declarations and assignments.

use super::Compiler;
use super::expressions::Operand;
use crate::code::{Condition, Instruction, Results, Variable};
use crate::lexer::Token;
use crate::{Failure, StringId, Value};

/// Slots in which a `for` keeps its state, before its variables.
const LOOP_SLOTS: usize = 3;

impl Compiler<'_> {
    /// Compiles statements up to the end of their block. Their locals stay in scope.
    pub(super) fn statements(&mut self) -> Result<(), Failure> {
        self.descend()?;
        let mut is_last = false;
        while !is_last && !self.is_at_end_of_block() {
            is_last = matches!(self.token, Token::Symbol("return" | "break"));
            self.statement()?;
            self.accept(";")?;
        }
        self.depth -= 1;
        Ok(())
    }

    fn is_at_end_of_block(&self) -> bool {
        matches!(self.token, Token::End | Token::Symbol("end" | "else" | "elseif" | "until"))
    }

    fn block(&mut self) -> Result<(), Failure> {
        let slots = self.slots();
        self.statements()?;
        self.leave_scope(slots)
    }

    fn statement(&mut self) -> Result<(), Failure> {
        let rest: fn(&mut Self) -> Result<(), Failure> = match self.token {
            Token::Symbol("if") => Self::if_statement,
            Token::Symbol("while") => |compiler| compiler.in_loop(Self::while_loop),
            Token::Symbol("repeat") => |compiler| compiler.in_loop(Self::repeat_loop),
            Token::Symbol("for") => |compiler| compiler.in_loop(Self::for_loop),
            Token::Symbol("do") => |compiler| compiler.block().and_then(|()| compiler.require("end")),
            Token::Symbol("function") => Self::function_statement,
            Token::Symbol("local") => Self::local_statement,
            Token::Symbol("return") => Self::return_statement,
            Token::Symbol("break") => |compiler| compiler.exit_loop(Condition::Always),
            _ => return self.call_or_assignment(),
        };
        self.advance()?;
        rest(self)
    }

    fn if_statement(&mut self) -> Result<(), Failure> {
        let mut exits = Vec::new();
        loop {
            self.expression()?;
            self.require("then")?;
            let skip = self.jump(Condition::IsFalse)?;
            self.block()?;
            if matches!(self.token, Token::Symbol("else" | "elseif")) {
                exits.push(self.jump(Condition::Always)?);
            }
            self.patch(skip);
            if !self.accept("elseif")? {
                break;
            }
        }
        if self.accept("else")? {
            self.block()?;
        }
        for exit in exits {
            self.patch(exit);
        }
        self.require("end")
    }

    /// Compiles a loop by `body`. Each exit of the loop goes to one instruction, which drops the loop's locals.
    fn in_loop(&mut self, body: fn(&mut Self) -> Result<(), Failure>) -> Result<(), Failure> {
        let slots = self.slots();
        self.function().loops.push(Vec::new());
        body(self)?;
        for exit in self.function().loops.pop().unwrap_or_default() {
            self.patch(exit);
        }
        self.function().locals.truncate(slots);
        self.emit(Instruction::Truncate(slots))
    }

    fn exit_loop(&mut self, condition: Condition) -> Result<(), Failure> {
        let jump = self.jump(condition)?;
        let Some(exits) = self.function().loops.last_mut() else { return Err(self.lexer.error("no loop to break")) };
        exits.push(jump);
        Ok(())
    }

    /// Compiles `do ... end` with new variables for each round, and the jump back to `start`.
    fn loop_body(&mut self, variables: &[StringId], start: usize) -> Result<(), Failure> {
        let slots = self.slots();
        for variable in variables {
            self.declare(Some(*variable))?;
        }
        self.require("do")?;
        self.statements()?;
        self.require("end")?;
        self.leave_scope(slots)?;
        self.emit(Instruction::Jump(Condition::Always, start))
    }

    fn while_loop(&mut self) -> Result<(), Failure> {
        let start = self.here();
        self.expression()?;
        self.exit_loop(Condition::IsFalse)?;
        self.loop_body(&[], start)
    }

    fn repeat_loop(&mut self) -> Result<(), Failure> {
        let start = self.here();
        let slots = self.slots();
        self.statements()?;
        self.require("until")?;
        self.expression()?;
        self.emit(Instruction::Not)?;
        self.exit_loop(Condition::IsFalse)?;
        self.leave_scope(slots)?;
        self.emit(Instruction::Jump(Condition::Always, start))
    }

    fn for_loop(&mut self) -> Result<(), Failure> {
        let variables = self.names()?;
        let is_numeric = variables.len() == 1 && self.accept("=")?;
        let start = if is_numeric { self.numeric_head() } else { self.generic_head(variables.len()) }?;
        for _ in 0..LOOP_SLOTS {
            self.declare(None)?;
        }
        self.loop_body(&variables, start)
    }

    /// Compiles the range of a `for`, and returns the start of each round.
    fn numeric_head(&mut self) -> Result<usize, Failure> {
        self.expression()?;
        self.require(",")?;
        self.expression()?;
        if self.accept(",")? { self.expression() } else { self.emit(Instruction::Constant(Value::Number(1.0))) }?;
        self.emit(Instruction::PrepareCount)?;
        let start = self.here();
        self.exit_loop(Condition::CountEnded).map(|()| start)
    }

    /// Compiles the iterator of a `for` and its call, and returns the start of each round.
    fn generic_head(&mut self, variables: usize) -> Result<usize, Failure> {
        self.require("in")?;
        self.values(LOOP_SLOTS)?;
        let start = self.here();
        let iterator = self.slots();
        for instruction in [
            Instruction::Mark,
            Instruction::GetLocal(iterator),
            Instruction::Mark,
            Instruction::GetLocal(iterator + 1),
            Instruction::GetLocal(iterator + 2),
            Instruction::Call(Results::All),
            Instruction::Adjust(variables),
        ] {
            self.emit(instruction)?;
        }
        self.exit_loop(Condition::IteratorEnded(iterator)).map(|()| start)
    }

    fn names(&mut self) -> Result<Vec<StringId>, Failure> {
        let mut names = vec![self.name()?];
        while self.accept(",")? {
            names.push(self.name()?);
        }
        Ok(names)
    }

    /// Pushes exactly `count` values from a list of expressions.
    fn values(&mut self, count: usize) -> Result<(), Failure> {
        self.emit(Instruction::Mark)?;
        self.expression_list()?;
        self.emit(Instruction::Adjust(count))
    }

    fn function_statement(&mut self) -> Result<(), Failure> {
        let mut target = self.variable()?;
        let mut is_method = false;
        while !is_method && matches!(self.token, Token::Symbol("." | ":")) {
            is_method = self.token == Token::Symbol(":");
            self.push_one(target)?;
            target = self.field()?;
        }
        self.function_body(is_method)?;
        self.assign(&[target])
    }

    fn local_statement(&mut self) -> Result<(), Failure> {
        if self.accept("function")? {
            // The function is in scope in its own body.
            let name = self.name()?;
            let slot = self.slots();
            self.emit(Instruction::Constant(Value::Nil))?;
            self.declare(Some(name))?;
            self.function_body(false)?;
            return self.emit(Instruction::SetLocal(slot));
        }
        let names = self.names()?;
        if self.accept("=")? {
            self.values(names.len())?;
        } else {
            self.emit(Instruction::Mark)?;
            self.emit(Instruction::Adjust(names.len()))?;
        }
        names.into_iter().try_for_each(|name| self.declare(Some(name)))
    }

    fn return_statement(&mut self) -> Result<(), Failure> {
        self.emit(Instruction::Mark)?;
        if !self.is_at_end_of_block() && self.token != Token::Symbol(";") {
            self.expression_list()?;
        }
        self.emit(Instruction::Return)
    }

    fn call_or_assignment(&mut self) -> Result<(), Failure> {
        let first = self.suffixed_expression()?;
        if let Operand::Call = first {
            let slots = self.slots();
            return self.emit(Instruction::Truncate(slots));
        }
        let mut targets = vec![first];
        while self.accept(",")? {
            targets.push(self.suffixed_expression()?);
        }
        self.require("=")?;
        self.values(targets.len())?;
        self.assign(&targets)
    }

    /// Pops one value into each target. The tables and keys of indexed targets lie between the locals and the values.
    fn assign(&mut self, targets: &[Operand]) -> Result<(), Failure> {
        let slots = self.slots();
        let indexed = targets.iter().filter(|target| matches!(target, Operand::Index)).count();
        let mut table_slot = slots + 2 * indexed;
        for target in targets.iter().rev() {
            let instruction = match *target {
                Operand::Variable(Variable::Local(slot)) => Instruction::SetLocal(slot),
                Operand::Variable(Variable::Upvalue(index)) => Instruction::SetUpvalue(index),
                Operand::Global(_) => Instruction::SetGlobal,
                Operand::Index => {
                    table_slot -= 2;
                    Instruction::SetIndex(table_slot)
                }
                Operand::Value | Operand::Call | Operand::Varargs => return Err(self.lexer.error("syntax error")),
            };
            self.emit(instruction)?;
        }
        if indexed > 0 { self.emit(Instruction::Truncate(slots)) } else { Ok(()) }
    }
}
