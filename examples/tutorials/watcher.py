"""A watcher that keeps a copy of the keys below config/ in copy.json. Usage: watcher.py HOST:PORT,HOST:PORT,...

It uses etcd's JSON gateway, where keys and values are in Base64. docs/tutorials/watch.md explains it.
"""
import itertools
import json
import os
import sys
import time
from base64 import b64decode, b64encode
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPException
from typing import Any, TypedDict

# A prefix is a range of keys, and "0" is the character after "/".
PREFIX = {"key": b64encode(b"config/").decode(), "range_end": b64encode(b"config0").decode()}


class Copy(TypedDict):
    """The keys as they were at one revision."""

    revision: int
    keys: dict[str, str]


def call(member: str, path: str, request: dict[str, Any]) -> Iterator[Any]:
    """Sends a request, and yields each line of the response."""
    connection = HTTPConnection(member)
    try:
        connection.request("POST", path, json.dumps(request))
        for line in connection.getresponse():
            response = json.loads(line)
            if "error" in response or "code" in response:
                raise ConnectionError(response)
            yield response.get("result", response)
    finally:
        connection.close()
    raise ConnectionError("the member ended the stream")


def decode(pair: dict[str, str]) -> tuple[str, str]:
    return b64decode(pair["key"]).decode(), b64decode(pair.get("value", "")).decode()


def save(copy: Copy) -> None:
    """Replaces the file in one step, so that the keys and the revision always belong together."""
    with open("copy.json.new", "w") as file:
        json.dump(copy, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace("copy.json.new", "copy.json")


def read_all(member: str) -> None:
    """Starts a fresh copy."""
    response = next(call(member, "/v3/kv/range", PREFIX))
    copy = Copy(revision=int(response["header"]["revision"]), keys=dict(map(decode, response.get("kvs", []))))
    save(copy)
    print(f"read all keys at revision {copy['revision']}", flush=True)


def apply(copy: Copy, event: dict[str, Any]) -> str:
    """Changes the copy, and returns a line for the log."""
    key, value = decode(event["kv"])
    copy["revision"] = int(event["kv"]["mod_revision"])
    if event.get("type") == "DELETE":
        del copy["keys"][key]
        return f"revision {copy['revision']}: delete {key}"
    copy["keys"][key] = value
    return f"revision {copy['revision']}: put {key} = {value}"


def follow(member: str) -> None:
    """Applies all changes after the saved revision. Returns if the cluster no longer has them."""
    with open("copy.json") as file:
        copy: Copy = json.load(file)
    start = copy["revision"] + 1
    for response in call(member, "/v3/watch", {"create_request": {**PREFIX, "start_revision": start}}):
        if "compact_revision" in response:
            print(f"the history before revision {response['compact_revision']} is compacted", flush=True)
            return
        if response.get("created"):
            print(f"watching {member} from revision {start}", flush=True)
        if lines := [apply(copy, event) for event in response.get("events", [])]:
            save(copy)
            print("\n".join(lines), flush=True)


def main(addresses: str) -> None:
    for member in itertools.cycle(addresses.split(",")):
        try:
            if not os.path.exists("copy.json"):
                read_all(member)
            while True:
                follow(member)
                read_all(member)
        except (ConnectionError, HTTPException):
            print(f"lost {member}", flush=True)
            time.sleep(0.5)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: watcher.py HOST:PORT,HOST:PORT,...")
    main(sys.argv[1])
