//! Scripts against the recorded replies of a real Redis, and the refusals that Redis does not have.

use bytes::Bytes;
use resp::Value;
use state::{OverBudget, Work};

use super::{Host, Limits, check, run};

/// Commands that need no data, with the replies of an empty Redis. Two more end the script.
#[derive(Default)]
struct Commands {
    seen: Vec<Vec<Bytes>>,
}

impl Host for Commands {
    fn call(&mut self, arguments: &[Bytes]) -> Result<Value, Value> {
        self.seen.push(arguments.to_vec());
        Ok(match &arguments[0].to_ascii_lowercase()[..] {
            b"ping" => Value::simple("PONG"),
            b"echo" => Value::Bulk(arguments[1].clone()),
            b"get" => Value::Null,
            b"pttl" => Value::Integer(-2),
            b"mget" => Value::Array(vec![Value::Null; arguments.len() - 1]),
            b"select" => Value::error("ERR DB index is out of range"),
            b"resp3" => Value::Array(vec![Value::fields([("a", "b")]), Value::Double(1.5), Value::NullArray]),
            b"unwind" => std::panic::resume_unwind(Box::new(OverBudget)),
            _ => return Err(Value::error("ERR over the quota")),
        })
    }
}

fn run_on(commands: &mut Commands, source: &str) -> Result<Value, String> {
    let keys = ["k1", "k2"].map(Bytes::from);
    let arguments = ["30000", "owner", "ECHO"].map(Bytes::from);
    run(source.as_bytes(), &keys, &arguments, Limits { steps: 200_000, ..Limits::DEFAULT }, commands)
        .map_err(|error| error.as_error().unwrap().to_owned())
}

fn reply(source: &str) -> String {
    show(&run_on(&mut Commands::default(), source).unwrap_or_else(|refusal| panic!("{source}: {refusal}")))
}

fn refusal(source: &str) -> String {
    run_on(&mut Commands::default(), source).unwrap_err()
}

/// A reply as `replies.txt` writes it.
fn show(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Integer(integer) => integer.to_string(),
        Value::Simple(status) => format!("+{status}"),
        Value::Error(error) => format!("-{error}"),
        Value::OverLimit(refusal) => format!("-{}", refusal.error),
        Value::Bulk(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Value::Array(items) => format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(", ")),
        other => panic!("{other:?} is no reply of a script"),
    }
}

#[test]
fn scripts_give_the_replies_of_a_real_redis() {
    let cases: Vec<_> = include_str!("replies.txt").split("\n\n").filter(|case| !case.starts_with('#')).collect();
    assert!(cases.len() > 100);
    let mut differences = Vec::new();
    for case in cases {
        let (source, expected) = case.trim_end().split_once("\n=> ").unwrap();
        let found = reply(source);
        if found != expected {
            differences.push(format!("{case}\nbut {found}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn a_script_sees_the_version_that_the_port_reports() {
    let source = "local a, b, c = redis.REDIS_VERSION:match('(%d+).(%d+).(%d+)') return {redis.REDIS_VERSION, \
                  redis.REDIS_VERSION_NUM == a * 65536 + b * 256 + c}";
    assert_eq!(reply(source), format!("[\"{}\", 1]", resp::REDIS_VERSION));
}

#[test]
fn a_script_sees_replies_as_resp2_has_them() {
    assert_eq!(reply("return redis.call('resp3')"), r#"[["a", "b"], "1.5", nil]"#);
}

#[test]
fn an_error_keeps_the_commands_before_it_and_runs_none_behind_it() {
    let mut commands = Commands::default();
    let source = "redis.call('echo', 6/2) redis.call('select', 99) redis.call('ping')";
    assert!(run_on(&mut commands, source).unwrap().is_error());
    assert_eq!(commands.seen, [["echo", "3"].map(Bytes::from), ["select", "99"].map(Bytes::from)]);
}

#[test]
fn a_refusal_names_its_limit_or_the_unsupported_part() {
    for (source, expected) in [
        ("while true do end", "the limit is redis.max_script_steps = 200000."),
        ("while true do redis.pcall('ping') end", "redis.max_script_steps"),
        ("return string.rep('x', 1e9)", "the limit is redis.max_script_memory_bytes = 8388608."),
        ("local t = {} t[1] = t return t", "nests tables in its reply too deeply: the limit is 32 levels."),
        ("local t = {} for i = 1, 30 do t = {t, t} end return t", "redis.max_script_steps"),
        ("local s, t = ('x'):rep(1e5), {} for i = 1, 100 do t[i] = s end return t", "redis.max_script_memory_bytes"),
        ("return pcall(function() return cjson.encode({}) end)", "uses cjson, which Conclave does not support."),
        ("redis.setresp(3)", "uses redis.setresp(3),"),
        ("return {map = {}}", "uses a reply with the field map,"),
        ("#!lua flags=no-writes\nreturn 1", "uses a shebang line,"),
    ] {
        let found = refusal(source);
        assert!(found.starts_with("ERR the script ") && found.contains(expected), "{source}: {found}");
    }
}

#[test]
fn no_pcall_catches_a_refusal_or_an_interruption_of_the_host() {
    assert_eq!(refusal("pcall(redis.pcall, 'set') return 1"), "ERR over the quota");
    let payload = std::panic::catch_unwind(|| reply("pcall(redis.pcall, 'unwind') return 1")).unwrap_err();
    assert!(payload.is::<OverBudget>());
}

#[test]
fn steps_count_as_work() {
    let cost = |source: &str| Work::of(|| run_on(&mut Commands::default(), source).is_ok()).1.cost();
    assert!(cost("return redis.call('get', KEYS[1]) == ARGV[1]") < 32);
    assert_eq!(cost("while true do end"), 6250);
}

#[test]
fn the_leader_can_interrupt_a_script_that_calls_no_command() {
    let endless = || Work::limited(1000, || refusal("while true do end"));
    let (outcome, work) = Work::of(|| std::panic::catch_unwind(endless));
    assert!(outcome.unwrap_err().is::<OverBudget>() && work.cost() < 1200, "{work:?}");
}

#[test]
fn a_check_compiles_and_runs_nothing() {
    assert_eq!(check(b"while true do end", Limits::DEFAULT), Ok(()));
    let expected = "ERR Error compiling script (new function): user_script:2: unfinished long string near '[[a b'";
    assert_eq!(check(b"return [[a\nb", Limits::DEFAULT).unwrap_err().as_error(), Some(expected));
}
