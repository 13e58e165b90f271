"""Two Vault servers keep all their data in the coordinator, and elect the active one by its lock."""

import json
from base64 import b64encode

from runner import System, conda, http, start, wait_for, write

VAULT = conda("vault=2.0.1")
SYSTEM = System("Vault", "2.0.1", "etcd", [VAULT])

FIRST_PORT, SECOND_PORT = 8200, 8210


def request(port, path, token="", **body):
    return json.loads(http(f"http://127.0.0.1:{port}/v1/{path}", json.dumps(body) if body else None, headers={"X-Vault-Token": token}) or "null")


def start_server(trial, port):
    endpoints = ",".join(f"http://{address}" for address in trial.addresses)
    configuration = {
        "storage": {"etcd": {"address": endpoints, "ha_enabled": "true", "request_timeout": "20s"}},
        "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}},
        "api_addr": f"http://127.0.0.1:{port}",
        "disable_mlock": True,
        # Otherwise reads do not reach the coordinator.
        "disable_cache": True,
    }
    server = start(f"vault{port}", VAULT / "vault", "server", "-config", write(f"vault{port}.json", json.dumps(configuration)))
    server.expect("Vault server started")
    return server


def wait_until_active(port):
    # A sealed server and a standby answer with an error status.
    wait_for(f"an active Vault on port {port}", lambda: request(port, "sys/health"))


def run(trial):
    secrets = {}

    def store(port, values):
        for name, value in values.items():
            request(port, f"secret/{name}", root, value=value)
        secrets.update(values)

    trial.step("secrets, a token and an encryption key are stored")
    active = start_server(trial, FIRST_PORT)
    created = request(FIRST_PORT, "sys/init", secret_shares=1, secret_threshold=1)
    root, key = created["root_token"], created["keys"][0]
    request(FIRST_PORT, "sys/unseal", key=key)
    wait_until_active(FIRST_PORT)
    start_server(trial, SECOND_PORT)
    request(SECOND_PORT, "sys/unseal", key=key)
    request(FIRST_PORT, "sys/mounts/secret", root, type="kv")
    store(FIRST_PORT, {"large": "x" * 900_000, **{f"first{number}": f"a{number}" for number in range(50)}})
    request(FIRST_PORT, "sys/policy/reader", root, policy='path "secret/*" { capabilities = ["read", "list"] }')
    reader = request(FIRST_PORT, "auth/token/create", root, policies=["reader"])["auth"]["client_token"]
    request(FIRST_PORT, "sys/mounts/transit", root, type="transit")
    plaintext = b64encode(b"a letter").decode()
    ciphertext = request(FIRST_PORT, "transit/encrypt/letters", root, plaintext=plaintext)["data"]["ciphertext"]

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    store(FIRST_PORT, {f"second{number}": f"b{number}" for number in range(50)})
    assert [request(port, "sys/leader")["is_self"] for port in (FIRST_PORT, SECOND_PORT)] == [True, False]

    trial.step("the active Vault is killed")
    active.kill()
    wait_until_active(SECOND_PORT)
    store(SECOND_PORT, {f"third{number}": f"c{number}" for number in range(50)})

    trial.step("all secrets, the token and the key are intact")
    names = request(SECOND_PORT, "secret/?list=true", reader)["data"]["keys"]
    assert {name: request(SECOND_PORT, f"secret/{name}", reader)["data"]["value"] for name in names} == secrets
    assert request(SECOND_PORT, "transit/decrypt/letters", root, ciphertext=ciphertext)["data"]["plaintext"] == plaintext
