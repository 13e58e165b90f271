"""A stateful worker on the library. The files `fail`, `hang` and `block` in its data folder make its primaries fail."""
import sys
import threading
from pathlib import Path

from conclave_worker import Callbacks, Worker

endpoints, group, name, data = sys.argv[1:]


def primary(replica):
    if Path(data, "fail").exists():
        raise RuntimeError("the test asks for an error")
    if Path(data, "hang").exists():
        replica.cancelled.wait()
    elif Path(data, "block").exists():
        threading.Event().wait()
    else:
        replica.set_in_sync(replica.replicas)


def say(event):
    return lambda replica: print(f"{event} {replica.shard}\n", end="", flush=True)


Worker(endpoints, group, name, data=Path(data), interval=0.1, timeout=3).run(Callbacks(primary, stop=say("stop"), drop=say("drop")))
