//! The scene of the Redis port: many keys, one sorted set, and crowds of subscribers and waiters.

use anyhow::ensure;
use conclave_e2e::redis::Client;

use super::trial::Growth::{OtherData, Work};
use super::trial::Trial;

/// The keys of one `MSET`.
const BATCH: usize = 100;
/// The sorted set has one element for this many keys, because its size is limited.
const KEYS_PER_ELEMENT: usize = 50;

pub(super) fn keys(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let key = |number: usize| format!("job:{}", number % size);
    let mut client = Client::connect(&trial.member.redis)?;
    trial.fill("fill", || {
        let keys: Vec<String> = (0..size).map(key).collect();
        keys.chunks(BATCH).try_for_each(|keys| {
            let words: Vec<&str> =
                ["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key.as_str(), "0"])).collect();
            client.ok(&words).map(drop)
        })
    })?;
    for number in (0..size / KEYS_PER_ELEMENT).map(|number| number.to_string()) {
        client.ok(&["ZADD", "window", &number, &number])?;
    }

    let mut call = |words: &[&str]| client.ok(words).map(drop);
    trial.repeat("get", OtherData, |number| call(&["GET", &key(number)]));
    trial.repeat("set", OtherData, |number| call(&["SET", &key(number), "0", "EX", "3600"]));
    trial
        .repeat("script", OtherData, |number| call(&["EVAL", "return redis.call('INCR', KEYS[1])", "1", &key(number)]));
    trial.repeat("scan", OtherData, |_| call(&["SCAN", "0", "COUNT", "100"]));
    trial.repeat("dbsize", OtherData, |_| call(&["DBSIZE"]));
    trial.repeat("zadd", OtherData, |number| call(&["ZADD", "window", &number.to_string(), "0"]));
    trial.repeat("zrange", Work, |_| call(&["ZRANGE", "window", "0", "-1"]));
    trial.command("data-ls", Work, "data ls -r redis/", size);
    trial.pages(&[("console-keys", "data?protocol=redis")])?;

    let connect =
        || (0..trial.clients).map(|_| Client::connect(&trial.member.redis)).collect::<anyhow::Result<Vec<_>>>();
    let mut subscribers = connect()?;
    subscribers.iter_mut().try_for_each(|client| client.ok(&["SUBSCRIBE", "news"]).map(drop))?;
    trial.repeat("subscribers", OtherData, |_| {
        call(&["PUBLISH", "news", "message"])?;
        subscribers.iter_mut().try_for_each(|client| client.receive().map(drop))
    });
    let mut waiters = connect()?;
    trial.once("waiters", OtherData, || {
        waiters.iter_mut().try_for_each(|client| client.send(&["BLPOP", "queue", "0"]))?;
        waiters.iter().try_for_each(|_| call(&["RPUSH", "queue", "job"]))?;
        for waiter in &mut waiters {
            let reply = waiter.receive()?;
            ensure!(reply.list().len() == 2, "a waiter gets {reply:?}");
        }
        Ok(())
    });
    Ok(())
}
