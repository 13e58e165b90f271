"""python-redis-lock and the rate limiters of `limits`, with one client at each of two addresses, in database 1."""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import limits
import redis_lock
from redis import Redis

# Longer than the test may take. A waiter goes on only if it hears of the release.
LONG_SECONDS = 3600


def until(event: str, has_happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not has_happened():
        assert time.monotonic() < deadline, f"timed out before: {event}"
        time.sleep(0.02)


def hand_over(first: Redis, second: Redis) -> None:
    held = redis_lock.Lock(first, "job", expire=LONG_SECONDS)
    assert held.acquire()
    held.extend()
    assert not redis_lock.Lock(second, "job").acquire(timeout=1)

    def take_turn() -> None:
        with redis_lock.Lock(second, "job"):
            assert second.incr("holders") == 1
            second.decr("holders")

    with ThreadPoolExecutor(8) as pool:
        turns = [pool.submit(take_turn) for _ in range(8)]
        until("all clients wait", lambda: second.info("clients")["blocked_clients"] == len(turns))
        held.release()
        for turn in turns:
            turn.result()
        assert held.acquire()
        waiter = pool.submit(take_turn)
        until("a client waits", lambda: second.info("clients")["blocked_clients"] == 1)
        redis_lock.reset_all(first)
        waiter.result()


def limit_rates(first: str, second: str) -> None:
    one, other = (limits.storage.storage_from_string(url) for url in (first, second))
    rate = limits.parse("300/day")
    for name, strategy in limits.strategies.STRATEGIES.items():
        here, there = strategy(one), strategy(other)
        assert here.hit(rate, name, cost=299), name
        assert there.get_window_stats(rate, name).remaining == 1, name
        assert there.hit(rate, name), name
        assert not here.hit(rate, name), name
        there.clear(rate, name)
        assert here.hit(rate, name), name
    assert one.check()
    assert one.reset() == len(limits.strategies.STRATEGIES)

    # The sliding window renames its counter when the window ends.
    sliding, short = limits.strategies.SlidingWindowCounterRateLimiter(one), limits.parse("1/second")
    client = Redis.from_url(first)

    def has_moved() -> bool:
        sliding.hit(short, "moving")
        return bool(client.keys("*moving*/-1"))

    until("the window moves", has_moved)


def main(*addresses: str) -> None:
    first, second = (f"redis://{address}/1?socket_timeout=120" for address in addresses)
    hand_over(Redis.from_url(first), Redis.from_url(second))
    limit_rates(first, second)
    assert Redis.from_url(f"redis://{addresses[0]}/0").dbsize() == 0


main(*sys.argv[1:])
