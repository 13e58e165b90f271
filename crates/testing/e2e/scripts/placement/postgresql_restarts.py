"""Real servers of the PostgreSQL example: which data may follow a new primary, and a start with a stale lock file."""
import subprocess
import sys
import time
from pathlib import Path

from server import Server, query

first_port = int(sys.argv[-1])
a, b = (Server(Path(name).resolve(), ("127.0.0.1", first_port + number)) for number, name in enumerate("ab"))


def beat():
    pass


def wait_for_row(server, sql):
    while True:
        server.check()
        try:
            if query(server.address, sql, beat):
                return
        except OSError:
            pass
        time.sleep(0.1)


def lead(server):
    server.start_as_primary(frozenset())
    while (server.data() / "standby.signal").exists():
        server.check()
        try:
            server.promote(beat)
        except OSError:
            time.sleep(0.1)
    wait_for_row(server, "select 1")


def follow(mirror, primary):
    mirror.start_as_mirror(primary.address, "mirror")
    wait_for_row(primary, "select 1 from pg_stat_replication where state = 'streaming'")


def stop(server):
    server.stop(lambda: True)


a.create(beat)
lead(a)
b.copy(a.address, beat)
follow(b, a)
stop(b)
assert not b.has_diverged(a.address, beat), "a mirror of the same primary"

follow(b, a)
stop(a)
stop(b)
lead(b)
assert not a.has_diverged(b.address, beat), "a hand-over"

follow(a, b)
stop(a)
query(b.address, "create table unconfirmed ()", beat, 60)
stop(b)
lead(a)
assert b.has_diverged(a.address, beat), "a primary that went on without its mirror"

a.kill()
with subprocess.Popen(["sleep", "600"]) as other:
    try:
        lock = a.data() / "postmaster.pid"
        lock.write_text(f"{other.pid}\n{a.data()}\n")
        lead(a)
    finally:
        other.kill()
stop(a)
