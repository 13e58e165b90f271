"""A worker without the library. It knows no `failed`, `in_sync` or `data_id`, and must keep working."""
import json
import signal
import sys
import time
from base64 import b64encode
from contextlib import suppress

from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception, WatchTimedOut

TTL = 10  # seconds


def work(shard: str, epoch: int) -> None:
    """Does one piece of the job, in less than half of the TTL. The epoch is the fencing token."""
    # Workers share the log. An unbuffered Python would write the end of the line separately.
    print(f"{name} works on {shard} in epoch {epoch}\n", end="", flush=True)


def renew_lease() -> None:
    """Rule 5: returns only while two thirds of the TTL are left, counted from the request."""
    global renewed
    while (sent := time.monotonic()) > renewed + TTL / 3:
        if lease.refresh() <= 0 or not etcd.get(f"{prefix}workers/{name}"):
            sys.exit(f"the key of {name} has ended")
        renewed = sent


def report(shard: str, revision: int, role: str, epoch: int) -> bool:
    """Rule 3: writes the report, unless the assignment has changed."""
    texts = assignments + shard, f"{prefix}reports/{name}/{shard}", json.dumps({"role": role, "epoch": epoch})
    assignment, key, value = (b64encode(text.encode()).decode() for text in texts)
    unchanged, put = {"key": assignment, "target": "MOD", "mod_revision": revision}, {"key": key, "value": value}
    return etcd.transaction({"compare": [unchanged], "success": [{"request_put": put}]}).get("succeeded", False)


def follow_assignments() -> None:
    """Rules 2 and 4. All work happens in this loop, so none is under way during a report."""
    for value, item in etcd.get_prefix(assignments):
        shard, revision = item["key"].decode().removeprefix(assignments), int(item["mod_revision"])
        role, epoch = (json.loads(value)[field] for field in ("role", "epoch"))
        if revision > registered and (reported.get(shard) == revision or report(shard, revision, role, epoch)):
            reported[shard] = revision
            renew_lease()
            if role == "primary":
                work(shard, epoch)


if len(sys.argv) != 5:
    sys.exit("usage: worker.py HOST:PORT[,HOST:PORT...] GROUP NAME ZONE")
endpoints, group, name, zone = sys.argv[1:]
members = [(host, int(port)) for host, port in (endpoint.rsplit(":", 1) for endpoint in endpoints.split(","))]
prefix = f"/conclave/placement/{group}/"
assignments = f"{prefix}assignments/{name}/"
etcd = Etcd3Client(*members[0], timeout=2)
renewed, registered, reported = time.monotonic(), 0, dict[str, int]()
signal.signal(signal.SIGTERM, signal.default_int_handler)
with suppress(KeyboardInterrupt):
    while True:
        try:
            if not registered:  # Rule 1
                renewed, lease = time.monotonic(), etcd.lease(TTL)
                if not etcd.create(f"{prefix}workers/{name}", json.dumps({"zone": zone}), lease):
                    sys.exit(f"the name {name} is in use; after a crash it is free within {TTL} s")
                registered = int(etcd.get(f"{prefix}workers/{name}", metadata=True)[0][1]["create_revision"])
            renew_lease()
            follow_assignments()
            with suppress(WatchTimedOut):
                etcd.watch_prefix_once(assignments, timeout=1)
        except (Etcd3Exception, OSError) as error:
            if time.monotonic() > renewed + TTL:
                sys.exit(f"no member has renewed the lease of {name}: {error!r}")
            print(f"{etcd.base_url} failed, trying the next member: {error!r}", file=sys.stderr)
            members.append(members.pop(0))
            etcd.host, etcd.port = members[0]
            time.sleep(0.2)
if registered:
    lease.revoke()  # The work has stopped, so other workers need not wait for the TTL.
