"""One run of one system: its description, its steps, and the faults of its coordinator."""

import json
import re
import time
from collections.abc import Mapping
from dataclasses import dataclass, field

from .coordinators import SERVERS, Conclave, Coordinator, address
from .packages import Package
from .processes import http, write


@dataclass(frozen=True)
class System:
    title: str
    version: str
    # The key of the port that it uses, as under `[[members]]`.
    protocol: str
    packages: list[Package]
    # Configuration keys that Conclave needs beyond its defaults, and flags or keys that the original needs.
    settings: Mapping[str, object] = field(default_factory=dict)
    original_settings: Mapping[str, object] = field(default_factory=dict)


class Trial:
    def __init__(self, system: System, coordinator: Coordinator) -> None:
        self.coordinator = coordinator
        self.is_original = not isinstance(coordinator, Conclave)
        # `HOST:PORT` of all three servers.
        self.addresses = [address(system.protocol, server) for server in SERVERS]
        self.steps: list[str] = []
        # The keys of the limits that the trial meets on purpose.
        self.expected_limits: set[str] = set()
        self.peak_bytes = 0
        self._killed: set[int] = set()
        self._began = time.monotonic()

    def step(self, description: str) -> None:
        """Begins a step. The page "Systems" lists these few words."""
        print(f"  {time.monotonic() - self._began:4.0f} s  {description}", flush=True)
        self.steps.append(description)
        write("steps.json", json.dumps(self.steps))

    def kill_leader(self) -> None:
        """Kills the coordinator's leader, and waits for the next one. The server stays dead until the next such call."""
        self.restart_servers()
        self.kill_server(self.coordinator.leader())
        self.coordinator.wait_until_ready()

    def kill_server(self, server: int) -> None:
        self._check_server(server)
        self.coordinator.servers[server].kill()
        self._killed.add(server)

    def restart_servers(self) -> None:
        while self._killed:
            self.coordinator.servers[self._killed.pop()].start()
        self.coordinator.wait_until_ready()

    def check_coordinator(self) -> None:
        for server in set(SERVERS) - self._killed:
            self._check_server(server)

    def _check_server(self, server: int) -> None:
        """Fails if the server has exited. A member must also have had no panic, no excess of memory and no refusal by a limit."""
        process = self.coordinator.servers[server]
        assert process.is_running(), f"{process.name} has exited:\n{process.output()[-2000:]}"
        self.peak_bytes = max(self.peak_bytes, process.peak_bytes())
        if not isinstance(self.coordinator, Conclave):
            return
        assert "panic" not in process.output(), f"{process.name} has panicked"
        limit = self.coordinator.status(server)["memory"]["limit_bytes"]
        assert limit is None or self.peak_bytes <= limit, f"{process.name} has used {self.peak_bytes} bytes of memory"
        metrics = http(f"http://{address('admin', server)}/metrics")
        limits = set(re.findall(r'^conclave_limit_refusals_total.*limit="(.*?)"', metrics, re.MULTILINE))
        assert limits <= self.expected_limits, f"{process.name} has refused clients because of {', '.join(sorted(limits))}"
