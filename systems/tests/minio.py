"""Two separate MinIO servers keep their users and policies in the coordinator, and watch it for the other's changes."""

import json

from runner import System, call, conda, http, start, wait_for, write

PROGRAMS = conda("minio-server=2025.01.20.14.49.07", "minio-client=2025.08.13.08.35.41")
SYSTEM = System("MinIO", "2025-01-20", "etcd", [PROGRAMS])

SERVERS = {"east": "127.0.0.1:9001", "west": "127.0.0.1:9002"}
PASSWORD = "only-for-this-test"


def mc(*arguments, user="admin"):
    aliases = {f"MC_HOST_{name}": f"http://{user}:{PASSWORD}@{address}" for name, address in SERVERS.items()}
    return call(PROGRAMS / "mc", *arguments, env=aliases)


def policies(server):
    """The policy of each user."""
    users = map(json.loads, mc("--json", "admin", "user", "list", server).splitlines())
    return {user["accessKey"]: user.get("policyName") for user in users}


def add_user(user):
    """Creates a user at one server. The user then writes an object at the other."""
    statement = {"Effect": "Allow", "Action": ["s3:*"], "Resource": [f"arn:aws:s3:::{user}", f"arn:aws:s3:::{user}/*"]}
    mc("admin", "policy", "create", "east", f"only-{user}", write("policy.json", json.dumps({"Version": "2012-10-17", "Statement": [statement]})))
    mc("admin", "user", "add", "east", user, PASSWORD)
    mc("admin", "policy", "attach", "east", f"only-{user}", "--user", user)
    wait_for(f"the policy of {user}", lambda: policies("west").get(user) == f"only-{user}")
    mc("mb", f"west/{user}", user=user)
    mc("cp", write("note", f"a note of {user}"), f"west/{user}/note", user=user)


def wait_until_ready(name):
    wait_for(f"the server {name}", lambda: http(f"http://{SERVERS[name]}/minio/health/cluster") == "")


def run(trial):
    trial.step("users and policies of one server apply at the other")
    endpoints = ",".join(f"http://{address}" for address in trial.addresses)
    env = {"MINIO_ETCD_ENDPOINTS": endpoints, "MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    servers = {}
    for name, address in SERVERS.items():
        servers[name] = start(name, PROGRAMS / "minio", "server", "--address", address, name, env=env)
        wait_until_ready(name)
    add_user("alice")
    add_user("bob")

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    add_user("carol")
    mc("admin", "user", "remove", "east", "bob")
    wait_for("the removal of bob", lambda: "bob" not in policies("west"))

    trial.step("a MinIO server is killed")
    servers["west"].kill()
    servers["west"].start()
    wait_until_ready("west")
    add_user("dave")

    trial.step("all users, policies and objects are intact")
    users = ("alice", "carol", "dave")
    assert policies("east") == policies("west") == {user: f"only-{user}" for user in users}
    for user in users:
        assert mc("cat", f"west/{user}/note", user=user) == f"a note of {user}"
        assert [json.loads(line)["key"] for line in mc("--json", "ls", "west", user=user).splitlines()] == [f"{user}/"]
