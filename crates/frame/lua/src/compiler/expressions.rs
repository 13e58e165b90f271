//! Expressions: operators by their precedence, calls, and constructors of tables.

use super::Compiler;
use crate::code::{Arithmetic, Comparison, Condition, Instruction, Results, Variable};
use crate::lexer::Token;
use crate::{Failure, StringId, Value};

const UNARY_PRECEDENCE: u8 = 8;
const CONCATENATION_PRECEDENCE: u8 = 5;

/// A compiled expression whose use is still open: it may be read, assigned to, or give several values.
#[derive(Clone, Copy)]
pub(super) enum Operand {
    /// One value is on the stack.
    Value,
    /// The last instruction is a call.
    Call,
    /// The last instruction is `...`.
    Varargs,
    Variable(Variable),
    Global(StringId),
    /// A table and a key are on the stack.
    Index,
}

#[derive(Clone, Copy)]
enum Operator {
    ShortCircuit(Condition),
    Concatenate,
    Compare(Comparison),
    Arithmetic(Arithmetic),
}

/// A binary operator, with its precedence to the left and to the right.
fn binary_operator(token: Token) -> Option<(Operator, u8, u8)> {
    let Token::Symbol(symbol) = token else { return None };
    Some(match symbol {
        "or" => (Operator::ShortCircuit(Condition::Or), 1, 1),
        "and" => (Operator::ShortCircuit(Condition::And), 2, 2),
        "==" => (Operator::Compare(Comparison::Equal), 3, 3),
        "~=" => (Operator::Compare(Comparison::NotEqual), 3, 3),
        "<" => (Operator::Compare(Comparison::Less), 3, 3),
        "<=" => (Operator::Compare(Comparison::LessOrEqual), 3, 3),
        ">" => (Operator::Compare(Comparison::Greater), 3, 3),
        ">=" => (Operator::Compare(Comparison::GreaterOrEqual), 3, 3),
        ".." => (Operator::Concatenate, CONCATENATION_PRECEDENCE, CONCATENATION_PRECEDENCE),
        "+" => (Operator::Arithmetic(Arithmetic::Add), 6, 6),
        "-" => (Operator::Arithmetic(Arithmetic::Subtract), 6, 6),
        "*" => (Operator::Arithmetic(Arithmetic::Multiply), 7, 7),
        "/" => (Operator::Arithmetic(Arithmetic::Divide), 7, 7),
        "%" => (Operator::Arithmetic(Arithmetic::Modulo), 7, 7),
        "^" => (Operator::Arithmetic(Arithmetic::Power), 10, 9),
        _ => return None,
    })
}

