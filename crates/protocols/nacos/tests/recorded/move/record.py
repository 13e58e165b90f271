"""Records the answers of a running Nacos to the requests of the import and the bridge. The README above has the command."""

import hashlib
import http.client
import json
import os
import re
import socket
import sys
import time
import urllib.parse
from collections.abc import Sequence

ADDRESS = os.environ["CONCLAVE_TEST_NACOS"]
PASSWORD = os.environ.get("CONCLAVE_TEST_NACOS_PASSWORD", "nacos")
# The history outlasts a deletion, so each run needs a new namespace.
NAME = "recorded" + os.urandom(4).hex()
# The server checks the persistent instance at this port.
LISTENER = socket.create_server(("127.0.0.1", 0))
PORT = str(LISTENER.getsockname()[1])
HASH = "$2a$04$abcdefghijklmnopqrstuu5s2v8.iXieOjg/.AySBTTZIIVFJeBui"
LASTING = '{"preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"3600000"}'
CONFIG = "/v1/cs/configs?tenant=$NS&group=G&dataId="
SERVICE = "namespaceId=$NS&groupName=G&serviceName="
INSTANCE = "clusterName=C&ip=127.0.0.1&" + SERVICE + "G@@"
PAGE = "pageNo=1&pageSize=200"
ANSWER_HEADERS = ("config-type", "content-md5", "encrypted-data-key", "isbeta")
# Nacos 3 turns the console's and the operator's part of v1 off. These spellings make the same changes there.
V3 = {
    "v1/console/namespaces": "v3/admin/core/namespace", "customNamespaceId": "namespaceId", "namespace=": "namespaceId=",
    "namespaceShowName": "namespaceName", "v1/auth/users": "v3/auth/user", "v1/auth/roles": "v3/auth/role",
    "v1/auth/permissions": "v3/auth/permission", "v1/ns/": "v3/admin/ns/", "G@@": "",
}
token = ""


def send(request: str, headers: dict[str, str]) -> tuple[int, str, dict[str, str]]:
    method, target = request.replace("$NS", NAME).replace("$PORT", PORT).split(" ", 1)
    path, _, query = target.partition("?")
    pairs = [pair.partition("=") for pair in query.split("&") if pair]
    form = urllib.parse.urlencode([(name, PASSWORD if value == "$PASSWORD" else value) for name, _, value in pairs])
    headers = {"authorization": "Bearer " + token, "content-type": "application/x-www-form-urlencoded; charset=UTF-8", **headers}
    connection = http.client.HTTPConnection(ADDRESS, timeout=60)
    target, body = (path, form) if method == "POST" else (f"{path}?{form}", None)
    connection.request(method, "/nacos" + target, body, {name: value for name, value in headers.items() if value})
    response = connection.getresponse()
    marks = {name.lower(): value for name, value in response.getheaders() if name.lower() in ANSWER_HEADERS}
    return response.status, response.read().decode(), marks


def without_foreign_items(body: str) -> str:
    """Removes the items of a list that this run has not made, but keeps the public namespace and the administrator."""
    def is_own(item: dict[str, object]) -> bool:
        return NAME in json.dumps(item) or item.get("username") == "nacos" or item.get("namespaceShowName") == "public"

    answer = json.loads(body)
    if isinstance(answer, list):
        return json.dumps([item for item in answer if is_own(item)])
    page = answer["data"] if isinstance(answer.get("data"), dict) else answer
    for name in page.keys() & {"data", "pageItems", "serviceList"}:
        page[name] = [item for item in page[name] if is_own(item)]
        page.update({count: len(page[name]) for count in page.keys() & {"totalCount", "count"}})
    if "pagesAvailable" in page:
        page["pagesAvailable"] = min(page["pagesAvailable"], page["totalCount"], 1)
    return json.dumps(answer, separators=(",", ":"), ensure_ascii=False)


def record(request: str, is_shared: bool = False, ids: Sequence[int] = (), /, **headers: str) -> None:
    status, body, marks = send(request, headers)
    if is_shared and status == 200:
        body = without_foreign_items(body)
    for number, old in enumerate(ids, 1):
        request = re.sub(f"nid={old}$", f"nid=\0{number}", request)
        body = re.sub(f'"id":("?){old}\\b', f'"id":\\g<1>\0{number}', body)
    body = re.sub(r"eyJ[\w.-]+", "token", re.sub(r"\$2a\$[\w$./]{56}", HASH, body))
    body = re.sub(f"\\b{PORT}\\b", "$PORT", body.replace(NAME, "$NS").replace("\0", ""))
    request = request.replace("\0", "")
    print(json.dumps({"request": request, "headers": headers, "status": status, "answer_headers": marks, "body": body}, ensure_ascii=False))
    if status == 410 and not request.startswith("GET"):
        record(re.sub("|".join(V3), lambda found: V3[found[0]], request), **headers)


def settle() -> None:
    """The server's lists follow a change after about half a second."""
    time.sleep(2.5)


