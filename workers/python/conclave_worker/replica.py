"""The callbacks, and the thread that calls them for one shard in the order of the rules. It sends no report itself.

Invariants: `primary` runs only after the report of its epoch is stored. Any other report follows the return of `stop`.
"""
from __future__ import annotations

import logging
import math
import os
import sys
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from time import monotonic
from typing import TYPE_CHECKING, NoReturn, TypeVar

from .figures import next_bytes
from .keys import Item, Json, Refused

if TYPE_CHECKING:
    from .session import Session

log = logging.getLogger("conclave_worker")
T = TypeVar("T")

RETRY_SECONDS = 0.2
FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 5, 300
REASON_CHARACTERS = 200


class Cancelled(Exception):
    """The role has ended. A callback lets this exception pass."""


@dataclass(frozen=True)
class Callbacks:
    """The calls for one shard come from one thread. An exception or a missed deadline makes the replica fail."""

    primary: Callable[[Replica], None]
    """Does one piece of work, or probes a server. It is called once per interval."""
    start: Callable[[Replica], None] = lambda _: None
    """Prepares a primary before its report. It must not serve."""
    secondary: Callable[[Replica], bool] = lambda _: True
    """Returns whether the replica has caught up. It is called once per interval."""
    stop: Callable[[Replica], None] = lambda _: None
    """Ends all work on the shard, within `seconds_left`."""
    drop: Callable[[Replica], None] = lambda _: None
    """Deletes the data."""
    size: Callable[[Replica], int] | None = None
    """Returns the bytes of the replica's data. After an exception the last size stays."""


def fatal(reason: str) -> NoReturn:
    """Python cannot end a thread, so only the end of the process prevents a second primary."""
    log.critical("fatal error, shutting down: %s", reason)
    os._exit(1)


def term(assignment: Item | None) -> tuple[str, int] | None:
    return (assignment.value["role"], assignment.value["epoch"]) if assignment else None


class Replica:
    """One role for one shard in one epoch."""

    def __init__(self, slot: Slot, assignment: Item) -> None:
        self._slot, self._assignment = slot, assignment
        self.shard: str = assignment.name
        self.role: str = assignment.value["role"]
        self.epoch: int = assignment.value["epoch"]
        self.primary: str | None = assignment.value.get("primary")
        self.cancelled = threading.Event()
        self._is_starting = False

    @property
    def replicas(self) -> frozenset[str]:
        """The workers of the shard. They can change within an epoch."""
        return frozenset((self._slot.assignment or self._assignment).value.get("replicas") or ())

    @property
    def in_sync(self) -> frozenset[str]:
        """The other workers that must have a write before the primary acknowledges it."""
        return self._slot.required

    @property
    def is_new(self) -> bool:
        """Whether the shard has never taken a write, so that `start` may create empty data."""
        return self._slot.is_new

    def set_in_sync(self, workers: Iterable[str]) -> None:
        """Returns once Conclave has the set. Add a worker after writes wait for it, and remove it before they stop waiting."""
        slot, others = self._slot, frozenset(workers) - {self._slot.session.worker.name}
        with slot.changed:
            if self.cancelled.is_set():
                raise Cancelled
            slot.in_sync, slot.required = others, slot.required | others
            slot.report_and_wait(self)

    def set_serving(self, is_serving: bool) -> None:
        """A primary that needs time passes False in `start`, and True once it serves. Its group is not green meanwhile."""
        with self._slot.changed:
            self._is_starting = not is_serving
            if self._slot.report is not None:
                self._slot.set_report(self)

    def heartbeat(self) -> None:
        """Starts the deadline of a long callback again. Raises Cancelled if the role has ended."""
        with self._slot.deadline_lock:
            if self.cancelled.is_set():
                raise Cancelled
            if self._slot.deadline < math.inf:
                self._slot.deadline = monotonic() + self._slot.session.worker.timeout

    def seconds_left(self) -> float:
        """The time until the callback's deadline, or until a primary must have stopped."""
        return min(self._slot.deadline, self._slot.session.lease_end if self._slot.may_serve else math.inf) - monotonic()

    def read(self, key: str) -> Json | None:
        """The value of a key of the group, such as `workers/w2`. It waits for a member that answers."""
        while not self.cancelled.is_set():
            try:
                item = self._slot.session.keys.get(key)
                return item.value if item else None
            except Refused:
                raise
            except OSError:
                self.cancelled.wait(RETRY_SECONDS)
        raise Cancelled


