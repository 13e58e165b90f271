"""One replica of a segment follows its assignment: rules 2 to 4 of docs/placement.md.

Invariant: a commit waits for every mirror in the primary's report. So a mirror enters `synchronous_standby_names`
before it enters the report, and leaves the report first. This also fences a deposed primary: its successor was in
its report, and confirms none of its commits.
"""
import logging
import time

from gateway import Gateway, Item
from server import Server, query

log = logging.getLogger(__name__)

# A mirror that does not stream for this time has diverged from the primary, or lacks WAL that the primary has removed.
# It may also be in a long recovery, so each copy doubles the time.
COPY_AFTER_SECONDS = 10


class Replica:
    """Each call of `step` goes on from the present state, also after an OSError."""

    def __init__(self, gateway: Gateway, host: str, registered: int, segment: str, server: Server) -> None:
        self.gateway, self.host, self.registered, self.segment, self.server = gateway, host, registered, segment, server
        self.started_as: tuple[str, int] | None = None  # The role and epoch of the running server.
        self.reported = 0  # The revision of the last assignment that has a report.
        self.in_sync: set[str] = set()  # Primary: the mirrors in the last report.
        self.synchronous: set[str] = set()  # Primary: the mirrors that commits wait for.
        self.synchronous_from: str | None = None  # Primary: all commits after this WAL position have waited for them.
        self.streamed_at = 0.0  # Mirror: the time of its start, or of the last proof that it streams.
        self.copy_after_seconds = COPY_AFTER_SECONDS

    def step(self) -> None:
        assignment = self.gateway.get(f"assignments/{self.host}/{self.segment}")
        if assignment is None or assignment.mod_revision < self.registered:
            self.stop()
        elif assignment.value["role"] == "primary":
            self.lead(assignment)
        elif assignment.value["role"] == "secondary":
            self.mirror(assignment)
        else:
            self.stop()
            self.server.delete()
            self.report_once(assignment)

    def stop(self) -> None:
        self.server.stop()
        self.started_as = None

    def lead(self, assignment: Item) -> None:
        role = ("primary", assignment.value["epoch"])
        if self.started_as != role:
            self.stop()
            if not self.server.generation():
                if self.shard_in_sync():
                    raise RuntimeError(f"the data of {self.segment} are missing: start this host under a new name")
                self.server.create()
            self.report(assignment, set())
            self.server.start_as_primary()
            self.started_as, self.synchronous, self.synchronous_from = role, set(), None
            log.info("%s: primary in epoch %d", self.segment, role[1])
        elif not self.server.is_running():
            raise RuntimeError(f"the primary of {self.segment} has ended: see {self.server.folder / 'log'}")
        else:
            self.server.promote()
            self.track_mirrors(assignment)

    def track_mirrors(self, assignment: Item) -> None:
        has_all = f"sync_state = 'sync' and replay_lsn >= '{self.synchronous_from}'" if self.synchronous_from else "false"
        sql = f"select application_name, {has_all} from pg_stat_replication where state = 'streaming'"
        rows = query(self.server.address, sql)
        streaming = {name for name, _ in rows} & set(assignment.value["replicas"])
        in_sync = streaming & self.synchronous & (self.in_sync | {name for name, flag in rows if flag == "t"})
        if in_sync != self.in_sync or self.synchronous - streaming or self.reported != assignment.mod_revision:
            self.report(assignment, in_sync)
            log.info("%s: mirrors in sync: %s", self.segment, ", ".join(sorted(in_sync)) or "none")
        if streaming != self.synchronous or (streaming and not self.synchronous_from):
            self.wait_for(streaming)

    def wait_for(self, mirrors: set[str]) -> None:
        """Makes commits wait for all of these mirrors."""
        names = ", ".join(f'"{name}"' for name in sorted(mirrors))
        self.server.configure(synchronous_standby_names=f"FIRST {len(mirrors)} ({names})" if mirrors else "")
        self.synchronous, self.synchronous_from = mirrors, None
        if mirrors:
            # Sessions learn from the checkpointer that they must wait. It reads the settings before a checkpoint.
            query(self.server.address, "checkpoint")
            self.synchronous_from = query(self.server.address, "select pg_current_wal_flush_lsn()")[0][0]

    def mirror(self, assignment: Item) -> None:
        role = ("secondary", assignment.value["epoch"])
        if self.started_as is not None and self.started_as[0] == "primary":
            self.stop()
        if assignment.value["primary"] is None:  # A running mirror stays up for the last WAL of the old primary.
            self.report_once(assignment)
        elif self.started_as == role and self.server.is_running() and self.host in self.shard_in_sync():
            self.streamed_at, self.copy_after_seconds = time.monotonic(), COPY_AFTER_SECONDS
            self.report_once(assignment)
        else:
            self.catch_up(assignment, role)

    def catch_up(self, assignment: Item, role: tuple[str, int]) -> None:
        primary = self.gateway.address(assignment.value["primary"], self.segment)
        try:
            states = query(primary, f"select state from pg_stat_replication where application_name = '{self.host}'")
        except OSError:
            self.streamed_at = time.monotonic()  # The primary is down, which says nothing about this mirror's data.
            raise
        is_started = self.started_as == role
        if is_started and self.server.is_running() and (["streaming"] in states or ["catchup"] in states):
            self.streamed_at = time.monotonic()
            if ["streaming"] in states:
                self.report_once(assignment)
            return
        if not self.server.generation() or (is_started and time.monotonic() > self.streamed_at + self.copy_after_seconds):
            self.server.copy(primary)
            log.info("%s: copied all data from %s", self.segment, assignment.value["primary"])
            self.copy_after_seconds *= 2
        elif is_started:
            return
        self.server.start_as_mirror(primary, self.host)
        self.started_as, self.streamed_at = role, time.monotonic()
        log.info("%s: mirror of %s in epoch %d", self.segment, assignment.value["primary"], role[1])

    def shard_in_sync(self) -> list[str]:
        shard = self.gateway.get(f"shards/{self.segment}")
        return shard.value["in_sync"] if shard else []

    def report_once(self, assignment: Item) -> None:
        if self.reported != assignment.mod_revision:
            self.report(assignment, None)

    def report(self, assignment: Item, mirrors: set[str] | None) -> None:
        key = f"reports/{self.host}/{self.segment}"
        report = {"role": assignment.value["role"], "epoch": assignment.value["epoch"]}
        if mirrors is not None:
            report["in_sync"] = sorted({self.host, *mirrors})
        last = self.gateway.get(key)
        unchanged = {
            f"assignments/{self.host}/{self.segment}": assignment.mod_revision,
            f"workers/{self.host}": self.registered,
            key: last.mod_revision if last else 0,  # A request that has timed out must not overwrite a later report.
        }
        self.reported = 0  # If the outcome stays unknown, the next step reports again.
        if not self.gateway.put_if(key, report, unchanged):
            raise OSError("the report is refused: the assignment has changed")
        self.reported, self.in_sync = assignment.mod_revision, mirrors or set()