def history(versions: str, version: str) -> None:
    page = json.loads(send(versions, {})[1])
    ids = sorted(int(item["id"]) for item in page.get("data", page).get("pageItems", []))
    record(versions, False, ids)
    for one in ids:
        record(f"{version}&nid={one}", False, ids)


def seed() -> None:
    record("POST /v1/console/namespaces?customNamespaceId=$NS&namespaceName=first&namespaceDesc=text")
    record("POST /v1/auth/users?username=$NS&password=secret")
    record("POST /v1/auth/roles?role=$NS&username=$NS")
    record("POST /v1/auth/permissions?role=$NS&resource=$NS:*:*&action=r")
    record(f"POST {CONFIG}app&content=one")
    record(f"POST {CONFIG}app&content=二&type=yaml&appName=shop&desc=text&config_tags=a&use=u&effect=e&schema=s&src_user=nacos")
    record(f"POST {CONFIG}app&content=beta", betaIps="127.0.0.9")
    record(f"POST {CONFIG}plain&content=one")
    record(f"POST {CONFIG}plain&content=tagged&tag=gray")
    record(f"POST /v1/ns/instance?{INSTANCE}store&port=$PORT&weight=2&ephemeral=false")
    record(f"POST /v1/ns/instance?{INSTANCE}web&port=1&weight=1&ephemeral=true&metadata={LASTING}")
    record(f"POST /v1/ns/instance?{INSTANCE}web&port=2&enabled=false&metadata={LASTING}")
    record(f"POST /v1/ns/instance?{INSTANCE}empty&port=3")
    record(f"DELETE /v1/ns/instance?{INSTANCE}empty&port=3&weight=1&ephemeral=true&metadata={{}}")
    record(f'PUT /v1/ns/service?{SERVICE}G@@empty&protectThreshold=0.5&metadata={{"a":"b"}}')
    settle()


def read_service(name: str) -> None:
    record(f"GET /v1/ns/catalog/service?{SERVICE}G@@{name}")
    record(f"GET /v1/ns/catalog/instances?{SERVICE}G@@{name}&clusterName=C&{PAGE}")
    record(f"GET /v1/ns/service?{SERVICE}G@@{name}")
    record(f"GET /v2/ns/service?{SERVICE}{name}")
    record(f"GET /v1/ns/instance/list?namespaceId=$NS&serviceName=G@@{name}&healthyOnly=false")


def read_v1() -> None:
    record("GET /v1/console/server/state")
    record("GET /v1/console/namespaces", True)
    for namespace in ("", "$NS"):
        record(f"GET /v1/cs/configs?tenant={namespace}&group=&dataId=&search=accurate&{PAGE}", not namespace)
        for flag in ("false", "true"):
            record(f"GET /v1/ns/catalog/services?namespaceId={namespace or 'public'}&withInstances={flag}&hasIpCount=false&{PAGE}", not namespace)
    record(f"GET /v1/cs/configs?tenant=*&group=&dataId=&search=blur&{PAGE}", True)
    record("GET /v1/cs/history/configs?tenant=", True)
    record("GET /v1/cs/history/configs?tenant=$NS")
    for tag in ("gray", "absent"):
        record(f"GET {CONFIG}plain&tag={tag}")
    for md5 in ("stale", hashlib.md5(b"one").hexdigest()):
        poll = {"Long-Pulling-Timeout": "20000", "Long-Pulling-Timeout-No-Hangup": "true"}
        record(f"POST /v1/cs/configs/listener?Listening-Configs=plain\2G\2{md5}\2$NS\1", **poll)
    for name in ("app", "plain", "absent"):
        record(f"GET {CONFIG}{name}&show=all")
        record(f"GET {CONFIG}{name}&beta=true")
        version = f"GET /v1/cs/history?tenant=$NS&group=G&dataId={name}"
        history(f"{version}&search=accurate&{PAGE}", version)
    for name in ("store", "web", "empty", "absent"):
        read_service(name)
    for kind in ("users", "roles", "permissions"):
        record(f"GET /v1/auth/{kind}?search=accurate&username=&role=&{PAGE}", True)


def read_v3() -> None:
    record("GET /v3/admin/core/state")
    record(f"GET /v3/admin/cs/config/list?namespaceId=*&groupName=&dataId=&search=blur&{PAGE}", True)
    record("GET /v3/admin/cs/history/configs?namespaceId=$NS")
    record("GET /v3/client/cs/config?dataId=conclave&groupName=DEFAULT_GROUP", authorization="")
    for namespace in ("public", "$NS"):
        record(f"GET /v3/admin/cs/config/list?namespaceId={namespace}&groupName=&dataId=&search=accurate&{PAGE}", namespace == "public")
        for flag in ("false", "true"):
            record(f"GET /v3/admin/ns/service/list?namespaceId={namespace}&withInstances={flag}&ignoreEmptyService=false&{PAGE}", namespace == "public")
    for name in ("app", "plain", "absent"):
        key = f"namespaceId=$NS&groupName=G&dataId={name}"
        record(f"GET /v3/admin/cs/config?{key}&show=all")
        record(f"GET /v3/admin/cs/config/beta?{key}&beta=true")
        history(f"GET /v3/admin/cs/history/list?{key}&search=accurate&{PAGE}", f"GET /v3/admin/cs/history?{key}")
    for name in ("store", "web", "empty", "absent"):
        record(f"GET /v3/admin/ns/service?{SERVICE}{name}")
        record(f"GET /v3/admin/ns/instance/list?{SERVICE}{name}&clusterName=C")
    for kind in ("user", "role", "permission"):
        record(f"GET /v3/auth/{kind}/list?search=accurate&username=&role=&{PAGE}", True)


