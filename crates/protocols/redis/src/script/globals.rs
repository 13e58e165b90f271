//! Globals that Redis adds to Lua: `KEYS`, `ARGV` and the table `redis`.

use bytes::Bytes;
use lua::{Error, Function, Heap, Refusal, Value};

use super::conversions::{from_reply, record, to_word};
use super::{Host, sha1_hex};

/// Libraries of Redis's Lua that no lock needs.
const UNSUPPORTED: [&str; 3] = ["bit", "cjson", "cmsgpack"];

/// Steps of a command, beside the rows that it counts itself.
const COMMAND_STEPS: usize = 32;

type Returned = Result<Option<Value>, Error>;

/// A function of the table `redis`, with its name.
type Entry = (&'static str, fn(&mut Globals<'_>, &mut Heap, &[Value]) -> Returned);

const FUNCTIONS: &[Entry] = &[
    ("call", call),
    ("pcall", pcall),
    ("error_reply", |_, heap, arguments| error_reply(heap, arguments)),
    ("status_reply", |_, heap, arguments| status_reply(heap, arguments)),
    ("sha1hex", |_, heap, arguments| sha1hex(heap, arguments)),
    ("setresp", |_, heap, arguments| setresp(heap, arguments)),
    // The leader may run a script more than once, and clients must not fill its log.
    ("log", |_, _, _| Ok(None)),
    // The log always carries the effects of a script.
    ("replicate_commands", |_, _, _| Ok(Some(Value::Boolean(true)))),
    ("set_repl", |_, heap, arguments| set_repl(heap, arguments)),
    ("acl_check_cmd", |_, _, _| Err(Refusal::Unsupported("redis.acl_check_cmd").into())),
];

const CONSTANTS: [(&str, usize); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    // One byte for each part of `resp::REDIS_VERSION`.
    ("REDIS_VERSION_NUM", 0x07_04_00),
];

pub(super) struct Globals<'a> {
    pub(super) keys: &'a [Bytes],
    pub(super) arguments: &'a [Bytes],
    pub(super) host: &'a mut dyn Host,
    /// The error with which the host has ended the script.
    pub(super) refusal: Option<resp::Value>,
}

impl lua::Host for Globals<'_> {
    fn global(&mut self, heap: &mut Heap, name: &[u8]) -> Returned {
        match name {
            b"KEYS" => strings(heap, self.keys),
            b"ARGV" => strings(heap, self.arguments),
            // The second name is Valkey's.
            b"redis" | b"server" => redis_table(heap),
            _ => match UNSUPPORTED.into_iter().find(|known| known.as_bytes() == name) {
                Some(name) => Err(Refusal::Unsupported(name).into()),
                None => Ok(None),
            },
        }
    }

    fn call(&mut self, heap: &mut Heap, function: u8, arguments: &[Value]) -> Returned {
        FUNCTIONS[usize::from(function)].1(self, heap, arguments)
    }

    /// Redis raises `{err = text}`, and its `pcall` returns the text alone.
    fn caught(&self, heap: &Heap, error: Value) -> Value {
        error_text(heap, error).unwrap_or(error)
    }
}

fn strings(heap: &mut Heap, words: &[Bytes]) -> Returned {
    let strings = words.iter().map(|word| heap.string(word)).collect::<Result<Vec<_>, _>>()?;
    Ok(Some(Value::Table(heap.new_table(&strings)?)))
}

fn redis_table(heap: &mut Heap) -> Returned {
    let functions = (0..).zip(FUNCTIONS).map(|(number, (name, _))| (*name, Value::Function(Function::of_host(number))));
    let constants = CONSTANTS.map(|(name, number)| (name, Value::count(number)));
    let version = ("REDIS_VERSION", heap.string(resp::REDIS_VERSION.as_bytes())?);
    let table = heap.new_record(&functions.chain(constants).chain([version]).collect::<Vec<_>>())?;
    heap.freeze(table);
    Ok(Some(Value::Table(table)))
}

/// The text of an error reply.
fn error_text(heap: &Heap, value: Value) -> Option<Value> {
    let Value::Table(table) = value else { return None };
    Some(heap.field(table, "err")).filter(|text| matches!(text, Value::String(_)))
}

fn error(heap: &mut Heap, message: &str) -> Result<Value, Error> {
    record(heap, "err", format!("ERR {message}").as_bytes())
}

fn call(globals: &mut Globals<'_>, heap: &mut Heap, arguments: &[Value]) -> Returned {
    match pcall(globals, heap, arguments)? {
        Some(reply) if error_text(heap, reply).is_some() => Err(Error::Raised(reply)),
        reply => Ok(reply),
    }
}

fn pcall(globals: &mut Globals<'_>, heap: &mut Heap, arguments: &[Value]) -> Returned {
    heap.charge_steps(COMMAND_STEPS)?;
    if arguments.is_empty() {
        return error(heap, "Please specify at least one argument for this redis lib call").map(Some);
    }
    let mut words = Vec::new();
    for argument in arguments {
        match to_word(heap, *argument)? {
            Some(word) => words.push(word),
            None => return error(heap, "Lua redis lib command arguments must be strings or integers").map(Some),
        }
    }
    let reply = globals.host.call(&words).map_err(|error| {
        let text = error.as_error().unwrap_or_default().to_owned();
        globals.refusal = Some(error);
        Refusal::Host(text)
    })?;
    from_reply(heap, &reply).map(Some)
}

fn error_reply(heap: &mut Heap, arguments: &[Value]) -> Returned {
    let [Value::String(text)] = *arguments else { return error(heap, "wrong number or type of arguments").map(Some) };
    let text = heap.bytes(text);
    heap.charge_steps(text.len() / 8)?;
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    // The first of several words is the error's code.
    let code: &[u8] = if text.contains(&b' ') { b"" } else { b"ERR " };
    record(heap, "err", &[code, text].concat()).map(Some)
}

fn status_reply(heap: &mut Heap, arguments: &[Value]) -> Returned {
    let [text @ Value::String(_)] = *arguments else {
        return error(heap, "wrong number or type of arguments").map(Some);
    };
    Ok(Some(Value::Table(heap.new_record(&[("ok", text)])?)))
}

fn sha1hex(heap: &mut Heap, arguments: &[Value]) -> Returned {
    let [value] = *arguments else { return Err(Error::Raised(error(heap, "wrong number of arguments")?)) };
    let text = heap.text(value)?;
    let text = text.as_deref().unwrap_or_default();
    heap.charge_steps(COMMAND_STEPS + text.len() / 4)?;
    Ok(Some(heap.string(sha1_hex(text).as_bytes())?))
}

/// Checks the flags. All writes reach all members, whatever they say.
fn set_repl(heap: &mut Heap, arguments: &[Value]) -> Returned {
    let message = match *arguments {
        [flags] if (0..=3).contains(&heap.number(flags)?.map_or(0, lua::truncate)) => return Ok(None),
        [_] => "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        _ => "redis.set_repl() requires one argument.",
    };
    Err(Error::Raised(error(heap, message)?))
}

fn setresp(heap: &mut Heap, arguments: &[Value]) -> Returned {
    let [version] = *arguments else {
        return Err(Error::Raised(error(heap, "redis.setresp() requires one argument.")?));
    };
    match heap.number(version)?.map(lua::truncate) {
        Some(2) => Ok(None),
        Some(3) => Err(Refusal::Unsupported("redis.setresp(3)").into()),
        _ => Err(Error::Raised(error(heap, "RESP version must be 2 or 3.")?)),
    }
}
