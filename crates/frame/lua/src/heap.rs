//! The heap of one run: its strings and tables, and the budget that all its work is charged to.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::table::{Key, Table};
use crate::{Error, Refusal, StringId, TableId, Value, number};

/// Bytes that are copied or compared in the time of one instruction.
const BYTES_PER_STEP: usize = 64;
/// Steps of a search in a map, or of an allocation.
const LOOKUP_STEPS: usize = 4;
/// Steps of writing a number as text.
const NUMBER_STEPS: usize = 16;
/// Bytes beside a string's own: its counters, and its places in the list and the map.
const STRING_BYTES: usize = 96;
/// Steps are reported in multiples of this number.
const REPORTED_STEPS: u64 = 4096;

/// The budget of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// A step is one instruction, or 64 bytes that are copied or compared. Compiling takes steps too.
    pub steps: u64,
    /// The sum of all allocations, because a run frees nothing.
    pub memory_bytes: u64,
}

/// The strings and tables of one run.
pub struct Heap {
    limits: Limits,
    steps: u64,
    reported_steps: u64,
    /// Beyond these steps, a report is due or the limit is passed.
    unchecked_steps: u64,
    report: fn(u64),
    memory_bytes: u64,
    strings: Vec<Rc<[u8]>>,
    string_ids: BTreeMap<Rc<[u8]>, StringId>,
    tables: Vec<Table>,
}

impl Heap {
    /// An empty heap.
    pub fn new(limits: Limits) -> Heap {
        Heap {
            limits,
            steps: 0,
            reported_steps: 0,
            unchecked_steps: 0,
            report: |_| {},
            memory_bytes: 0,
            strings: Vec::new(),
            string_ids: BTreeMap::new(),
            tables: Vec::new(),
        }
    }

    /// The steps so far, at most the limit.
    pub fn steps(&self) -> u64 {
        self.steps.min(self.limits.steps)
    }

    /// Calls `report` every few thousand steps, with their number. It may unwind, and so interrupt the run.
    pub fn report_steps(&mut self, report: fn(u64)) {
        self.report = report;
    }

    /// The part of [`Heap::steps`] that no report has named.
    pub fn unreported_steps(&self) -> u64 {
        self.steps() - self.reported_steps
    }

    /// Charges steps, before the work.
    #[inline]
    pub fn charge_steps(&mut self, steps: usize) -> Result<(), Refusal> {
        self.steps = self.steps.saturating_add(steps as u64);
        if self.steps > self.unchecked_steps { self.check_steps() } else { Ok(()) }
    }

    #[cold]
    fn check_steps(&mut self) -> Result<(), Refusal> {
        let due = self.unreported_steps() / REPORTED_STEPS * REPORTED_STEPS;
        self.reported_steps += due;
        self.unchecked_steps = self.reported_steps.saturating_add(REPORTED_STEPS).min(self.limits.steps);
        (self.report)(due);
        if self.steps > self.limits.steps { Err(Refusal::Steps) } else { Ok(()) }
    }

    /// Charges an allocation, and the steps of filling it.
    pub fn charge_memory(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.memory_bytes = self.memory_bytes.saturating_add(bytes as u64);
        if self.memory_bytes > self.limits.memory_bytes {
            return Err(Refusal::Memory);
        }
        self.charge_bytes(bytes)
    }

    /// Charges the steps of copying or comparing bytes.
    pub(crate) fn charge_bytes(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.charge_steps(bytes / BYTES_PER_STEP)
    }

