//! Limits of steps, memory and depth, and scripts that are no Lua at all.
//!
//! The tests of the Redis protocol compare the language and its library with a real server.

use conclave_lua::{Error, Failure, Heap, Host, Limits, Refusal, Value};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const LIMITS: Limits = Limits { steps: 200_000, memory_bytes: 8 << 20 };

/// Half of the stack that Rust gives a thread.
const STACK_BYTES: usize = 1 << 20;

struct NoGlobals;

impl Host for NoGlobals {
    fn global(&mut self, _: &mut Heap, _: &[u8]) -> Result<Option<Value>, Error> {
        Ok(None)
    }

    fn call(&mut self, _: &mut Heap, _: u8, _: &[Value]) -> Result<Option<Value>, Error> {
        unreachable!("this host has no function")
    }
}

fn run_with(limits: Limits, source: &str) -> Result<Value, Failure> {
    conclave_lua::run(source.as_bytes(), "test", &mut Heap::new(limits), &mut NoGlobals)
}

fn run(source: &str) -> Result<Value, Failure> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let thread = thread.spawn_scoped(scope, || run_with(LIMITS, source)).expect("a thread starts");
        thread.join().expect("no script panics")
    })
}

fn assert_refused(source: &str, refusal: &Refusal) {
    for source in [source.to_owned(), format!("pcall(function() {source} end) return 1")] {
        assert_eq!(run(&source), Err(Failure::Refused(refusal.clone())), "{source:.200}");
    }
}

#[test]
fn loops_end_at_the_limit_of_steps_and_pcall_does_not_catch_it() {
    for source in [
        "while true do end",
        "repeat until false",
        "for i = 1, 1, 0 do end",
        "for i in math.abs, 1 do end",
        "while true do pcall(function() while true do end end) end",
        "xpcall(error, function() while true do end end)",
        "local function f() return f() end f()",
        "table.sort({2, 1}, function() while true do end end)",
    ] {
        assert_refused(source, &Refusal::Steps);
    }
}

#[test]
fn one_call_of_the_library_ends_at_the_limit_of_steps() {
    for source in [
        "string.find(('a'):rep(3000), '.-.-.-.-b')",
        "string.find(('a'):rep(2e5), ('a'):rep(1e4) .. 'b', 1, true)",
        "string.find(('('):rep(1e4), '%b()')",
        "string.find(('a'):rep(1e3), '[' .. ('b'):rep(1e4) .. ']')",
        "string.gsub(('a'):rep(1e3), '', ('%0'):rep(1e3))",
        "table.insert({}, -2^31, 1)",
        "struct.size((' '):rep(1e6))",
        "local s = ('a'):rep(1e6) for i = 1, 100 do pcall(struct.unpack, 's', s) end",
        "tonumber(('1'):rep(1e6))",
        "for i = 1, 1000 do tonumber('2.4703282292062327208e-324') end",
        "local s = ('a'):rep(1e6) local t = s .. 'b' for i = 1, 100 do local less = s < t end",
        "local t = {} for i = 1, 2000 do t[-i] = 1 end for k in pairs(t) do t[k] = nil end for i = 1, 200 do next(t) end",
    ] {
        assert_refused(source, &Refusal::Steps);
    }
}

#[test]
fn large_results_are_refused_before_they_are_allocated() {
    for source in ["unpack({}, -2^31, 2^31 - 1)", "unpack({}, -1/0, 1/0)", "string.rep('ab', 2^62)"] {
        assert_refused(source, &Refusal::Memory);
    }
    assert_eq!(run("return #string.rep('', 2^53)"), Ok(Value::Number(0.0)));
}

