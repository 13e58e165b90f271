"""A worker that writes a report while it holds a lock. Usage: holder.py NAME HOST:PORT,HOST:PORT,...

docs/tutorials/lock.md explains it.
"""
import itertools
import os
import signal
import sqlite3
import sys
import time
from contextlib import closing
from typing import Any

from etcd3gw import exceptions
from etcd3gw.client import Etcd3Client
from etcd3gw.lease import Lease

LOCK = "locks/report"
TTL_SECONDS = 10


class Cluster(Etcd3Client):
    """etcd3gw talks to one address. This client repeats a failed request at the next member."""

    def __init__(self, addresses: str) -> None:
        super().__init__(api_path="/v3/", timeout=3)
        self.addresses = itertools.cycle(addresses.split(","))
        self.use_next_member()

    def use_next_member(self) -> None:
        self.host, port = next(self.addresses).rsplit(":", 1)
        self.port = int(port)

    def post(self, url: str, *args: Any, **kwargs: Any) -> Any:
        path = url.removeprefix(self.base_url)
        while True:
            try:
                return super().post(self.base_url + path, *args, **kwargs)
            except (exceptions.ConnectionFailedError, exceptions.ConnectionTimeoutError, exceptions.InternalServerError):
                self.use_next_member()
                time.sleep(0.1)


def acquire(name: str, etcd: Cluster, lease: Lease) -> int:
    """Waits for the lock, and returns the fencing token."""
    while lease.refresh() > 0:
        etcd.create(LOCK, name, lease)
        for _, key in etcd.get(LOCK, metadata=True):
            if int(key["lease"]) == lease.id:
                return int(key["create_revision"])
        time.sleep(1)
    sys.exit(f"{name} lost its lease while it waited")


def write_report(name: str, token: int) -> bool:
    """Writes to the database, unless that has seen a larger token."""
    with closing(sqlite3.connect("report.db", timeout=60, isolation_level=None)) as database:
        database.execute("CREATE TABLE IF NOT EXISTS report AS SELECT 'nobody' AS author, 0 AS token")
        update = "UPDATE report SET author = :name, token = :token WHERE token <= :token"
        return database.execute(update, {"name": name, "token": token}).rowcount == 1


def pause_if_asked(name: str) -> None:
    """Freezes this process if the file NAME.pause exists, as a long garbage collection would."""
    if os.path.exists(f"{name}.pause"):
        os.remove(f"{name}.pause")
        print(f"{name} is paused", flush=True)
        os.kill(os.getpid(), signal.SIGSTOP)


def main(name: str, addresses: str) -> None:
    etcd = Cluster(addresses)
    lease = etcd.lease(TTL_SECONDS)
    print(f"{name} asks for the lock with lease {lease.id:x}", flush=True)
    token = acquire(name, etcd, lease)
    while lease.refresh() > 0:
        pause_if_asked(name)
        if not write_report(name, token):
            sys.exit(f"{name} was refused: token {token} is too old")
        print(f"{name} wrote with token {token}", flush=True)
        time.sleep(1)
    sys.exit(f"{name} lost the lock")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: holder.py NAME HOST:PORT,HOST:PORT,...")
    main(sys.argv[1], sys.argv[2])
