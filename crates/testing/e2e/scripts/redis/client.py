"""redis-py behind the lines that long-runs/src/clients/redis/program.rs describes."""

import os
import sys

from redis import Redis, RedisError, Sentinel
from redis.lock import Lock

TIMEOUT_SECONDS = 60


def connect(addresses: str, name: str) -> Redis:
    pairs = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
    options = {"password": os.environ.get("PASSWORD"), "socket_timeout": TIMEOUT_SECONDS}
    if not name:
        return Redis(*pairs[0], **options)
    # The short timeout lets the client pass a paused Sentinel.
    sentinel = Sentinel(pairs, min_other_sentinels=2, sentinel_kwargs=options | {"socket_timeout": 1, "retry": None})
    return sentinel.master_for(name, **options)


def execute(client: Redis, locks: dict[str, Lock], words: list[str]) -> bool:
    match words:
        case ["write", number]:
            client.sadd("written", number)
        case ["acquire", name, seconds, wait_milliseconds]:
            locks[name] = client.lock(name, timeout=int(seconds), sleep=0.02)
            return locks[name].acquire(blocking_timeout=int(wait_milliseconds) / 1000)
        case ["extend", name, seconds]:
            locks[name].extend(int(seconds), replace_ttl=True)
        case ["release", name]:
            locks.pop(name).release()
        case _:
            raise ValueError(f"unknown command: {words}")
    return True


def main(addresses: str, name: str) -> None:
    client = connect(addresses, name)
    locks: dict[str, Lock] = {}
    for line in sys.stdin:
        try:
            print("= ok" if execute(client, locks, line.split()) else "= busy", flush=True)
        except RedisError as error:
            print(f"= failed {error!r}", flush=True)


main(*sys.argv[1:])
