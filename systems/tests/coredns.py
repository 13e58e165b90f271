"""CoreDNS has no cache here, and reads the records of each query from the coordinator."""

import json

from runner import CLIENTS, System, call, conda, debian, start, wait_for, write

COREDNS = conda("coredns=1.8.4")
ETCDCTL = debian("etcd-client=3.4.23-*")
SYSTEM = System("CoreDNS", "1.8.4", "etcd", [COREDNS, ETCDCTL])


def run(trial):
    def etcdctl(*arguments):
        return call(ETCDCTL / "usr/bin/etcdctl", "--endpoints", ",".join(trial.addresses), "--dial-timeout=60s", "--command-timeout=60s", *arguments)

    def put(path, *flags, **record):
        etcdctl("put", f"/skydns/{path}", json.dumps(record), *flags)

    def resolve(kind, name):
        return json.loads(resolver.ask(f"{kind} {name}"))

    def check_records(*hosts):
        assert sorted(resolve("A", "web.test")) == [f"192.0.2.{host}" for host in hosts]
        services = sorted((record["name"], record["port"]) for record in resolve("SRV", "web.test"))
        assert services == [(f"host{host}.web.test", 8080) for host in hosts], services
        assert resolve("TXT", "note.test") == [["hello"]]
        assert resolve("PTR", "1.2.0.192.in-addr.arpa") == ["host1.web.test"]

    trial.step("A, SRV, TXT and PTR records are resolved")
    corefile = f"""
        .:1053 {{
            errors
            etcd test in-addr.arpa {{
                endpoint {" ".join(f"http://{address}" for address in trial.addresses)}
            }}
        }}
    """
    server = start("coredns", COREDNS / "coredns", "-conf", write("Corefile", corefile))
    resolver = start("resolver", "node", CLIENTS / "resolver.mjs", "127.0.0.1:1053")
    for host in (1, 2):
        put(f"test/web/host{host}", host=f"192.0.2.{host}", port=8080)
    put("test/note", text="hello")
    put("arpa/in-addr/192/0/2/1", host="host1.web.test")
    server.expect("CoreDNS-")
    check_records(1, 2)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("records are added and deleted, and one expires")
    put("test/web/host3", host="192.0.2.3", port=8080)
    etcdctl("del", "/skydns/test/web/host2")
    check_records(1, 3)
    lease = etcdctl("lease", "grant", 15).split()[1]
    put("test/brief", f"--lease={lease}", host="192.0.2.4")
    assert resolve("A", "brief.test") == ["192.0.2.4"]
    wait_for("the end of the record's lease", lambda: resolve("A", "brief.test") == "ENOTFOUND")

    trial.step("CoreDNS is killed and starts again")
    server.kill()
    server.start()
    server.expect("CoreDNS-")

    trial.step("all records are intact")
    check_records(1, 3)
