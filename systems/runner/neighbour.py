"""A client of another protocol, which shows whether a large load disturbs the other users of a cluster."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from .coordinators import address
from .processes import http
from .trial import Trial


@contextmanager
def neighbour(trial: Trial) -> Iterator[None]:
    """Publishes configurations of Nacos through each running member meanwhile. None may fail, and their times are printed."""
    if trial.is_original:
        yield
        return
    is_done = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(publish, trial.coordinator.running(), is_done)
        try:
            yield
        finally:
            is_done.set()
        times = sorted(writer.result())
    print(f"          {len(times)} writes of a neighbour: median {times[len(times) // 2]:.0f} ms, longest {times[-1]:.0f} ms", flush=True)


def publish(servers: list[int], is_done: threading.Event) -> list[float]:
    milliseconds: list[float] = []
    while not milliseconds or not is_done.wait(0.02):
        url = f"http://{address('nacos', servers[len(milliseconds) % len(servers)])}/nacos/v1/cs/configs"
        began = time.monotonic()
        assert http(url, f"dataId=neighbour&group=DEFAULT_GROUP&content={len(milliseconds)}") == "true"
        milliseconds.append(1000 * (time.monotonic() - began))
    return milliseconds
