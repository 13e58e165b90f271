"""A host of PostgreSQL segments: registers as a worker, and runs one server for each replica that Conclave assigns."""
import argparse
import logging
import os
import re
import signal
import threading
import time
from pathlib import Path
from typing import NoReturn

from gateway import Gateway, port_of
from replica import Replica
from server import Server

log = logging.getLogger(__name__)

STEP_SECONDS = 0.5


def fail(reason: str) -> NoReturn:
    """Ends the process and with it all servers. Their mirrors take over when the lease ends."""
    log.error("fatal error, shutting down: %s", reason)
    os._exit(1)


def run_replica(replica: Replica) -> None:
    last_error = ""
    while True:
        try:
            assignment = replica.gateway.get(f"assignments/{replica.host}/{replica.segment}")
            is_current = assignment is not None and assignment.mod_revision > replica.registered  # Rule 2
            replica.follow(assignment if is_current else None)
            last_error = ""
        except OSError as error:
            if str(error) != last_error:
                log.warning("%s: trying again: %s", replica.segment, error)
            last_error = str(error)
        except Exception as error:  # noqa: BLE001 - a host must not stay registered without this thread
            fail(f"{replica.segment}: {error!r}")
        time.sleep(STEP_SECONDS)


def renew(gateway: Gateway, lease: int) -> None:
    """Rule 5: SIGALRM ends the process one second before the lease can end."""
    sent = time.monotonic()
    ttl = int(gateway.call("lease/keepalive", {"ID": lease})["result"].get("TTL", 0))
    left = sent + ttl - 1 - time.monotonic()
    if left <= 0:
        fail("the lease has ended")
    signal.setitimer(signal.ITIMER_REAL, left)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog="PGPASSWORD holds the password of the user postgres.")
    parser.add_argument("endpoints", help="the members' etcd ports: HOST:PORT[,HOST:PORT...]")
    parser.add_argument("group")
    parser.add_argument("name", help="the name of this host; a host that has lost its data takes a new one")
    parser.add_argument("--data", type=Path, required=True, help="the folder for all replicas")
    parser.add_argument("--address", default="127.0.0.1", help="the address at which the servers listen")
    parser.add_argument("--first-port", type=int, default=6000, help="segment N listens on this port plus N")
    parser.add_argument("--zone", default="")
    parser.add_argument("--ttl", type=int, default=10, help="the seconds from a crash to the failover")
    arguments = parser.parse_args()
    if os.geteuid() == 0:
        parser.error("PostgreSQL does not run as root: start this program as another user")
    if not os.environ.get("PGPASSWORD"):
        parser.error("PGPASSWORD is not set: give all hosts the same password")
    if not re.fullmatch(r"[a-z0-9._-]{1,63}", arguments.name):
        parser.error("the name must match [a-z0-9._-]{1,63}, because it is also PostgreSQL's application_name")
    if arguments.ttl < 5:
        parser.error("--ttl must be at least 5")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    name = arguments.name
    logging.basicConfig(level=logging.INFO, format=f"%(asctime)s {name} %(message)s")
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGALRM, lambda *_: fail("no member has renewed the lease"))
    signal.alarm(arguments.ttl)
    gateway = Gateway(arguments.endpoints, arguments.group)
    worker = {"address": arguments.address, "first_port": arguments.first_port}
    if arguments.zone:
        worker["zone"] = arguments.zone
    lease, registered, segments = 0, 0, set[str]()
    while True:
        try:
            lease = lease or int(gateway.call("lease/grant", {"TTL": arguments.ttl})["ID"])
            renew(gateway, lease)
            registered = registered or register(gateway, name, worker, lease)
            assigned = gateway.children(f"assignments/{name}") if registered else {}
            for segment in assigned.keys() - segments:
                address = (arguments.address, port_of(segment, arguments.first_port))
                replica = Replica(gateway, name, registered, segment, Server(arguments.data.resolve() / segment, address))
                threading.Thread(target=run_replica, args=(replica,), daemon=True).start()
                segments.add(segment)
        except OSError as error:
            log.warning("trying again: %s", error)
        time.sleep(STEP_SECONDS)


def register(gateway: Gateway, name: str, worker: dict[str, object], lease: int) -> int:
    """Rule 1. Returns the revision of the worker key, or 0 while another lease holds the name."""
    key = f"workers/{name}"
    if revision := gateway.put_if(key, worker, {key: 0}, lease):
        return revision
    holder = gateway.get(key)
    if holder is not None and holder.lease == lease:  # The reply to an earlier attempt was lost.
        return holder.mod_revision
    log.info("the name is in use: waiting for the end of its lease")
    return 0


if __name__ == "__main__":
    main()
