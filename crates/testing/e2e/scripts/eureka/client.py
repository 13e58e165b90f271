"""py_eureka_client behind the lines that long-runs/src/clients/eureka/program.rs describes."""

import asyncio
import logging
import re
import select
import sys
import threading
from pathlib import Path

from py_eureka_client import eureka_client, logger


class Mismatches(logging.Handler):
    """The client repairs a wrong delta with a full fetch, and says so only in its debug log."""

    def emit(self, record: logging.LogRecord) -> None:
        message = record.getMessage()
        hashes = re.fullmatch(r"check hash, local\[(.*)\], remote\[(.*)\]", message)
        if hashes and hashes[1] != hashes[2]:
            say(f"mismatch {message}")
        elif record.levelno >= logging.WARNING:
            say(f"note {message} {record.exc_info[1] if record.exc_info else ''}")


def say(line: str) -> None:
    """One write for each line, since two threads print."""
    sys.stdout.write(f"{line}\n")


def end_renewals(client: eureka_client.EurekaClient) -> None:
    """The client's thread outlives `stop`, and its next renewal would register the instance again."""
    ended = threading.Event()

    async def block() -> None:
        ended.set()
        await asyncio.Future()

    client.send_heartbeat = block
    ended.wait()


def main(urls: str, port: str, lease_seconds: str) -> None:
    logger.set_handler(Mismatches())
    logger.set_level("DEBUG")
    client = eureka_client.init(
        eureka_server=urls,
        app_name="orders",
        instance_host="127.0.0.1",
        instance_ip="127.0.0.1",
        instance_port=int(port),
        renewal_interval_in_secs=1,
        duration_in_secs=int(lease_seconds),
        metadata={"note": Path("note").read_text(encoding="utf-8")},
    )
    last = None
    # The client has no callback for a fetch. The input becomes readable at its end.
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        instances = client.applications.get_application("ORDERS").up_instances
        line = ",".join(f"{each.port.port}={each.metadata.get('note', '').encode().hex()}" for each in instances)
        if line != last:
            say(f"instances {line}")
        last = line
    end_renewals(client)
    eureka_client.stop()


main(*sys.argv[1:])
