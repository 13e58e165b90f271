"""A worker of a sharded job. docs/workers.md describes the library."""
import sys

from conclave_worker import Callbacks, Refused, Replica, Worker


def work(replica: Replica) -> None:
    """Does one piece of the job. Each shard has a thread, and the epoch is the fencing token."""
    print(f"{name} works on {replica.shard} in epoch {replica.epoch}\n", end="", flush=True)


if len(sys.argv) != 5:
    sys.exit("usage: worker.py HOST:PORT[,HOST:PORT...] GROUP NAME ZONE")
endpoints, group, name, zone = sys.argv[1:]
try:
    Worker(endpoints, group, name, {"zone": zone}).run(Callbacks(primary=work))
except Refused as error:
    sys.exit(str(error))
