"""Runs psql on the primary of a segment. Every client finds a primary this way: by the keys `shards/S` and `workers/W`."""
import os
import sys

from conclave_worker import Keys
from replica import address_of
from server import PROGRAMS, connection

if len(sys.argv) < 4:
    sys.exit("usage: psql.py HOST:PORT[,HOST:PORT...] GROUP SEGMENT [ARGUMENTS OF PSQL]")
endpoints, group, segment, *arguments = sys.argv[1:]
keys = Keys(endpoints, group)
for _ in keys.members:
    try:
        shard = keys.get(f"shards/{segment}")
        if shard is None or shard.value["primary"] is None:
            sys.exit(f"{segment} has no primary: see `conclave why placement/{group}/{segment}`")
        host = keys.get(f"workers/{shard.value['primary']}")
        if host is None:
            raise OSError(f"the host {shard.value['primary']} is absent")
        primary = address_of(host.value, segment)
        os.execv(PROGRAMS / "psql", ["psql", "-d", connection(primary), *arguments])
    except OSError as error:
        print(error, file=sys.stderr)
sys.exit(1)
