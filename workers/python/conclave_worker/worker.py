"""The worker: it registers, runs a session, and registers again after an outage."""
import re
import signal
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from time import monotonic, sleep

from .figures import volume
from .folder import Folder
from .keys import Access, Json, Keys, Refused
from .replica import Callbacks, log
from .session import Session

REGISTER_PAUSE_SECONDS = 0.5


class Worker:
    """A worker of one group. Times are in seconds. docs/workers.md describes the options."""

    def __init__(
        self,
        endpoints: str,
        group: str,
        name: str,
        value: Mapping[str, object] | None = None,
        *,
        data: Path | None = None,
        disk: Callable[[], tuple[int, int]] | None = None,
        ttl: int = 10,
        interval: float = 1,
        timeout: float = 30,
        waits_for_name: bool = False,
        access: Access | None = None,
    ) -> None:
        for text in group, name:
            if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", text):
                raise ValueError(f"the name {text!r} must match [A-Za-z0-9._-]{{1,128}}")
        if ttl < 5 or interval <= 0 or timeout <= 0:
            raise ValueError(f"ttl is {ttl} and must be at least 5; interval ({interval}) and timeout ({timeout}) must be positive")
        self.name, self.value, self.ttl, self.interval, self.timeout = name, dict(value or {}), ttl, interval, timeout
        self.waits_for_name = waits_for_name
        self.keys = Keys(endpoints, group, access, timeout=min(ttl / 5, 10))
        self.folder = Folder(data) if data else None
        has_volume = data is not None and "disk" not in self.value and volume(data)[0] > 0
        self.disk = disk or (partial(volume, data) if data and has_volume else None)
        self.measure_seconds = max(1, 10 * min(interval, 1))
        self.lease = 0
        self.is_stopping = False

    def run(self, callbacks: Callbacks) -> None:
        """Serves until `stop`. In the main thread, SIGINT and SIGTERM call that. Raises Refused if the first registration is refused."""
        signals = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
        handlers = {number: signal.signal(number, lambda *_: self.stop()) for number in signals}
        try:
            self.serve(callbacks)
        finally:
            for number, handler in handlers.items():
                signal.signal(number, handler)
        for _ in self.keys.members:  # The work has stopped, so other workers need not wait for the TTL.
            with suppress(OSError):
                self.revoke()

    def stop(self) -> None:
        """Makes `run` stop all replicas, end the worker's key and return. Any thread may call it."""
        self.is_stopping = True

    def serve(self, callbacks: Callbacks) -> None:
        is_first, has_failed = True, False
        while not self.is_stopping:
            try:
                session = self.register(callbacks, self.waits_for_name or not is_first)
            except OSError as error:
                if is_first and isinstance(error, Refused):
                    raise
                if not has_failed:
                    log.warning("%s cannot register, trying again: %s", self.name, error)
                has_failed = True
                sleep(REGISTER_PAUSE_SECONDS)
            else:
                is_first = has_failed = False
                session.run()

    def register(self, callbacks: Callbacks, waits: bool) -> Session:
        self.revoke()  # It is the lease of the last session, or of an attempt whose reply was lost.
        key, value = f"workers/{self.name}", self.value | ({"data_id": self.folder.data_id()} if self.folder else {})
        if self.keys.get(key) is None:
            if self.disk:
                value["disk"] = self.read_disk()
            granted = monotonic()
            self.lease = int(self.keys.call("lease/grant", {"TTL": self.ttl})["ID"])
            reply = self.keys.call("kv/txn", self.keys.put_if(self.keys.created(key, 0), key, value, lease=self.lease))
            if reply.get("succeeded"):
                return Session(self, callbacks, value, int(reply["header"]["revision"]), granted)
        raise (OSError if waits else Refused)(f"the name {self.name} is in use; after a crash it is free within {self.ttl} s")

    def read_disk(self) -> Json:
        try:
            total, free = map(int, self.disk() if self.disk else (0, 0))
        except Exception as error:
            raise OSError(f"cannot measure the disk: {error!r}") from error
        if total <= 0:
            raise OSError(f"cannot measure the disk: the total is {total} and must be positive")
        return {"total": total, "free": max(0, min(free, total))}

    def revoke(self) -> None:
        try:
            if self.lease:
                self.keys.call("lease/revoke", {"ID": self.lease})
        except OSError as error:
            if "lease not found" not in str(error):
                raise
        self.lease = 0
