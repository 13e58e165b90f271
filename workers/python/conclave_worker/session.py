"""One registration: its lease, its assignments and its reports. It knows no callback.

Invariant: no report overtakes a later one. Each compares the `mod_revision` of the worker's key, and that key is
written again after a request whose outcome is unknown.
"""
from __future__ import annotations

import threading
from collections.abc import Callable
from itertools import islice
from time import monotonic, sleep
from typing import TYPE_CHECKING

from .figures import REFRESH_MEASUREMENTS, next_disk
from .keys import Item, Json, Refused
from .replica import RETRY_SECONDS, Callbacks, Slot, fatal, log

if TYPE_CHECKING:
    from .worker import Worker

# Parts of the TTL, counted from the last keep-alive that was answered: primaries begin to stop, and must have stopped.
STOP_AFTER, STOPPED_AFTER = 0.7, 0.95

# Another primary may already serve once the key has ended.
LATE_STOP_SECONDS = 2

REPORTS_PER_TRANSACTION = 60
CHECK_SECONDS = 0.1
SWEEP_SECONDS = 10


class Session:
    def __init__(self, worker: Worker, callbacks: Callbacks, value: Json, registered: int, granted: float) -> None:
        self.worker, self.callbacks, self.value, self.registered = worker, callbacks, value, registered
        self.keys, self.folder, self.lease, self.key = worker.keys, worker.folder, worker.lease, f"workers/{worker.name}"
        self.lock = threading.RLock()
        self.slots: dict[str, Slot] = {}
        self.queued: dict[Slot, None] = {}
        self.has_queued = threading.Event()
        self.batch_size = REPORTS_PER_TRANSACTION
        self.key_revision = registered  # 0: a report may still be under way.
        self.valid_until, self.lease_end = granted + STOP_AFTER * worker.ttl, granted + STOPPED_AFTER * worker.ttl
        self.is_ending = self.is_over = self.has_new_disk = False
        self.measurements = 0  # Since the last write of `disk`.

    def run(self) -> None:
        """Returns once the session has ended and all work has stopped."""
        steps = [(self.renew, min(1, self.worker.ttl / 10)), (self.watch, RETRY_SECONDS), (self.send_reports, 0), (self.sweep, SWEEP_SECONDS)]
        if self.worker.disk:
            steps.append((self.measure_disk, 0))
        for step in steps:
            self.spawn(self.repeat, *step)
        while not self.is_over:
            sleep(CHECK_SECONDS)
            with self.lock:
                if self.worker.is_stopping:
                    self.end("")
                self.is_valid()
                now = monotonic()
                for slot in self.slots.values():
                    slot.check_deadlines(now)
                self.is_over = self.is_ending and not self.slots

    def spawn(self, function: Callable[..., None], *arguments: object) -> None:
        def guarded() -> None:
            try:
                function(*arguments)
            except BaseException as error:  # noqa: BLE001 - a worker must not stay registered without one of its threads
                fatal(repr(error))

        threading.Thread(target=guarded, daemon=True).start()

    def repeat(self, step: Callable[[], None], pause_seconds: float) -> None:
        has_failed = False
        while not self.is_over:
            try:
                step()
                has_failed = False
            except OSError as error:
                if not has_failed and not self.is_over:
                    log.warning("trying again: %s", error)
                has_failed = True
            sleep(RETRY_SECONDS if has_failed else pause_seconds)

    def is_valid(self) -> bool:
        if monotonic() > self.valid_until:
            self.end("no member has renewed the lease")
        return not self.is_ending

    def end(self, reason: str) -> None:
        with self.lock:
            if self.is_ending:
                return
            self.is_ending = True
            if monotonic() > self.lease_end:  # The process was paused.
                self.lease_end = monotonic() + LATE_STOP_SECONDS
            for slot in self.slots.values():
                slot.assign(None)
        if reason:
            log.warning("%s stops all replicas, and registers again: %s", self.worker.name, reason)

    def renew(self) -> None:
        sent = monotonic()
        ttl = min(self.worker.ttl, int(self.keys.call("lease/keepalive", {"ID": self.lease})["result"].get("TTL", 0)))
        key = self.keys.get(self.key) if ttl > 0 else None
        with self.lock:
            if key is not None and key.create_revision == self.registered:
                self.valid_until, self.lease_end = sent + STOP_AFTER * ttl, sent + STOPPED_AFTER * ttl
            else:
                self.end("its key has ended")
                self.lease_end = min(self.lease_end, monotonic() + LATE_STOP_SECONDS)

    def watch(self) -> None:
        for is_complete, items in self.keys.follow(f"assignments/{self.worker.name}"):
            with self.lock:
                if self.is_ending:
                    return
                changes: dict[str, Item | None] = {item.name: item if self.counts(item) else None for item in items}
                for shard, slot in self.slots.items() if is_complete else ():
                    if slot.assignment and slot.assignment.mod_revision:
                        changes.setdefault(shard, None)
            for shard, assignment in changes.items():
                self.assign(shard, assignment)

    def counts(self, item: Item) -> bool:
        is_known = item.value.get("role") in ("primary", "secondary", "drop") and isinstance(item.value.get("epoch"), int)
        return is_known and item.mod_revision > self.registered and item.name.strip(".") != ""

    def assign(self, shard: str, assignment: Item | None) -> None:
        with self.lock:
            if self.is_ending:
                return
            if shard in self.slots:
                self.slots[shard].assign(assignment)
                return
            if assignment is None:
                return
            slot = self.slots[shard] = Slot(self, assignment)
        self.spawn(slot.run)

    def sweep(self) -> None:
        """Drops data that have no assignment, because the worker was away for longer than the delay."""
        if self.folder is None:
            return
        for name in self.folder.shards():
            try:
                shard = None if name in self.slots else self.keys.get(f"shards/{name}")
            except Refused:
                return
            if shard is not None and self.folder.is_surplus(self.worker.name, shard):
                with self.lock:
                    if name not in self.slots:
                        log.info("%s: deleting data that other workers have replaced", name)
                        self.assign(name, Item(name, {"role": "drop", "epoch": 0}, 0, 0))

    def measure_disk(self) -> None:
        """It waits until the last figure is stored. Conclave relies on each figure being newer than the write before it."""
        sleep(self.worker.measure_seconds)
        if self.has_new_disk or self.is_over:
            return
        self.measurements += 1
        if disk := next_disk(self.value["disk"], self.worker.read_disk(), self.measurements >= REFRESH_MEASUREMENTS):
            with self.lock:
                self.value, self.measurements, self.has_new_disk = self.value | {"disk": disk}, 0, True
                self.has_queued.set()

    def queue(self, slot: Slot) -> None:
        """The caller holds the lock."""
        if slot.report is not None:
            self.queued[slot] = None
            self.has_queued.set()

    def send_reports(self) -> None:
        if not self.has_queued.wait(1):
            return
        with self.lock:
            value, has_new_disk = self.value, self.has_new_disk
        if has_new_disk or not self.key_revision:
            self.key_revision = 0
            # An eviction has moved the key to another lease, and it must stay there.
            rewrite = self.keys.put_if(self.keys.created(self.key, self.registered), self.key, value, ignore_lease=True)
            reply = self.keys.call("kv/txn", rewrite)
            if not reply.get("succeeded"):
                raise OSError(f"the key of {self.worker.name} has ended")
            self.key_revision = int(reply["header"]["revision"])
        with self.lock:
            if has_new_disk:
                self.has_new_disk = False
            slots = list(islice(self.queued, self.batch_size))
            for slot in slots:
                del self.queued[slot]
            if not self.queued and not self.has_new_disk:
                self.has_queued.clear()
            batch = [(it, it.assignment.mod_revision, it.report) for it in slots if it.assignment and it.assignment.mod_revision and it.report]
        try:
            if batch:
                self.send(batch)
        except OSError as error:
            if "too many operations" in str(error):
                self.batch_size = max(1, self.batch_size // 2)
            with self.lock:
                for slot in slots:
                    self.queue(slot)
            raise

    def send(self, batch: list[tuple[Slot, int, Json]]) -> None:
        """Each report is a transaction within the transaction, so one changed assignment holds no other report back."""
        keys, name, reports = self.keys, self.worker.name, []
        for slot, revision, report in batch:
            unchanged = keys.unchanged(f"assignments/{name}/{slot.shard}", revision)
            reports.append({"request_txn": keys.put_if(unchanged, f"reports/{name}/{slot.shard}", report)})
        key_revision, self.key_revision = self.key_revision, 0
        reply = keys.call("kv/txn", {"compare": [keys.unchanged(self.key, key_revision)], "success": reports})
        if not reply.get("succeeded"):
            raise OSError(f"the key of {name} has changed")
        self.key_revision = key_revision
        with self.lock:
            for (slot, _, report), response in zip(batch, reply["responses"], strict=True):
                if response["response_txn"].get("succeeded") and slot.report is report:
                    slot.is_stored, slot.required = True, slot.in_sync
                    slot.changed.notify_all()