class Slot:
    """Follows the assignments of one shard. The session's lock guards the fields that other threads change."""

    def __init__(self, session: Session, assignment: Item) -> None:
        self.session, self.callbacks, self.shard = session, session.callbacks, assignment.name
        self.changed = threading.Condition(session.lock)
        self.assignment: Item | None = assignment
        self.replica = Replica(self, assignment)
        self.report: Json | None = None  # The report that is true now.
        self.is_stored = False  # Whether Conclave has that report.
        self.deadline = math.inf
        self.deadline_lock = threading.Lock()  # With the session's lock, the calls of many shards would queue ahead of the keep-alive.
        self.failure = ""
        self.is_running = self.may_serve = self.is_new = False
        self.in_sync, self.in_sync_epoch = frozenset[str](), 0
        self.required = self.in_sync  # It also has the workers that Conclave may still count as in sync.
        self.pause_seconds = FIRST_PAUSE_SECONDS
        self.bytes: int | None = None
        self.measured = -math.inf

    def assign(self, assignment: Item | None) -> None:
        """The caller holds the lock."""
        if assignment == self.assignment:
            return
        self.assignment = assignment
        if term(assignment) != (self.replica.role, self.replica.epoch):
            self.report = None
            self.cancel()
        elif self.report and "failed" in self.report:
            self.report = None  # Conclave asks for another attempt.
        self.session.queue(self)
        self.changed.notify_all()

    def cancel(self) -> None:
        with self.deadline_lock:
            if not self.replica.cancelled.is_set() and self.deadline < math.inf:
                self.deadline = monotonic() + self.session.worker.timeout
            self.replica.cancelled.set()
        self.changed.notify_all()

    def check_deadlines(self, now: float) -> None:
        """The caller holds the lock."""
        if self.may_serve and now > self.session.lease_end:
            fatal(f"the primary of {self.shard} has not stopped before the end of the lease")
        if now > self.deadline:
            if self.replica.cancelled.is_set():
                fatal(f"a callback of {self.shard} has not returned {self.session.worker.timeout} s after its cancellation")
            self.failure = f"a callback has missed its deadline of {self.session.worker.timeout} s"
            self.cancel()

    def run(self) -> None:
        while True:
            with self.changed:
                assignment = self.assignment
                if assignment is not None:
                    self.replica, self.report, self.failure = Replica(self, assignment), None, ""
                    self.measured = -math.inf
                elif not self.is_running:
                    del self.session.slots[self.shard]
                    return
            if assignment is None:
                self.stop()
            else:
                self.follow(self.replica, assignment)

    def follow(self, replica: Replica, assignment: Item) -> None:
        try:
            {"primary": self.lead, "secondary": self.mirror, "drop": self.drop}[replica.role](replica, assignment)
        except BaseException as error:  # noqa: BLE001 - every error of a callback becomes a report
            if not replica.cancelled.is_set():
                self.failure = f"{type(error).__name__}: {error}"
        if self.may_serve or self.failure:
            self.stop()
        if self.failure:
            log.warning("%s has failed as %s: %s", self.shard, replica.role, self.failure)
            with self.changed:
                self.set_report(replica, self.failure)
                # A failed primary has given its role up, so only Conclave starts it again.
                self.changed.wait_for(lambda: self.report is None, None if replica.role == "primary" else self.pause_seconds)
            self.pause_seconds = min(2 * self.pause_seconds, LONGEST_PAUSE_SECONDS)

    def lead(self, replica: Replica, assignment: Item) -> None:
        self.is_running = True
        if self.session.folder and self.in_sync_epoch != replica.epoch:
            self.inherit(replica, assignment)
        self.may_serve = True
        self.call(self.callbacks.start)
        self.mark(assignment)
        self.is_new = False
        self.measure(replica)  # The first report lets copies start, so it needs the size.
        self.report_and_wait(replica)
        while self.session.is_valid() and not replica.cancelled.is_set():
            self.call(self.callbacks.primary)
            if self.measure(replica):
                self.set_report(replica)
            replica.cancelled.wait(self.session.worker.interval)

    def inherit(self, replica: Replica, assignment: Item) -> None:
        """A new primary starts with the stored in-sync set. So the role can go back if it fails."""
        stored, name = assignment.value.get("in_sync"), self.session.worker.name
        if stored is None:
            try:
                shard = replica.read(f"shards/{self.shard}") or {}
            except Refused:
                shard = {}
            stored = shard.get("in_sync", []) if shard.get("epoch") == replica.epoch else [name]
        self.in_sync, self.in_sync_epoch = frozenset(stored) - {name}, replica.epoch
        self.required = self.in_sync
        # A leader of an older release puts this worker into the set after a failed `start`.
        self.is_new = not stored or (self.is_new and not self.in_sync)

    def mirror(self, replica: Replica, assignment: Item) -> None:
        self.is_running, self.is_new = True, self.is_new and replica.primary is None
        is_marked = False
        if replica.primary is None:
            self.set_report(replica)
        while not replica.cancelled.is_set():
            if self.call(self.callbacks.secondary) and replica.primary is not None:
                if not is_marked:
                    self.mark(assignment)
                is_marked, self.pause_seconds = True, FIRST_PAUSE_SECONDS
                self.measure(replica)
                self.set_report(replica)
            elif replica.primary is not None:
                self.report = None
            replica.cancelled.wait(self.session.worker.interval)

    def drop(self, replica: Replica, assignment: Item) -> None:
        if self.is_running:
            self.is_running = False
            self.call(self.callbacks.stop)
        self.call(self.callbacks.drop)
        self.bytes = None
        if self.session.folder:
            self.session.folder.unmark(self.shard)
        with self.changed:
            if assignment.mod_revision == 0 and self.assignment is assignment:  # Nobody waits for the drop of surplus data.
                self.assign(None)
            self.set_report(replica)
        replica.cancelled.wait()

    def stop(self) -> None:
        self.replica.cancelled.set()
        try:
            if self.is_running:
                self.call(self.callbacks.stop)
        except BaseException as error:  # noqa: BLE001 - the thread must go on, or the process must end
            if self.may_serve:
                fatal(f"the primary of {self.shard} cannot be stopped: {error!r}")
            log.warning("%s cannot be stopped: %r", self.shard, error)
        self.is_running = self.may_serve = False

    def call(self, callback: Callable[[Replica], T]) -> T:
        with self.deadline_lock:
            self.deadline = monotonic() + self.session.worker.timeout
        try:
            return callback(self.replica)
        finally:
            with self.deadline_lock:
                self.deadline = math.inf

    def measure(self, replica: Replica) -> bool:
        """Asks for the size, if that is due. Returns whether it has asked."""
        if not self.callbacks.size or replica.cancelled.is_set() or monotonic() < self.measured + self.session.worker.measure_seconds:
            return False
        try:
            self.bytes = next_bytes(self.bytes, min(max(0, int(self.call(self.callbacks.size))), sys.maxsize))
        except Exception as error:  # noqa: BLE001 - a replica works without its size
            if not replica.cancelled.is_set():
                log.warning("cannot measure %s: %r", self.shard, error)
        self.measured = monotonic()
        return True

    def mark(self, assignment: Item) -> None:
        if self.session.folder:
            self.session.folder.mark(self.shard, assignment.mod_revision)

    def set_report(self, replica: Replica, failure: str = "") -> None:
        report: Json = {"role": replica.role, "epoch": replica.epoch}
        with self.changed:
            if replica.role == "primary" and self.session.folder:
                # An empty set keeps the shard new after a failed `start`.
                report["in_sync"] = [] if failure and self.is_new else sorted({self.session.worker.name, *self.in_sync})
            if self.bytes is not None:
                report["bytes"] = self.bytes
            if failure:
                report["failed"] = failure[:REASON_CHARACTERS].encode(errors="replace").decode()
            elif replica.role == "primary" and replica._is_starting:
                report["starting"] = True
            is_due = term(self.assignment) == (replica.role, replica.epoch) and (failure or not replica.cancelled.is_set())
            if is_due and report != self.report:
                self.report, self.is_stored = report, False
                self.session.queue(self)

    def report_and_wait(self, replica: Replica) -> None:
        with self.changed:
            self.set_report(replica)
            while not replica.cancelled.is_set():
                if self.is_stored:
                    return
                self.changed.wait()
        raise Cancelled
