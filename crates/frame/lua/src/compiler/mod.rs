//! The compiler: one pass from tokens to instructions, without a syntax tree. This file has tokens, scopes and functions.

mod expressions;
mod statements;

use crate::code::{Condition, Instruction, Prototype, Variable};
use crate::lexer::{Lexer, Token};
use crate::{Failure, Heap, Refusal, StringId};

/// Levels of blocks and expressions. The parser recurses, so this bounds its use of the thread's stack.
const DEPTH_MAX: usize = 100;
/// Locals of one function that are in scope together, as in Lua.
const LOCALS_MAX: usize = 200;
/// Variables that are compared with a name in one step.
const VARIABLES_PER_STEP: usize = 8;

/// Compiles a script. Its main function is the last one.
pub(crate) fn compile(source: &[u8], heap: &mut Heap) -> Result<Vec<Prototype>, Failure> {
    let lexer = Lexer::new(source, heap)?;
    let mut compiler =
        Compiler { heap, lexer, token: Token::End, line: 1, depth: 0, open: Vec::new(), finished: Vec::new() };
    compiler.advance()?;
    compiler.open_function()?;
    compiler.function().prototype.has_varargs = true;
    compiler.statements()?;
    if compiler.token != Token::End {
        return Err(compiler.lexer.error("'<eof>' expected"));
    }
    compiler.close_function()?;
    Ok(compiler.finished)
}

struct Compiler<'a> {
    heap: &'a mut Heap,
    lexer: Lexer<'a>,
    /// The next token.
    token: Token,
    /// The line of the token before it.
    line: usize,
    depth: usize,
    /// The function that is being compiled, behind those that enclose it.
    open: Vec<OpenFunction>,
    finished: Vec<Prototype>,
}

#[derive(Default)]
struct OpenFunction {
    prototype: Prototype,
    /// The locals in scope, by slot. The state of a `for` has no name.
    locals: Vec<Option<StringId>>,
    /// For each open loop, the jumps to its end.
    loops: Vec<Vec<usize>>,
}

impl Compiler<'_> {
    fn advance(&mut self) -> Result<(), Failure> {
        self.line = self.lexer.line;
        self.token = self.lexer.read(self.heap)?;
        Ok(())
    }

    fn accept(&mut self, symbol: &'static str) -> Result<bool, Failure> {
        let is_next = self.token == Token::Symbol(symbol);
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    fn require(&mut self, symbol: &'static str) -> Result<(), Failure> {
        if self.accept(symbol)? { Ok(()) } else { Err(self.lexer.error(&format!("'{symbol}' expected"))) }
    }

    fn name(&mut self) -> Result<StringId, Failure> {
        let Token::Name(name) = self.token else { return Err(self.lexer.error("'<name>' expected")) };
        self.advance()?;
        Ok(name)
    }

    /// Enters a level of the grammar. Each cycle of the parser's calls passes here.
    fn descend(&mut self) -> Result<(), Refusal> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(Refusal::Depth { of: "blocks and expressions", limit: DEPTH_MAX });
        }
        Ok(())
    }

    fn function(&mut self) -> &mut OpenFunction {
        self.open.last_mut().expect("the main function is open until the end")
    }

    /// The index of the next instruction.
    fn here(&mut self) -> usize {
        self.function().prototype.code.len()
    }

    fn emit(&mut self, instruction: Instruction) -> Result<(), Failure> {
        let entry = (instruction, self.line);
        self.heap.charge_memory(2 * size_of_val(&entry))?;
        self.function().prototype.code.push(entry);
        Ok(())
    }

    /// Emits a jump whose target [`Compiler::patch`] sets.
    fn jump(&mut self, condition: Condition) -> Result<usize, Failure> {
        self.emit(Instruction::Jump(condition, 0))?;
        Ok(self.here() - 1)
    }

    /// Lets a jump go to the next instruction.
    fn patch(&mut self, jump: usize) {
        let here = self.here();
        if let (Instruction::Jump(_, target), _) = &mut self.function().prototype.code[jump] {
            *target = here;
        }
    }

    /// The number of locals in scope, which is the next free slot.
    fn slots(&mut self) -> usize {
        self.function().locals.len()
    }

    fn declare(&mut self, name: Option<StringId>) -> Result<(), Failure> {
        if self.slots() == LOCALS_MAX {
            return Err(self.lexer.error(&format!("function has more than {LOCALS_MAX} local variables")));
        }
        self.function().locals.push(name);
        Ok(())
    }

    /// Ends the scope of all locals but the first `slots`.
    fn leave_scope(&mut self, slots: usize) -> Result<(), Failure> {
        if self.slots() > slots {
            self.function().locals.truncate(slots);
            self.emit(Instruction::Truncate(slots))?;
        }
        Ok(())
    }

    /// The variable of a name, or `None` for a global. Each function between its owner and this one gets it as an upvalue.
    fn resolve(&mut self, name: StringId) -> Result<Option<Variable>, Refusal> {
        for owner in (0..self.open.len()).rev() {
            let locals = &self.open[owner].locals;
            self.heap.charge_steps(1 + locals.len() / VARIABLES_PER_STEP)?;
            let Some(slot) = locals.iter().rposition(|local| *local == Some(name)) else { continue };
            let mut variable = Variable::Local(slot);
            for function in &mut self.open[owner + 1..] {
                let upvalues = &mut function.prototype.upvalues;
                self.heap.charge_steps(upvalues.len() / VARIABLES_PER_STEP)?;
                let index = upvalues.iter().position(|known| *known == variable).unwrap_or(upvalues.len());
                if index == upvalues.len() {
                    self.heap.charge_memory(2 * size_of::<Variable>())?;
                    upvalues.push(variable);
                }
                variable = Variable::Upvalue(index);
            }
            return Ok(Some(variable));
        }
        Ok(None)
    }

    fn open_function(&mut self) -> Result<(), Refusal> {
        self.heap.charge_memory(2 * size_of::<OpenFunction>())?;
        self.open.push(OpenFunction::default());
        Ok(())
    }

    fn close_function(&mut self) -> Result<(), Failure> {
        self.emit(Instruction::Mark)?;
        self.emit(Instruction::Return)?;
        self.finished.extend(self.open.pop().map(|function| function.prototype));
        Ok(())
    }

    /// Compiles parameters and a body, and pushes the closure. A method has the first parameter `self`.
    fn function_body(&mut self, is_method: bool) -> Result<(), Failure> {
        self.open_function()?;
        if is_method {
            let name = self.heap.intern(b"self")?;
            self.declare(Some(name))?;
        }
        self.parameters()?;
        self.statements()?;
        self.require("end")?;
        self.close_function()?;
        self.emit(Instruction::Closure(self.finished.len() - 1))
    }

    fn parameters(&mut self) -> Result<(), Failure> {
        self.require("(")?;
        let mut has_more = self.token != Token::Symbol(")");
        while has_more {
            if self.accept("...")? {
                self.function().prototype.has_varargs = true;
                break;
            }
            let name = self.name()?;
            self.declare(Some(name))?;
            has_more = self.accept(",")?;
        }
        let parameters = self.slots();
        self.function().prototype.parameters = parameters;
        self.require(")")
    }
}
