"""The callbacks for one segment: they run its server as primary or as mirror, and probe it.

Invariant: a commit waits for every mirror in the primary's report. So a mirror enters `synchronous_standby_names`
before it enters the report, and leaves the report first. This also fences a deposed primary: its successor was in
its report, and confirms none of its commits.
"""
import logging
import math
from collections.abc import Mapping
from time import monotonic
from typing import Any

from conclave_worker import Replica
from server import Heartbeat, Server, query

log = logging.getLogger(__name__)

# A server that answers no probe for this time is killed. A mirror that confirms no WAL for this time is out of sync.
SILENT_SECONDS = 10

# A primary may recover for this time before it takes its first write.
RECOVERY_SECONDS = 600

# A primary that can take writes waits this long for the mirrors that were in sync before it.
RECONNECT_SECONDS = 5

# A mirror that does not stream for this time has diverged from the primary, or lacks WAL that the primary has removed.
# It may also be in a long recovery, so each copy doubles the time.
COPY_AFTER_SECONDS = 10

# A server that takes longer for a fast shutdown is killed.
STOP_SECONDS = 15


def address_of(worker: Mapping[str, Any], segment: str) -> tuple[str, int]:
    """`segment-3` listens on the first port plus 3, so a group has only one set of segments."""
    return worker["address"], worker["first_port"] + int(segment.rpartition("-")[2])


