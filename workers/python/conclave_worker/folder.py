"""The library's files in the data folder of a stateful worker: the data ID, and a mark for each replica. It knows no session."""
import os
import uuid
from pathlib import Path

from .keys import Item

# A restore of Conclave raises the revision by at least this number.
RESTORE_REVISIONS = 1_000_000_000


class Folder:
    """A mark holds the revision of an assignment under which the replica was good."""

    def __init__(self, data: Path) -> None:
        self.marks = data / ".conclave" / "shards"
        self.marks.mkdir(parents=True, exist_ok=True)
        self.id_file = data / ".conclave" / "data_id"

    def data_id(self) -> str:
        """The ID must survive a power cut: under a new one, all replicas are out of sync."""
        if not self.id_file.exists():
            new = self.id_file.with_suffix(".new")
            self.marks.mkdir(parents=True, exist_ok=True)
            new.write_text(uuid.uuid4().hex)
            sync(new)
            new.rename(self.id_file)
            for folder in self.id_file.resolve().parents[:3]:
                sync(folder)
        return self.id_file.read_text().strip()

    def shards(self) -> list[str]:
        return sorted(path.name for path in self.marks.iterdir())

    def mark(self, shard: str, revision: int) -> None:
        (self.marks / shard).write_text(str(revision))

    def unmark(self, shard: str) -> None:
        (self.marks / shard).unlink(missing_ok=True)

    def is_surplus(self, worker: str, shard: Item) -> bool:
        """Whether other workers hold all replicas of the same shard: not of a group that was created again, or restored."""
        mark = (self.marks / shard.name).read_text()
        is_same = mark.isdecimal() and shard.create_revision <= int(mark) < shard.mod_revision < int(mark) + RESTORE_REVISIONS
        replicas, in_sync = (set(shard.value.get(name) or ()) for name in ("replicas", "in_sync"))
        return is_same and bool(shard.value.get("primary")) and worker not in replicas and replicas <= in_sync


def sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
