"""An application that counts in Redis, and asks Sentinels for the master. Usage: counter.py HOST:PORT,HOST:PORT,...

docs/tutorials/redis-failover.md explains it.
"""
import sys
import time
from typing import Any

from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry
from redis.sentinel import Sentinel


def main(addresses: str) -> None:
    members = [(host, int(port)) for host, port in (address.rsplit(":", 1) for address in addresses.split(","))]
    # The loop below tries again. A hidden retry could count one visit twice.
    options: dict[str, Any] = {"socket_timeout": 2, "retry": Retry(NoBackoff(), 0)}
    sentinel = Sentinel(members, sentinel_kwargs=options, **options)
    master = sentinel.master_for("cache")
    while True:
        try:
            visits, server = master.pipeline(transaction=False).incr("visits").info("server").execute()
            print(f"visit {visits} on port {server['tcp_port']}", flush=True)
        except RedisError as error:
            print(f"failed: {error}", flush=True)
        time.sleep(0.5)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: counter.py HOST:PORT,HOST:PORT,...")
    main(sys.argv[1])