class Segment:
    """An exception that leaves a callback makes the replica fail."""

    def __init__(self, host: str, server: Server) -> None:
        self.host, self.server = host, server
        self.started_for: Replica | None = None  # The role and epoch of the running server.
        self.started_at = self.answered_at = 0.0
        self.writable_at: float | None = None  # Primary: the time of its first write.
        self.awaited: frozenset[str] = frozenset()  # Primary: the mirrors of its predecessor that do not stream yet.
        self.synchronous: frozenset[str] = frozenset()  # Primary: the mirrors that commits wait for.
        self.synchronous_from: str | None = None  # Primary: all commits after this WAL position have waited for them.
        self.goals: dict[str, tuple[int, float]] = {}  # Primary: the WAL position that a mirror owes, and the time when it reached the last.
        self.streamed_at = 0.0  # Mirror: the time of its start, or of the last proof that it streams.
        self.copy_after_seconds = COPY_AFTER_SECONDS
        self.may_have_diverged = True  # Mirror: it has neither streamed nor got a copy since its start.

    def stop(self, replica: Replica) -> None:
        deadline = monotonic() + STOP_SECONDS
        self.server.stop(lambda: monotonic() < deadline and replica.seconds_left() > 0.5)
        self.started_for = None

    def prepare(self, replica: Replica) -> None:
        replica.set_serving(False)
        self.stop(replica)
        if not self.server.generation():
            if not replica.is_new:
                raise OSError(f"the data are missing in {self.server.folder}")
            self.server.create(replica.heartbeat)

    def lead(self, replica: Replica) -> None:
        if self.started_for is not replica:
            self.awaited = self.synchronous = replica.in_sync
            self.writable_at, self.synchronous_from, self.goals = None, None, {}
            self.server.start_as_primary(self.synchronous)
            self.started_for, self.started_at, self.answered_at = replica, monotonic(), monotonic()
            log.info("%s: primary in epoch %d", replica.shard, replica.epoch)
        self.server.check()
        try:
            self.server.promote(replica.heartbeat)
            self.track_mirrors(replica)
            self.answered_at = monotonic()
        except OSError as error:
            is_recovering = self.writable_at is None and monotonic() < self.started_at + RECOVERY_SECONDS
            self.note_answer(is_recovering and self.server.answers(replica.heartbeat), str(error))

    def note_answer(self, has_answered: bool, reason: str) -> None:
        if has_answered:
            self.answered_at = monotonic()
        elif monotonic() > self.answered_at + SILENT_SECONDS:
            self.server.kill()
            raise TimeoutError(f"the server was silent for {SILENT_SECONDS} s: {reason}")

    def track_mirrors(self, replica: Replica) -> None:
        """The query is also the probe. It writes to the WAL, so the set shrinks only on a server that can take a write."""
        write = "set synchronous_commit = local; do $$ begin perform pg_logical_emit_message(true, 'probe', ''); end $$"
        has_all = f"sync_state = 'sync' and replay_lsn >= '{self.synchronous_from}'" if self.synchronous_from else "false"
        positions = "pg_current_wal_flush_lsn() - '0/0', coalesce(flush_lsn - '0/0', 0)"
        sql = f"{write}; select application_name, {has_all}, {positions} from pg_stat_replication where state = 'streaming'"
        rows = query(self.server.address, sql, replica.heartbeat)
        self.writable_at = self.writable_at or monotonic()
        streaming = replica.replicas & self.confirming(rows)
        waiting = self.awaited - streaming if monotonic() < self.writable_at + RECONNECT_SECONDS else frozenset()
        self.awaited = frozenset(name for name in waiting if replica.read(f"workers/{name}") is not None)
        mirrors = streaming | self.awaited
        in_sync = mirrors & self.synchronous & (replica.in_sync | {name for name, flag, _, _ in rows if flag == "t"})
        if in_sync != replica.in_sync:
            replica.set_in_sync(in_sync)
            log.info("%s: mirrors in sync: %s", replica.shard, ", ".join(sorted(in_sync)) or "none")
        if not self.awaited:
            self.server.fork_mark.unlink(missing_ok=True)
        if mirrors != self.synchronous or (mirrors - in_sync and not self.synchronous_from):
            self.wait_for(mirrors, replica)
        replica.set_serving(not self.awaited)

    def confirming(self, rows: list[list[str]]) -> set[str]:
        """The mirrors that keep confirming WAL. The state is also `streaming` while the network drops it."""
        self.goals = {name: self.goals.get(name, (int(written), -math.inf)) for name, _, written, _ in rows}
        for name, _, written, flushed in rows:
            if int(flushed) >= self.goals[name][0]:
                self.goals[name] = int(written), monotonic()
        return {name for name, (_, reached_at) in self.goals.items() if monotonic() < reached_at + SILENT_SECONDS}

    def wait_for(self, mirrors: frozenset[str], replica: Replica) -> None:
        """Makes commits wait for all of these mirrors."""
        self.server.configure_primary(mirrors)
        self.synchronous, self.synchronous_from = mirrors, None
        if mirrors:
            # Sessions learn from the checkpointer that they must wait. It reads the settings before a checkpoint.
            query(self.server.address, "checkpoint", self.probe_meanwhile(replica), RECOVERY_SECONDS)
            self.synchronous_from = query(self.server.address, "select pg_current_wal_flush_lsn()", replica.heartbeat)[0][0]

    def probe_meanwhile(self, replica: Replica) -> Heartbeat:
        """A heartbeat for a long query that ends it if the server hangs."""
        def heartbeat() -> None:
            replica.heartbeat()
            if monotonic() > self.answered_at + 1:
                self.note_answer(self.server.answers(replica.heartbeat), "pg_isready got no response")

        return heartbeat

    def mirror(self, replica: Replica) -> bool:
        """A running mirror stays up while the segment has no primary, for the last WAL of the old one."""
        if self.server.is_running():
            self.note_answer(self.server.answers(replica.heartbeat), "pg_isready got no response")
        elif self.started_for is replica and not self.may_have_diverged:
            self.server.check()
        worker = replica.read(f"workers/{replica.primary}") if replica.primary else None
        if worker is None:
            return False
        primary = address_of(worker, replica.shard)
        try:
            states = query(primary, f"select state from pg_stat_replication where application_name = '{self.host}'", replica.heartbeat)
        except OSError:
            self.streamed_at = monotonic()  # The primary is down, which says nothing about this mirror's data.
            return False
        if self.started_for is replica and self.server.is_running() and (["streaming"] in states or ["catchup"] in states):
            self.streamed_at, self.copy_after_seconds, self.may_have_diverged = monotonic(), COPY_AFTER_SECONDS, False
            return ["streaming"] in states
        self.catch_up(replica, primary)
        return False

    def catch_up(self, replica: Replica, primary: tuple[str, int]) -> None:
        is_started = self.started_for is replica
        if is_started and monotonic() < self.streamed_at + self.copy_after_seconds:
            return
        self.stop(replica)
        needs_copy = is_started or not self.server.generation() or self.server.fork_mark.exists()
        needs_copy = needs_copy or self.server.has_diverged(primary, replica.heartbeat)
        self.may_have_diverged = not needs_copy
        if needs_copy:
            self.server.copy(primary, replica.heartbeat)
            log.info("%s: copied all data from %s", replica.shard, replica.primary)
            self.copy_after_seconds *= 2
        self.server.start_as_mirror(primary, self.host)
        self.started_for, self.streamed_at, self.answered_at = replica, monotonic(), monotonic()
        log.info("%s: mirror of %s in epoch %d", replica.shard, replica.primary, replica.epoch)