    /// Extends a string under construction.
    pub(crate) fn append(&mut self, buffer: &mut Vec<u8>, bytes: &[u8]) -> Result<(), Refusal> {
        self.charge_steps(1)?;
        self.charge_memory(bytes.len())?;
        buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// The string with these bytes.
    pub fn string(&mut self, bytes: &[u8]) -> Result<Value, Refusal> {
        self.intern(bytes).map(Value::String)
    }

    pub(crate) fn intern(&mut self, bytes: &[u8]) -> Result<StringId, Refusal> {
        self.charge_steps(LOOKUP_STEPS)?;
        self.charge_bytes(bytes.len())?;
        if let Some(id) = self.string_ids.get(bytes) {
            return Ok(*id);
        }
        self.charge_steps(LOOKUP_STEPS)?;
        self.charge_memory(bytes.len() + STRING_BYTES)?;
        let id = StringId(self.strings.len());
        let bytes = Rc::<[u8]>::from(bytes);
        self.strings.push(Rc::clone(&bytes));
        self.string_ids.insert(bytes, id);
        Ok(id)
    }

    /// The bytes of a string, without a copy.
    pub fn bytes(&self, string: StringId) -> Rc<[u8]> {
        Rc::clone(&self.strings[string.0])
    }

    /// A string, or a number as a string.
    pub fn text(&mut self, value: Value) -> Result<Option<Rc<[u8]>>, Refusal> {
        Ok(match value {
            Value::String(string) => Some(self.bytes(string)),
            Value::Number(number) => {
                self.charge_steps(NUMBER_STEPS)?;
                Some(Rc::from(number::to_text(number).as_bytes()))
            }
            _ => None,
        })
    }

    /// A number, or a string as a number.
    pub fn number(&mut self, value: Value) -> Result<Option<f64>, Refusal> {
        Ok(match value {
            Value::Number(number) => Some(number),
            Value::String(string) => {
                let text = self.bytes(string);
                self.charge_steps(LOOKUP_STEPS + number::parse_steps(&text))?;
                number::parse(&text)
            }
            _ => None,
        })
    }

    /// A new table with `items` under the keys from 1.
    pub fn new_table(&mut self, items: &[Value]) -> Result<TableId, Refusal> {
        self.charge_memory(2 * size_of::<Table>())?;
        self.tables.push(Table::default());
        let table = TableId(self.tables.len() - 1);
        self.append_items(table, items)?;
        Ok(table)
    }

    /// A new table with named fields.
    pub fn new_record(&mut self, fields: &[(&str, Value)]) -> Result<TableId, Error> {
        let table = self.new_table(&[])?;
        for (name, value) in fields {
            let key = self.string(name.as_bytes())?;
            self.set(table, key, *value)?;
        }
        Ok(table)
    }

    pub(crate) fn append_items(&mut self, table: TableId, items: &[Value]) -> Result<(), Refusal> {
        self.charge_steps(items.len())?;
        self.charge_memory(2 * size_of_val(items))?;
        self.tables[table.0].append(items);
        Ok(())
    }

    /// Makes each later write to the table an error.
    pub fn freeze(&mut self, table: TableId) {
        self.tables[table.0].is_read_only = true;
    }

    /// The length of a table, as `#` gives it.
    pub(crate) fn length(&self, table: TableId) -> usize {
        self.tables[table.0].list().len()
    }

    /// The value of a key, or `nil`.
    pub fn get(&self, table: TableId, key: Value) -> Value {
        Key::of(key).map_or(Value::Nil, |key| self.tables[table.0].get(key))
    }

    /// The value of a named field, or `nil`.
    pub fn field(&self, table: TableId, name: &str) -> Value {
        self.string_ids.get(name.as_bytes()).map_or(Value::Nil, |name| self.get(table, Value::String(*name)))
    }

    pub(crate) fn set(&mut self, table: TableId, key_value: Value, value: Value) -> Result<(), Error> {
        let table = &mut self.tables[table.0];
        if table.is_read_only {
            return Err(read_only());
        }
        let Some(key) = Key::of(key_value) else {
            let name = if key_value == Value::Nil { "nil" } else { "NaN" };
            return Err(Error::Message(format!("table index is {name}")));
        };
        let grown_bytes = table.set(key, key_value, value);
        self.charge_steps(1)?;
        Ok(self.charge_memory(grown_bytes)?)
    }

    /// The entry behind `key`, or the first one behind `nil`.
    pub(crate) fn entry_after(&mut self, table: TableId, key: Value) -> Result<Option<(Value, Value)>, Error> {
        let start = match key {
            Value::Nil => Some(0),
            _ => Key::of(key).and_then(|key| self.tables[table.0].position_after(key)),
        };
        let mut position = start.ok_or_else(|| Error::message("invalid key to 'next'"))?;
        loop {
            self.charge_steps(1)?;
            match self.tables[table.0].at(position) {
                Some((_, Value::Nil)) => position += 1,
                entry => return Ok(entry),
            }
        }
    }
}

/// The error of a write to a global or to a library.
pub(crate) fn read_only() -> Error {
    Error::message("Attempt to modify a readonly table")
}
