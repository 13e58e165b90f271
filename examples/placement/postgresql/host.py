"""A host of PostgreSQL segments: registers as a worker, and runs one server for each replica that Conclave assigns."""
import argparse
import logging
import os
import re
import signal
import threading
import time
from collections.abc import Callable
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


def repeat(subject: str, step: Callable[[], None]) -> NoReturn:
    """Calls `step` for ever. An OSError is logged once while it lasts, and any other error ends the host."""
    last_error = ""
    while True:
        try:
            step()
            last_error = ""
        except OSError as error:
            if str(error) != last_error:
                log.warning("%s: trying again: %s", subject, error)
            last_error = str(error)
        except Exception as error:  # noqa: BLE001 - a host must not stay registered without one of its threads
            fail(f"{subject}: {error!r}")
        time.sleep(STEP_SECONDS)


class Host:
    """Each replica has a thread of its own, so a long copy delays neither the lease nor a promotion."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.gateway = Gateway(options.endpoints, options.group)
        self.lease = 0
        self.registered = 0  # The revision of the worker key.
        self.segments: set[str] = set()

    def step(self) -> None:
        self.lease = self.lease or int(self.gateway.call("lease/grant", {"TTL": self.options.ttl})["ID"])
        self.renew()
        self.registered = self.registered or self.register()
        if self.gateway.get(f"workers/{self.options.name}") is None:
            fail("the worker key has been deleted")
        for segment in self.gateway.children(f"assignments/{self.options.name}").keys() - self.segments:
            address = (self.options.address, port_of(segment, self.options.first_port))
            server = Server(self.options.data.resolve() / segment, address)
            replica = Replica(self.gateway, self.options.name, self.registered, segment, server)
            threading.Thread(target=repeat, args=(segment, replica.step), daemon=True).start()
            self.segments.add(segment)

    def renew(self) -> None:
        """Rule 5: SIGALRM ends the process one second before the lease can end."""
        sent = time.monotonic()
        ttl = int(self.gateway.call("lease/keepalive", {"ID": self.lease})["result"].get("TTL", 0))
        left = sent + ttl - 1 - time.monotonic()
        if left <= 0:
            fail("the lease has ended")
        signal.setitimer(signal.ITIMER_REAL, left)

    def register(self) -> int:
        """Rule 1. Returns the revision of the worker key."""
        key = f"workers/{self.options.name}"
        worker = {"zone": self.options.zone, "address": self.options.address, "first_port": self.options.first_port}
        self.gateway.put_if(key, worker, {key: 0}, self.lease)
        holder = self.gateway.get(key)  # It may be from an earlier attempt whose reply was lost.
        if holder is None or holder.lease != self.lease:
            raise OSError("the name is in use until its lease ends")
        return holder.mod_revision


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
    options = parse_arguments()
    logging.basicConfig(level=logging.INFO, format=f"%(asctime)s {options.name} %(message)s")
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGALRM, lambda *_: fail("no member has renewed the lease"))
    signal.alarm(options.ttl)
    repeat("host", Host(options).step)


if __name__ == "__main__":
    main()
