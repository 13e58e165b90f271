"""kubeadm takes the coordinator as its external etcd, and kube-apiserver runs with the arguments of kubeadm's manifest, without a kubelet."""

import json
import re
import ssl
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from runner import System, call, conda, start, wait_for, write

KUBERNETES = conda("kubernetes-server=1.34.3", "kubernetes-client=1.34.3")
SYSTEM = System("kubeadm", "1.34.3", "etcd", [KUBERNETES])

# kubeadm refuses 127.0.0.1, so the trial's loopback device gets this address too.
ADDRESS = "192.0.2.1"
FILES = "node/etc/kubernetes"
CONFIG = "--config=/kubeadm.yaml"


def kubeadm(*arguments):
    """kubeadm changes its root to the folder `node`, so it touches no file or socket of the machine."""
    return [KUBERNETES / "kubeadm", "--rootfs=node", *arguments]


def kubectl(*arguments):
    return call(KUBERNETES / "kubectl", f"--kubeconfig={FILES}/super-admin.conf", "--namespace=kube-system", *arguments)


def objects():
    items = json.loads(kubectl("get", "configmaps,secrets,serviceaccounts,roles,deployments,daemonsets,services", "--output=json"))["items"]
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in items}


def wait_until_ready():
    opener = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=f"{FILES}/pki/ca.crt")))
    wait_for("the API server", lambda: opener.open(f"https://{ADDRESS}:6443/readyz", timeout=60).read() == b"ok")


def run(trial):
    trial.step("the preflight check accepts the external etcd")
    call("ip", "address", "add", ADDRESS, "dev", "lo")
    configuration = f"""
        apiVersion: kubeadm.k8s.io/v1beta4
        kind: InitConfiguration
        localAPIEndpoint:
          advertiseAddress: {ADDRESS}
        ---
        apiVersion: kubeadm.k8s.io/v1beta4
        kind: ClusterConfiguration
        kubernetesVersion: v{SYSTEM.version}
        encryptionAlgorithm: ECDSA-P256
        etcd:
          external:
            endpoints: {json.dumps([f"http://{address}" for address in trial.addresses])}
    """
    write("node/kubeadm.yaml", configuration)
    # The node has no container runtime. So each failed check becomes a warning with its name.
    preflight = start("preflight", *kubeadm("init", "phase", "preflight", CONFIG, "--dry-run", "--ignore-preflight-errors=all", "--v=1"))
    preflight.expect("validating the external etcd version")
    preflight.expect("Would pull the required images")
    assert "ExternalEtcd" not in preflight.output(), preflight.output()

    trial.step("the API server starts, and kubeadm stores its configuration")
    for phase in ("certs all", "kubeconfig admin", "kubeconfig super-admin", "control-plane apiserver"):
        call(*kubeadm("init", "phase", *phase.split(), CONFIG))
    manifest = Path(FILES, "manifests/kube-apiserver.yaml").read_text().replace("/etc/kubernetes", FILES)
    server = start("apiserver", KUBERNETES / "kube-apiserver", *re.findall(r"- (--.*)", manifest))
    wait_until_ready()
    call(*kubeadm("init", "phase", "upload-config", "kubeadm", CONFIG))

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("kubeadm stores a bootstrap token and its add-ons")
    token = re.search(r"Using token: (\w+)", call(*kubeadm("init", "phase", "bootstrap-token", CONFIG)))[1]
    call(*kubeadm("init", "phase", "addon", "all", CONFIG))
    stored = objects()
    assert {"ConfigMap/kubeadm-config", f"Secret/bootstrap-token-{token}", "Deployment/coredns", "DaemonSet/kube-proxy"} <= stored.keys()

    trial.step("the API server is killed and starts again")
    server.kill()
    server.start()
    wait_until_ready()

    trial.step("all objects are intact")
    assert objects() == stored
