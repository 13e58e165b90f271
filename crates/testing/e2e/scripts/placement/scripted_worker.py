"""A stateful worker on the library. Files in its data folder steer its primaries."""
import sys
import threading
from contextlib import suppress
from pathlib import Path

from conclave_worker import Callbacks, Cancelled, Worker

endpoints, group, name, data = sys.argv[1:]


def primary(replica):
    if Path(data, "fail").exists():
        raise RuntimeError("the test asks for an error")
    if Path(data, "hang").exists():
        replica.cancelled.wait()
    elif Path(data, "block").exists():
        threading.Event().wait()
    elif Path(data, "shrink").exists():
        threading.Thread(target=shrink, args=[replica], daemon=True).start()
        say(f"in sync: {len(replica.in_sync)}")
    else:
        replica.set_serving(not Path(data, "starting").exists())
        replica.set_in_sync(replica.replicas)


def start(replica):
    replica.set_serving(not Path(data, "starting").exists())
    if Path(data, "cannot_start").exists():
        raise RuntimeError("the test forbids the start")


def stop(replica):
    if replica.role == "primary":
        shrink(replica)  # It must have no effect.
    say(f"stop {replica.shard}")


def shrink(replica):
    with suppress(Cancelled):
        replica.set_in_sync([])


def say(line):
    print(f"{line}\n", end="", flush=True)


def number(file):
    """The file holds GiB."""
    return int(Path(data, file).read_text()) << 30


disk = (lambda: (100 << 30, number("free"))) if Path(data, "free").exists() else None
size = (lambda _: number("size")) if disk else None
callbacks = Callbacks(primary, start, stop=stop, drop=lambda replica: say(f"drop {replica.shard}"), size=size)
Worker(endpoints, group, name, data=Path(data), disk=disk, interval=0.1, timeout=3).run(callbacks)