impl Compiler<'_> {
    /// Pushes the first value of an expression.
    pub(super) fn expression(&mut self) -> Result<(), Failure> {
        self.value_above(0)
    }

    /// Pushes the values of a list of expressions. Only the last one may give several.
    pub(super) fn expression_list(&mut self) -> Result<(), Failure> {
        loop {
            let operand = self.operand_above(0)?;
            if !self.accept(",")? {
                return self.push_all(operand);
            }
            self.push_one(operand)?;
        }
    }

    pub(super) fn push_one(&mut self, operand: Operand) -> Result<(), Failure> {
        match operand {
            Operand::Value | Operand::Call | Operand::Varargs => Ok(()),
            Operand::Variable(Variable::Local(slot)) => self.emit(Instruction::GetLocal(slot)),
            Operand::Variable(Variable::Upvalue(index)) => self.emit(Instruction::GetUpvalue(index)),
            Operand::Global(name) => self.emit(Instruction::GetGlobal(name)),
            Operand::Index => self.emit(Instruction::GetIndex),
        }
    }

    fn push_all(&mut self, operand: Operand) -> Result<(), Failure> {
        if let Operand::Call | Operand::Varargs = operand
            && let Some((Instruction::Call(results) | Instruction::Varargs(results), _)) =
                self.function().prototype.code.last_mut()
        {
            *results = Results::All;
        }
        self.push_one(operand)
    }

    fn value_above(&mut self, precedence: u8) -> Result<(), Failure> {
        let operand = self.operand_above(precedence)?;
        self.push_one(operand)
    }

    /// Compiles an expression up to the first operator of at most this precedence.
    fn operand_above(&mut self, precedence: u8) -> Result<Operand, Failure> {
        self.descend()?;
        let mut operand = match self.token {
            Token::Symbol("not") => self.unary(Instruction::Not),
            Token::Symbol("-") => self.unary(Instruction::Negate),
            Token::Symbol("#") => self.unary(Instruction::Length),
            _ => self.simple_expression(),
        }?;
        while let Some((operator, left, right)) = binary_operator(self.token)
            && left > precedence
        {
            self.push_one(operand)?;
            self.binary(operator, right)?;
            operand = Operand::Value;
        }
        self.depth -= 1;
        Ok(operand)
    }

    fn unary(&mut self, instruction: Instruction) -> Result<Operand, Failure> {
        self.advance()?;
        self.value_above(UNARY_PRECEDENCE)?;
        self.emit(instruction).map(|()| Operand::Value)
    }

    /// Compiles an operator and its right side. The left side is on the stack.
    fn binary(&mut self, operator: Operator, precedence: u8) -> Result<(), Failure> {
        self.advance()?;
        let instruction = match operator {
            Operator::ShortCircuit(condition) => {
                let jump = self.jump(condition)?;
                self.value_above(precedence)?;
                self.patch(jump);
                return Ok(());
            }
            Operator::Concatenate => return self.concatenation(),
            Operator::Compare(comparison) => Instruction::Compare(comparison),
            Operator::Arithmetic(arithmetic) => Instruction::Arithmetic(arithmetic),
        };
        self.value_above(precedence)?;
        self.emit(instruction)
    }

    /// A chain of `..` is one instruction, so that each part is copied once.
    fn concatenation(&mut self) -> Result<(), Failure> {
        let mut parts = 1;
        loop {
            self.value_above(CONCATENATION_PRECEDENCE)?;
            parts += 1;
            if !self.accept("..")? {
                return self.emit(Instruction::Concatenate(parts));
            }
        }
    }

    fn simple_expression(&mut self) -> Result<Operand, Failure> {
        let constant = match self.token {
            Token::Literal(value) => value,
            Token::Symbol("nil") => Value::Nil,
            Token::Symbol("true") => Value::Boolean(true),
            Token::Symbol("false") => Value::Boolean(false),
            Token::Symbol("...") => return self.varargs(),
            Token::Symbol("{") => return self.constructor().map(|()| Operand::Value),
            Token::Symbol("function") => {
                self.advance()?;
                return self.function_body(false).map(|()| Operand::Value);
            }
            _ => return self.suffixed_expression(),
        };
        self.advance()?;
        self.emit(Instruction::Constant(constant)).map(|()| Operand::Value)
    }

    fn varargs(&mut self) -> Result<Operand, Failure> {
        if !self.function().prototype.has_varargs {
            return Err(self.lexer.error("cannot use '...' outside a vararg function"));
        }
        self.advance()?;
        self.emit(Instruction::Varargs(Results::One)).map(|()| Operand::Varargs)
    }

    pub(super) fn variable(&mut self) -> Result<Operand, Failure> {
        let name = self.name()?;
        Ok(self.resolve(name)?.map_or(Operand::Global(name), Operand::Variable))
    }

    /// A name or an expression in parentheses, with any fields, indexes and calls behind it.
    pub(super) fn suffixed_expression(&mut self) -> Result<Operand, Failure> {
        let mut operand = match self.token {
            Token::Name(_) => self.variable(),
            Token::Symbol("(") => self.enclosed(")").map(|()| Operand::Value),
            _ => Err(self.lexer.error("unexpected symbol")),
        }?;
        while let Token::Symbol("." | "[" | ":" | "(" | "{") | Token::Literal(Value::String(_)) = self.token {
            self.push_one(operand)?;
            operand = match self.token {
                Token::Symbol(".") => self.field(),
                Token::Symbol("[") => self.enclosed("]").map(|()| Operand::Index),
                _ => self.call(),
            }?;
        }
        Ok(operand)
    }

    /// Skips an opening bracket, and pushes the expression up to the closing one.
    fn enclosed(&mut self, closing: &'static str) -> Result<(), Failure> {
        self.advance()?;
        self.expression()?;
        self.require(closing)
    }

    /// Skips a dot or a colon, and pushes the name behind it as a key.
    pub(super) fn field(&mut self) -> Result<Operand, Failure> {
        self.advance()?;
        let name = self.name()?;
        self.emit(Instruction::Constant(Value::String(name))).map(|()| Operand::Index)
    }

    fn call(&mut self) -> Result<Operand, Failure> {
        let start = if self.accept(":")? { Instruction::Method(self.name()?) } else { Instruction::Mark };
        self.emit(start)?;
        match self.token {
            Token::Symbol("(") => {
                self.advance()?;
                if self.token != Token::Symbol(")") {
                    self.expression_list()?;
                }
                self.require(")")
            }
            Token::Symbol("{") | Token::Literal(Value::String(_)) => self.simple_expression().map(drop),
            _ => Err(self.lexer.error("function arguments expected")),
        }?;
        self.emit(Instruction::Call(Results::One)).map(|()| Operand::Call)
    }

    fn constructor(&mut self) -> Result<(), Failure> {
        self.advance()?;
        self.emit(Instruction::NewTable)?;
        let mut has_more = self.token != Token::Symbol("}");
        while has_more {
            let item = if self.constructor_key()? {
                self.expression()?;
                self.emit(Instruction::SetField)?;
                Operand::Value
            } else {
                self.operand_above(0)?
            };
            has_more = (self.accept(",")? || self.accept(";")?) && self.token != Token::Symbol("}");
            if has_more { self.push_one(item) } else { self.push_all(item) }?;
        }
        self.require("}")?;
        self.emit(Instruction::SetList)
    }

    /// Pushes the key of `name =` or `[key] =`, if one of them comes next.
    fn constructor_key(&mut self) -> Result<bool, Failure> {
        match self.token {
            Token::Symbol("[") => self.enclosed("]")?,
            Token::Name(name) => {
                if self.lexer.clone().read(self.heap)? != Token::Symbol("=") {
                    return Ok(false);
                }
                self.advance()?;
                self.emit(Instruction::Constant(Value::String(name)))?;
            }
            _ => return Ok(false),
        }
        self.require("=").map(|()| true)
    }
}