def refusals() -> None:
    record("POST /v1/auth/users/login?username=nacos&password=wrong", authorization="")
    record("GET /v1/cs/configs?dataId=conclave&group=DEFAULT_GROUP", authorization="")
    record(f"GET {CONFIG}app&show=all", authorization="Bearer wrong")
    record("GET /v1/console/namespaces", True, authorization="")
    record("GET /v1/console/server/state", authorization="")
    record(f"GET {CONFIG}订单&show=all")
    record(f"GET {CONFIG}订单&beta=true")
    record("POST /v1/cs/configs/listener?Listening-Configs=订单\2G\2stale\2$NS\1", **{"Long-Pulling-Timeout": "20000"})
    record("GET /v1/cs/history?tenant=$NS&group=G&dataId=app&nid=999999999")
    record(f"POST {CONFIG}plain&content=two", casMd5="wrong")
    record(f"POST /v1/ns/instance?{INSTANCE}store&port=4")
    record(f'POST /v1/ns/instance?{INSTANCE}large&port=5&metadata={{"a":"{"x" * 1023}"}}')
    record(f'POST /v1/ns/instance?{INSTANCE}large&port=5&metadata={{"a":"{"x" * 1024}"}}')
    record(f"DELETE /v1/ns/service?{SERVICE}G@@store")


def changes() -> None:
    # An operator's values outlast the instance, and a beat registers an unknown one.
    record(f'PUT /v1/ns/instance?{INSTANCE}web&port=1&enabled=false&metadata={{"kept":"1","removed":"2"}}')
    batch = 'instances=[{"ip":"127.0.0.1","port":1,"clusterName":"C"}]&metadata={"removed":"","preserved.ip.delete.timeout":""}'
    record(f"DELETE /v1/ns/instance/metadata/batch?{SERVICE}G@@web&consistencyType=ephemeral&{batch}")
    for port in (1, 2):
        record(f"DELETE /v1/ns/instance?{INSTANCE}web&port={port}")
    record(f"POST /v1/ns/instance?{INSTANCE}web&port=1&metadata={LASTING}")
    beat = '{"ip":"127.0.0.1","port":6,"cluster":"C","weight":1.0,"serviceName":"G@@web","metadata":{"a":"b"}}'
    record(f"PUT /v1/ns/instance/beat?{INSTANCE}web&port=6&weight=1&ephemeral=true&beat={beat}")
    record(f'POST /v1/ns/instance?{INSTANCE}beats&port=7&metadata={{"preserved.heart.beat.interval":"5001"}}')
    for port in (7, 8):
        record(f"PUT /v1/ns/instance/beat?{INSTANCE}beats&port={port}")
    record(f"DELETE /v1/ns/instance?{INSTANCE}store&port=$PORT&ephemeral=false")
    record(f"PUT /v1/ns/service?{SERVICE}G@@empty&protectThreshold=0&metadata={{}}")
    record("PUT /v1/console/namespaces?namespace=$NS&namespaceShowName=second&namespaceDesc=text")
    settle()
    for name in ("web", "store", "empty"):
        read_service(name)
    record("GET /v1/console/namespaces", True)
    record(f"DELETE /v1/ns/service?{SERVICE}G@@store")
    record("DELETE /v1/console/namespaces?namespaceId=$NS")
    record(f"GET {CONFIG}app&show=all")
    for name in ("app", "plain", "absent"):
        record(f"DELETE {CONFIG}{name}")
    record(f"GET {CONFIG}app&beta=true")
    record(f"DELETE /v1/ns/instance?{INSTANCE}web&port=1")
    record("DELETE /v1/auth/permissions?role=$NS&resource=$NS:*:*&action=r")
    record("DELETE /v1/auth/roles?role=$NS&username=$NS")
    record("DELETE /v1/auth/users?username=$NS")


for login in ("v3/auth/user", "v1/auth/users"):
    login = f"POST /{login}/login?username=nacos&password=$PASSWORD"
    record(login, authorization="")
    status, body, _ = send(login, {"authorization": ""})
    token = json.loads(body)["accessToken"] if status == 200 else token
if not token:
    sys.exit("login failed: set CONCLAVE_TEST_NACOS_PASSWORD")
seed()
read_v1()
record("GET /v3/admin/core/namespace/list", True)
if send("GET /v3/admin/core/namespace/list", {})[0] == 200:
    read_v3()
refusals()
changes()
