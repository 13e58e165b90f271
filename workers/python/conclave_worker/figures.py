"""The figures `disk` and `bytes`, and when a new one is worth a write. It knows no session."""
import shutil
from pathlib import Path

from .keys import Json

# Conclave counts a finished copy twice until `disk` has changed two times. So an idle disk is written too, after this many measurements.
REFRESH_MEASUREMENTS = 6

SMALLEST_CHANGE_BYTES = 1 << 20


def volume(folder: Path) -> tuple[int, int]:
    """The total and the free bytes. As in df, blocks that are reserved for root count in neither."""
    usage = shutil.disk_usage(folder)
    return usage.used + usage.free, usage.free


def next_disk(old: Json, new: Json, is_due: bool) -> Json | None:
    """The figure to write, if any. Conclave takes an equal figure for no measurement, so the result differs from `old`."""
    if not is_due and all(abs(new[name] - old[name]) <= new["total"] // 1000 for name in new):
        return None
    return new if new != old else new | {"free": abs(new["free"] - 1)}


def next_bytes(old: int | None, new: int) -> int:
    return old if old is not None and abs(new - old) <= max(old // 100, SMALLEST_CHANGE_BYTES) else new