#[test]
fn a_script_holds_at_most_twice_its_limit_of_memory_and_frees_all_of_it() {
    let limits = Limits { steps: u64::MAX, memory_bytes: 256 << 10 };
    for source in [
        "local s = 'x' while true do s = s .. s end",
        "for i = 1, 1/0 do tostring(i) end",
        "local t = {} while true do t[#t + 1] = 1 end",
        "local t = {} for i = 1, 1/0 do t[-i] = t end",
        "local t while true do t = {t} end",
        "while true do local t = {} t.self = t end",
        "local f while true do local g = f f = function() return g end end",
        "local function f(...) return f(1, 2, 3, 4, 5, 6, 7, 8, ...) end f()",
        "while true do string.gmatch(1, 2) end",
        "local s = ('x'):rep(5e4) struct.pack('ssssssss', s, s, s, s, s, s, s, s)",
        "struct.unpack(('b'):rep(4e4), ('x'):rep(4e4))",
        "local s = ('x'):rep(1e4) s:gsub('.', function() return s end)",
    ] {
        let counts = allocation_counter::measure(|| {
            assert_eq!(run_with(limits, source), Err(Failure::Refused(Refusal::Memory)), "{source}");
        });
        assert!(counts.bytes_max <= 2 * limits.memory_bytes, "{source} held {} bytes", counts.bytes_max);
        assert_eq!(counts.bytes_current, 0, "{source}");
    }
}

#[test]
fn deep_nesting_is_refused_on_a_small_stack() {
    let in_parser = Refusal::Depth { of: "blocks and expressions", limit: 100 };
    for opening in ["(", "{", "{a=", "{[", "- ", "not ", "2^", "f(", "f{", "t[", "function() return "] {
        assert_refused(&format!("return {}", opening.repeat(5000)), &in_parser);
    }
    for opening in ["do ", "if x then ", "while x do ", "repeat ", "for k in x do function f() ", "local function f() "]
    {
        assert_refused(&opening.repeat(5000), &in_parser);
    }
    assert_refused("local function f() return 1 + f() end f()", &Refusal::Depth { of: "calls", limit: 1000 });
    let in_library = Refusal::Depth { of: "calls from pcall, sort and gsub", limit: 32 };
    for call in
        ["pcall(f)", "xpcall(error, f)", "table.sort({1, 2}, f)", "string.gsub('a', 'a', f)", "table.foreach({1}, f)"]
    {
        assert_refused(&format!("local function f() {call} end f()"), &in_library);
    }
    let in_pattern = Refusal::Depth { of: "repetitions and captures in a pattern", limit: 100 };
    let source = "local function f(n)
        if n == 0 then return string.find(('a'):rep(3e4), ('a?'):rep(3e4)) end
        string.gsub('a', 'a', function() f(n - 1) end)
    end f(30)";
    assert_refused(source, &in_pattern);
}

#[test]
fn long_chains_need_no_stack() {
    let number = |number: u32| Ok(Value::Number(f64::from(number)));
    assert_eq!(run(&format!("return 0{}", "+1".repeat(10_000))), number(10_000));
    assert_eq!(run(&format!("return #(''{})", "..'a'".repeat(5000))), number(5000));
    assert_eq!(run(&format!("local t = {{7}} t.t = t return t{}[1]", ".t".repeat(5000))), number(7));
    assert_eq!(run(&format!("if nil then {} else return 1 end", "elseif nil then ".repeat(5000))), number(1));
    assert_eq!(run("local function f(n) if n == 3000 then return n end return f(n + 1) end return f(0)"), number(3000));
    assert_eq!(run("local t for i = 1, 8000 do t = {t} end return 1"), number(1));
}

#[test]
fn compiling_is_charged() {
    for source in ["local a = 0 ".to_owned() + &"a = a + 1 ".repeat(100_000), "--".repeat(1_000_000)] {
        assert_eq!(
            conclave_lua::check(source.as_bytes(), &mut Heap::new(LIMITS)),
            Err(Failure::Refused(Refusal::Steps))
        );
    }
}

#[test]
fn parts_outside_the_subset_are_refused_by_name() {
    assert_refused("setmetatable({}, {})", &Refusal::Unsupported("setmetatable"));
    assert_refused("coroutine.wrap(next)", &Refusal::Unsupported("coroutine"));
    assert_refused("loadstring('return 1')", &Refusal::Unsupported("loadstring"));
    assert_refused("math.random(6)", &Refusal::Unsupported("math.random"));
    assert_eq!(run("if false then math.random(6) end return true"), Ok(Value::Boolean(true)));
}

