"""A worker of Conclave's placement service. The application gives callbacks; see docs/workers.md."""
from .keys import Access, Keys, Refused
from .replica import Callbacks, Cancelled, Replica
from .worker import Worker

__all__ = ["Access", "Callbacks", "Cancelled", "Keys", "Refused", "Replica", "Worker"]
