//! Random commands and scripts for a member and for a real Redis, which must give the same replies. `grammar.txt` has their rules.

use std::collections::BTreeMap;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Client, Reply, Server, debian_server};
use test_kit::Random;

/// Levels of rules that choose freely.
const DEPTH_MAX: usize = 6;

/// The differences at which a test stops.
const DIFFERENCES_MAX: usize = 20;

/// Runs a command in a script. Numbers are returned as text, because the integer of 2^63 depends on the processor in Redis.
const CALL: &str =
    "local reply = redis.pcall(unpack(ARGV)) return type(reply) == 'number' and {tostring(reply)} or reply";

/// Reads all keys. TTLs and dates in the rules are multiples of a million seconds, so no stall changes the result.
const READ_ALL: &str = "
    local readers = {string = {'get'}, hash = {'hgetall'}, list = {'lrange', 0, -1}, zset = {'zrange', 0, -1, 'withscores'}}
    local all = {}
    for _, key in ipairs({'a', 'b', 'h', 'l', 'z'}) do
        local reader, ttl = readers[redis.call('type', key).ok] or {'exists'}, redis.call('ttl', key)
        if ttl > 1e8 then ttl = ttl + redis.call('time')[1] end
        all[#all + 1] = {redis.call(reader[1], key, unpack(reader, 2)), ttl < 0 and ttl or ttl / 1e6 + 0.5}
    end
    return all";

/// Runs the text in place of `BODY`, and shows its values. Redis names variables in its errors, so their texts are left out.
const FRAME: &str = "
    local function show(is_ok, ...)
        if not is_ok then return 'error' end
        local shown = {}
        for i = 1, select('#', ...) do
            local value = select(i, ...)
            shown[i] = type(value) .. ' ' .. tostring(value)
        end
        return shown
    end
    local m, n, s, t, log, functions = 3, 10, 'key:1', {5, 3, 8}, {}, {}
    local function f(...) return ... end
    return show(pcall(function() BODY end))";

/// A member and a real server, with the same keys.
struct Pair {
    clients: [Client; 2],
    rules: BTreeMap<&'static str, Vec<&'static str>>,
    seed: u64,
    random: Random,
    differences: Vec<String>,
    _servers: (Ensemble, Server),
}

impl Pair {
    fn start() -> Pair {
        // A write that times out during a stall closes the connection.
        let ensemble = Ensemble::start(1).unwrap();
        let server = Server::start(&debian_server(), &[]).unwrap();
        let mut rules = BTreeMap::<_, Vec<_>>::new();
        let lines = include_str!("grammar.txt").lines().filter(|line| !line.starts_with('#'));
        for (name, choices) in lines.filter_map(|line| line.split_once(" = ")) {
            rules.entry(name).or_default().extend(choices.split(" | "));
        }
        let seed = std::env::var("CONCLAVE_SEED").map_or(1, |seed| seed.parse().unwrap());
        let clients = [Client::connect(&ensemble.members()[0].redis).unwrap(), server.client().unwrap()];
        Pair { clients, rules, seed, random: Random::new(seed), differences: Vec::new(), _servers: (ensemble, server) }
    }

    fn draw(&mut self, rule: &str, depth: usize) -> String {
        let choices = &self.rules[rule];
        let mut parts = if depth < DEPTH_MAX { self.random.pick(choices) } else { choices[0] }.split('@');
        let mut text = parts.next().unwrap().to_owned();
        for part in parts {
            let plain = part.split_at(part.bytes().take_while(u8::is_ascii_lowercase).count());
            let (name, rest) = part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or(plain);
            text += &self.draw(name, depth + 1);
            text += rest;
        }
        text
    }

    /// Sends a command to both, and notes a difference under the name `case`. Returns the reply if both give it.
    fn ask(&mut self, case: &str, words: &[&str]) -> Option<Reply> {
        let [found, expected] = self.clients.each_mut().map(|client| client.call(words).unwrap());
        self.compare(case, &found, &expected).then_some(found)
    }

    fn compare(&mut self, case: &str, found: &Reply, expected: &Reply) -> bool {
        let agree = is_same(found, expected);
        if !agree {
            self.differences.push(format!("{case}\n  Redis:    {expected:?}\n  Conclave: {found:?}"));
            if self.differences.len() == DIFFERENCES_MAX {
                self.finish();
            }
        }
        agree
    }

    /// Sends a random command of a rule behind the words of `prefix`, and returns its text.
    fn command(&mut self, rule: &str, prefix: &[&str]) -> String {
        let line = self.draw(rule, 0);
        let case = format!("{} {line}", prefix.join(" "));
        self.ask(&case, &prefix.iter().copied().chain(words_of(&line)).collect::<Vec<_>>());
        case
    }

    /// Sends random commands of a rule to both, and reads the replies only after the last one.
    fn pipeline(&mut self, rule: &str, count: usize) -> String {
        let lines: Vec<String> = (0..count).map(|_| self.draw(rule, 0)).collect();
        let [found, expected] = self.clients.each_mut().map(|client| {
            lines.iter().for_each(|line| client.send(&words_of(line).collect::<Vec<_>>()).unwrap());
            Reply::List(lines.iter().map(|_| client.receive().unwrap()).collect())
        });
        let case = lines.join("; ");
        self.compare(&case, &found, &expected);
        case
    }

    fn finish(&self) {
        let replay = format!("CONCLAVE_SEED={} cargo test -p conclave-e2e redis::compared", self.seed);
        assert!(self.differences.is_empty(), "{}\n{replay}", self.differences.join("\n"));
    }
}

fn words_of(line: &str) -> impl Iterator<Item = &str> {
    line.split(' ').map(|word| if word == "EMPTY" { "" } else { word })
}

/// Whether a member's reply is that of Redis 7.0, which prints a score with 17 digits. Members print as few as they need, like Redis since 7.2.
fn is_same(found: &Reply, expected: &Reply) -> bool {
    match (found, expected) {
        (Reply::List(found), Reply::List(expected)) => {
            found.len() == expected.len()
                && found.iter().zip(expected).all(|(found, expected)| is_same(found, expected))
        }
        (Reply::Text(found), Reply::Text(expected)) if expected.contains('.') && found.len() < expected.len() => {
            let bits = |text: &str| text.parse().map(f64::to_bits).ok();
            let digits = expected.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
            digits >= 16 && bits(found).is_some() && bits(found) == bits(expected)
        }
        _ => found == expected,
    }
}

#[test]
fn only_the_last_digits_of_a_long_score_may_differ() {
    let same = |found: &str, expected: &str| is_same(&Reply::Text(found.into()), &Reply::Text(expected.into()));
    assert!(same("3.232804000442308e+24", "3.2328040004423082e+24") && same("0.1", "0.10000000000000001"));
    assert!(!same("3.23280400044231e+24", "3.2328040004423082e+24") && !same("1.5", "1.50"));
}

#[test]
fn random_commands_get_the_replies_and_leave_the_keys_of_a_real_redis() {
    let mut pair = Pair::start();
    for _ in 0..3000 {
        let case = match pair.random.below(10) {
            0 => pair.command("command", &["EVAL", CALL, "0"]),
            1 => {
                pair.ask("WATCH", &["WATCH", "a", "h"]);
                let between = pair.command("command", &[]);
                pair.ask("MULTI", &["MULTI"]);
                let queued = [(); 2].map(|()| pair.command("queued", &[])).join(";");
                let case = format!("WATCH a h;{between}; MULTI;{queued}; EXEC");
                pair.ask(&case, &["EXEC"]);
                case
            }
            2 => pair.pipeline("command", 12),
            3 => pair.command("keyed", &["COMMAND", "GETKEYS"]),
            _ => pair.command("command", &[]),
        };
        // With different keys, later differences would tell nothing new.
        let Some(keys) = pair.ask(&format!("the keys after {case}"), &["EVAL", READ_ALL, "0"]) else { break };
        assert_eq!(keys.list().len(), 5, "{keys:?}");
    }
    pair.finish();
}

#[test]
fn random_scripts_get_the_replies_of_a_real_redis() {
    const SCRIPTS: usize = 3000;
    let mut pair = Pair::start();
    let mut with_values = 0;
    for _ in 0..SCRIPTS {
        let body = pair.draw("script", 0);
        let reply = pair.ask(&body, &["EVAL", &FRAME.replace("BODY", &body), "0"]);
        with_values += usize::from(reply.is_some_and(|reply| !reply.list().is_empty()));
    }
    pair.finish();
    assert!(with_values > SCRIPTS / 2, "only {with_values} scripts ran without an error");
}