const STATEMENTS: &str = "local a , b = { 1 , 2 , x = 3 } , 'text' local function f ( n , ... ) if n > 0 then \
    return f ( n - 1 , n , ... ) elseif b then return ... end end for i = 1 , 3 do local c = i a [ i ] , b = \
    function ( ) c = c + 1 return c end , b .. i end for k , v in pairs ( a ) do if k == 'x' then break end \
    pcall ( v ) end repeat local d = # b until d or a while not a do end return b : rep ( 2 ) , { f ( 3 ) }";

const FUNCTIONS: &str = "assert error ipairs next pairs pcall rawget rawset select tonumber tostring unpack xpcall \
    string.byte string.char string.find string.format string.gmatch string.gsub string.match string.rep string.sub \
    table.concat table.insert table.maxn table.remove table.sort math.fmod math.max math.modf \
    table.foreach table.foreachi math.frexp math.ldexp struct.pack struct.size struct.unpack";

const ARGUMENTS: &str = "nil true 0 1 -1 3 0.5 2^31 -2^63 1e308 1/0 0/0 '' 'a(b)c' '#' {} {1,nil,'a'} {3,1,2} next";

fn word(words: &'static str) -> impl Strategy<Value = &'static str> {
    prop::sample::select(words.split(' ').collect::<Vec<_>>())
}

fn assert_compiles_and_ends(source: &str) {
    let result = run_with(Limits { steps: 5000, ..LIMITS }, source);
    assert!(!matches!(result, Err(Failure::Syntax { .. })), "{source}: {result:?}");
}

#[test]
fn the_script_that_is_damaged_below_runs() {
    assert!(matches!(run(STATEMENTS), Ok(Value::String(_))));
}

/// The same cases in each run, unless `PROPTEST_RNG_SEED` names others. A failure prints its script.
fn config() -> ProptestConfig {
    let default = ProptestConfig::default();
    let rng_seed = if let RngSeed::Random = default.rng_seed { RngSeed::Fixed(1) } else { default.rng_seed };
    ProptestConfig { cases: default.cases.max(2000), failure_persistence: None, rng_seed, ..default }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_damaged_script_never_panics(edits in prop::collection::vec((any::<prop::sample::Index>(), word(STATEMENTS)), 1..3)) {
        let mut tokens: Vec<&str> = STATEMENTS.split(' ').collect();
        for (place, token) in edits {
            *place.get_mut(&mut tokens) = token;
        }
        let source = tokens.join(" ");
        let limits = Limits { steps: 5000, ..LIMITS };
        let compiles = conclave_lua::check(source.as_bytes(), &mut Heap::new(limits)).is_ok();
        prop_assert_eq!(compiles, !matches!(run_with(limits, &source), Err(Failure::Syntax { .. })));
    }

    #[test]
    fn any_text_is_compiled_or_has_a_syntax_error(source in r#"[-\[\]='"\\\n\r.0-9ex é]{0,20}"#) {
        let result = conclave_lua::check(format!("return {source}").as_bytes(), &mut Heap::new(LIMITS));
        let is_judged = matches!(result, Ok(()) | Err(Failure::Syntax { .. }));
        prop_assert!(is_judged);
    }

    #[test]
    fn no_arguments_make_the_library_panic(function in word(FUNCTIONS), arguments in prop::collection::vec(word(ARGUMENTS), 0..5)) {
        assert_compiles_and_ends(&format!("return {function}({})", arguments.join(", ")));
    }

    #[test]
    fn no_format_of_a_record_makes_the_library_panic(format in "[bBhlTiIfdxcs<>! 0123]{0,8}", value in word(ARGUMENTS)) {
        for call in ["struct.pack(f, v, v, v, v)", "struct.size(f)", "struct.unpack(f, s)", "struct.unpack(f, s, v)"] {
            assert_compiles_and_ends(&format!(r"local f, s, v = '{format}', ('\2\255\0'):rep(20), {value} {call}"));
        }
    }

    #[test]
    fn no_pattern_or_format_makes_the_library_panic(pattern in r"[-%\[\]()^$*+?.abfgsd019]{0,8}") {
        for call in ["s:find(p)", "s:gsub(p, p)", "for m in s:gmatch(p) do end", "p:format(-1.5, s)"] {
            assert_compiles_and_ends(&format!("local s, p = 'a(b)1 ab', '{pattern}' {call}"));
        }
    }
}
