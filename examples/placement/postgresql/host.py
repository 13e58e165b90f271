"""A host of PostgreSQL segments: registers as a worker, and runs one server for each replica that Conclave assigns."""
import argparse
import logging
import os
import re
import sys
from functools import cache
from pathlib import Path

from conclave_worker import Callbacks, Refused, Worker
from replica import Segment, address_of
from server import Server

STEP_SECONDS = 0.5


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog="PGPASSWORD holds the password of the user postgres.")
    parser.add_argument("endpoints", help="the members' etcd ports: HOST:PORT[,HOST:PORT...]")
    parser.add_argument("group")
    parser.add_argument("name", help="the name of this host")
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
    value = {"zone": options.zone, "address": options.address, "first_port": options.first_port}

    @cache
    def segment(name: str) -> Segment:
        return Segment(options.name, Server(options.data.resolve() / name, address_of(value, name)))

    callbacks = Callbacks(
        start=lambda replica: segment(replica.shard).prepare(replica),
        primary=lambda replica: segment(replica.shard).lead(replica),
        secondary=lambda replica: segment(replica.shard).mirror(replica),
        stop=lambda replica: segment(replica.shard).stop(replica),
        drop=lambda replica: segment(replica.shard).server.delete(),
        size=lambda replica: segment(replica.shard).server.size(replica.heartbeat),
    )
    worker = Worker(
        options.endpoints, options.group, options.name, value, data=options.data, ttl=options.ttl, interval=STEP_SECONDS, waits_for_name=True
    )
    try:
        worker.run(callbacks)
    except Refused as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
