"""A Redis master with one replica, which Conclave or real Sentinels monitor."""

import json
from pathlib import Path
from typing import Any

from .coordinators import PORTS, REDIS
from .processes import Process, call, start, wait_for
from .trial import Trial

NAME = "jobs"
MASTER_PORT = 6379
REPLICA_PORT = 6380


class ReplicaSet:
    """A system that uses it lists `REDIS` among its packages."""

    def __init__(self, trial: Trial) -> None:
        self._coordinator = trial.coordinator
        # Our clients find the set by these variables.
        self.env = {"SENTINELS": ",".join(trial.addresses), "SET_NAME": NAME}
        self._master = _start_server("master", MASTER_PORT)
        _start_server("replica", REPLICA_PORT, "--replicaof", "127.0.0.1", MASTER_PORT)
        self._wait_for_replica()
        monitor = ("SENTINEL", "MONITOR", NAME, "127.0.0.1", MASTER_PORT, 2)
        if trial.is_original:
            for port in self._sentinel_ports():
                _send(port, *monitor)
                # By default, Sentinels repeat a split vote only after 6 minutes.
                _send(port, "SENTINEL", "SET", NAME, "down-after-milliseconds", 10_000, "failover-timeout", 30_000)
        else:
            _send(self._sentinel_ports()[0], *monitor)
        self._wait_for_sentinels({"flags": "master", "num-slaves": "1", "num-other-sentinels": "2"})

    def kill_master(self) -> None:
        """Kills the master once the replica has all earlier writes, and waits for the failover."""
        self._wait_for_replica()
        self._master.kill()
        self._wait_for_sentinels({"flags": "master", "port": str(REPLICA_PORT)})
        assert _send(REPLICA_PORT, "ROLE")[0] == "master"

    def _sentinel_ports(self) -> list[int]:
        return [PORTS["sentinel"] + server for server in self._coordinator.running()]

    def _wait_for_replica(self) -> None:
        # The offset of a replica is -1 while it has no link.
        offset = _send(MASTER_PORT, "ROLE")[1]
        wait_for(f"offset {offset} at the replica", lambda: _send(REPLICA_PORT, "ROLE")[4] >= offset)

    def _wait_for_sentinels(self, fields: dict[str, str]) -> None:
        def has_fields(port: int) -> bool:
            return bool(fields.items() <= _send(port, "SENTINEL", "MASTER", NAME).items())

        wait_for(f"{fields} from each Sentinel", lambda: all(map(has_fields, self._sentinel_ports())))


def _start_server(name: str, port: int, *flags: object) -> Process:
    Path(name).mkdir()
    server = start(name, REDIS / "redis-server", "--port", port, "--dir", name, "--repl-diskless-sync-delay", 0, *flags)
    server.expect("Ready to accept connections")
    return server


def _send(port: int, *command: object) -> Any:
    return json.loads(call(REDIS / "redis-cli", "-e", "--json", "-p", port, *command))
