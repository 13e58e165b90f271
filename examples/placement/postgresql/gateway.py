"""A small client of the etcd API's JSON gateway, for the keys of one group. It needs only the standard library."""
import json
from base64 import b64decode, b64encode
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from typing import Any

TIMEOUT_SECONDS = 2


@dataclass(frozen=True)
class Item:
    """The JSON value of a key, with its lease and its last change."""

    value: dict[str, Any]
    lease: int
    mod_revision: int


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


class Gateway:
    """Keys are relative to the group's prefix. A call that fails raises OSError, and the next one asks another member."""

    def __init__(self, endpoints: str, group: str) -> None:
        self.members = endpoints.split(",")
        self.member = 0
        self.prefix = f"/conclave/placement/{group}/"

    def call(self, path: str, request: dict[str, Any]) -> dict[str, Any]:
        member = self.member
        connection = HTTPConnection(self.members[member], timeout=TIMEOUT_SECONDS)
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(request))
            response = connection.getresponse()
            reply: dict[str, Any] = json.load(response)
            if response.status != 200 or "error" in reply:
                raise OSError(reply)
            return reply
        except (OSError, HTTPException, ValueError) as error:
            self.member = (member + 1) % len(self.members)
            raise OSError(f"{path} failed at {self.members[member]}: {error}") from error
        finally:
            connection.close()

    def range(self, start: str, end: str) -> dict[str, Item]:
        reply = self.call("kv/range", {"key": encode(self.prefix + start), "range_end": encode(self.prefix + end)})
        items = {}
        for item in reply.get("kvs", []):
            name = b64decode(item["key"]).decode().rpartition("/")[2]
            value = json.loads(b64decode(item["value"]))
            items[name] = Item(value, int(item.get("lease", 0)), int(item["mod_revision"]))
        return items

    def children(self, folder: str) -> dict[str, Item]:
        """The keys below a folder, by the last part of their names."""
        return self.range(f"{folder}/", f"{folder}0")

    def get(self, key: str) -> Item | None:
        return next(iter(self.range(key, f"{key}\0").values()), None)

    def put_if(self, key: str, value: dict[str, Any], mod_revisions: dict[str, int], lease: int = 0) -> int:
        """Writes a key if these keys have these revisions; 0 stands for a missing key. Returns the new revision, or 0."""
        compare = [
            {"key": encode(self.prefix + other), "target": "MOD", "mod_revision": revision}
            for other, revision in mod_revisions.items()
        ]
        put = {"key": encode(self.prefix + key), "value": encode(json.dumps(value)), "lease": lease}
        reply = self.call("kv/txn", {"compare": compare, "success": [{"request_put": put}]})
        return int(reply["header"]["revision"]) if reply.get("succeeded") else 0

    def address(self, worker: str, segment: str) -> tuple[str, int]:
        """The host and port of a worker's replica of a segment."""
        item = self.get(f"workers/{worker}")
        if item is None:
            raise OSError(f"the host {worker} is absent")
        return item.value["address"], port_of(segment, item.value["first_port"])


def port_of(segment: str, first_port: int) -> int:
    """`segment-3` listens on the first port plus 3, so a group has only one set of segments."""
    return first_port + int(segment.rpartition("-")[2])
