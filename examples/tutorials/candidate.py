"""A scheduler that runs jobs only while it is elected. Usage: candidate.py NAME HOST:PORT,HOST:PORT,...

docs/tutorials/leader-election.md explains it.
"""
import logging
import signal
import sys
import time

from kazoo.client import KazooClient  # type: ignore[import-untyped]

ELECTION = "/scheduler"
SESSION_SECONDS = 10


def lead(name: str, zookeeper: KazooClient, node: str) -> None:
    """Runs a job each second, for as long as this candidate's node exists."""
    print(f"{name} is elected", flush=True)
    while stat := zookeeper.retry(zookeeper.exists, node):
        print(f"{name} runs a job with token {stat.czxid}", flush=True)
        time.sleep(1)
    sys.exit(f"{name} lost its session")


def main(name: str, addresses: str) -> None:
    retry = {"max_tries": -1, "max_delay": 1}
    zookeeper = KazooClient(addresses, timeout=SESSION_SECONDS, connection_retry=retry, command_retry=retry)
    zookeeper.start(timeout=60)
    try:
        print(f"{name} is a candidate with session {zookeeper.client_id[0]:#x}", flush=True)
        election = zookeeper.Election(ELECTION, name)
        election.run(lambda: lead(name, zookeeper, f"{ELECTION}/{election.lock.node}"))
    finally:
        zookeeper.stop()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: candidate.py NAME HOST:PORT,HOST:PORT,...")
    logging.basicConfig(format="kazoo: %(message)s")
    # SIGTERM then runs the `finally` above, which closes the session.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    main(sys.argv[1], sys.argv[2])
