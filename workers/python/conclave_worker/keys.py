"""The keys of one group, through the JSON gateway of any member, with TLS and a login. It knows no rule of a worker."""
import json
import os
from base64 import b64decode, b64encode
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import requests
from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception

Json = dict[str, Any]

STALE_TOKEN = ("invalid auth token", "revision of auth store is old", "user name is empty")
REFUSALS = ("authentication failed", "permission denied", "user name is empty")

# A watch that is silent for this time may have lost its member.
WATCH_SECONDS = 5


class Refused(OSError):
    """The name is in use, the password is wrong, or a permission is missing."""


@dataclass(frozen=True)
class Access:
    """PEM files and a login. A CA file or a certificate turns TLS on, and so does an endpoint with `https://`."""

    ca_file: str = ""
    certificate_file: str = ""
    key_file: str = ""
    user: str = ""
    password: str = field(default="", repr=False)

    @staticmethod
    def from_environment() -> "Access":
        """Reads the variables of etcdctl."""
        names = "CACERT", "CERT", "KEY", "USER", "PASSWORD"
        ca_file, certificate_file, key_file, user, password = (os.environ.get(f"ETCDCTL_{name}", "") for name in names)
        if not password:
            user, _, password = user.partition(":")
        return Access(ca_file, certificate_file, key_file, user, password)


@dataclass(frozen=True)
class Item:
    """A key, by the last part of its name. The value is empty if the key is deleted or holds no JSON object."""

    name: str
    value: Json
    create_revision: int
    mod_revision: int

    @staticmethod
    def parse(item: Json) -> "Item":
        try:
            value = json.loads(b64decode(item.get("value", "")))
        except ValueError:
            value = {}
        name = b64decode(item["key"]).decode(errors="replace").rpartition("/")[2]
        return Item(name, value if isinstance(value, dict) else {}, int(item.get("create_revision", 0)), int(item["mod_revision"]))


class Keys:
    """Keys are relative to the group's prefix. A call that fails raises OSError, and the next one asks another member."""

    def __init__(self, endpoints: str, group: str, access: Access | None = None, timeout: float = 2) -> None:
        self.access = access = access or Access.from_environment()
        self.prefix = f"/conclave/placement/{group}/"
        self.session = session = requests.Session()
        session.trust_env = False  # A variable such as REQUESTS_CA_BUNDLE would replace the CA file.
        session.verify = access.ca_file or True
        if access.certificate_file:
            session.cert = access.certificate_file, access.key_file
        scheme = "https" if access.ca_file or access.certificate_file else "http"
        urls = [urlsplit(it if "://" in it else f"{scheme}://{it}") for it in endpoints.split(",")]
        self.members = [
            Etcd3Client(url.hostname or "", url.port or 2379, url.scheme, timeout=timeout, api_path="/v3/", session=session) for url in urls
        ]
        self.member = 0
        self.login: dict[str, str] = {}

    def call(self, path: str, request: Json) -> Json:
        """Sends one request. It logs in if the token is missing or has expired."""
        index = self.member
        member = self.members[index]
        try:
            try:
                return post(member, path, request, self.login)
            except OSError as error:
                if not self.access.user or not any(text in str(error) for text in STALE_TOKEN):
                    raise
            user = {"name": self.access.user, "password": self.access.password}
            self.login = {"Authorization": post(member, "auth/authenticate", user, {})["token"]}
            return post(member, path, request, self.login)
        except Refused:
            raise
        except OSError:
            self.member = (index + 1) % len(self.members)
            raise

    def encode(self, key: str) -> str:
        return b64encode((self.prefix + key).encode()).decode()

    def get(self, key: str) -> Item | None:
        return next(map(Item.parse, self.call("kv/range", {"key": self.encode(key)}).get("kvs", [])), None)

    def follow(self, folder: str) -> Iterator[tuple[bool, list[Item]]]:
        """Yields all keys below a folder with True, then their changes with False. It ends with the watch."""
        keys = {"key": self.encode(f"{folder}/"), "range_end": self.encode(f"{folder}0")}
        listed = self.call("kv/range", keys)
        yield True, [Item.parse(item) for item in listed.get("kvs", [])]
        request: Json = {"create_request": {**keys, "start_revision": int(listed["header"]["revision"]) + 1}}
        url = self.members[self.member].get_url("watch")
        with self.session.post(url, json=request, headers=self.login, stream=True, timeout=WATCH_SECONDS) as response:
            try:
                for line in filter(None, response.iter_lines(chunk_size=1 << 16)):
                    result = json.loads(line).get("result")
                    if result is None or result.get("canceled"):
                        return
                    yield False, [Item.parse(event["kv"]) for event in result.get("events", [])]
            except (OSError, ValueError):
                return

    def unchanged(self, key: str, mod_revision: int) -> Json:
        """A comparison of a transaction. 0 stands for a missing key."""
        return {"key": self.encode(key), "target": "MOD", "mod_revision": mod_revision}

    def created(self, key: str, create_revision: int) -> Json:
        return {"key": self.encode(key), "target": "CREATE", "create_revision": create_revision}

    def put_if(self, comparison: Json, key: str, value: Json, **options: int) -> Json:
        """A transaction that writes one key."""
        put = {"key": self.encode(key), "value": b64encode(json.dumps(value).encode()).decode(), **options}
        return {"compare": [comparison], "success": [{"request_put": put}]}


def post(member: Etcd3Client, path: str, request: Json, headers: dict[str, str]) -> Json:
    try:
        reply: Json = member.post(member.get_url(path), json=request, headers=headers)
        if "error" not in reply:
            return reply
        reason = str(reply["error"])
    except Etcd3Exception as error:
        reason = str(error.detail_text).strip()
    kind = Refused if any(text in reason for text in REFUSALS) else OSError
    raise kind(f"{path} failed at {member.base_url}: {reason}")
