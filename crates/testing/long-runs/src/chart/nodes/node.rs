//! One node: a kubelet and containerd, with their own network, mounts and process numbers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use conclave_e2e::process::{Process, output_of};
use serde_json::{Value, json};

use crate::chart::programs::Programs;
use crate::faults::network::{self, CLIENTS, Host};

/// The inputs that all nodes share.
pub(crate) struct Setup {
    pub(crate) programs: Programs,
    pub(crate) kubeconfig: String,
    /// The archives of all images. No node reaches a registry.
    pub(crate) images: Vec<PathBuf>,
    pub(crate) folder: PathBuf,
    pub(crate) logs: PathBuf,
}

/// When it is dropped, the kernel kills all its processes, also those of its containers.
pub(super) struct Node {
    pub(super) name: String,
    pub(super) host: Host,
    pub(super) folder: PathBuf,
    pub(super) process: Process,
    /// The packet filter, as it was last set.
    pub(super) filter: String,
}

impl Node {
    pub(super) fn start(setup: &Setup, host: Host) -> anyhow::Result<Node> {
        let name = format!("node-{}", host.id());
        let folder = setup.folder.join(&name);
        let range = format!("10.78.{}.0/24", host.id());
        network::add(host)?;
        output_of(Command::new("ip").args(["route", "add", &range, "via", &host.ip()]), "")?;
        // The address of a deleted pod gives no answer.
        let routes = format!("route add default via {}\nroute add blackhole {range}\n", CLIENTS.ip());
        output_of(host.command("ip").args(["-batch", "-"]), &routes)?;

        ["lib/networks", "log/pods"].iter().try_for_each(|part| fs::create_dir_all(folder.join(part)))?;
        fs::write(folder.join("lib/networks/pods.conflist"), pod_network(&range).to_string())?;
        fs::write(folder.join("containerd.toml"), containerd(&setup.programs.node.with_file_name("lib").join("cni")))?;
        fs::write(folder.join("kubelet.json"), kubelet().to_string())?;
        fs::write(folder.join("node.sh"), include_str!("node.sh"))?;

        let mut command = host.command("unshare");
        command.args(["--pid", "--kill-child", "--mount-proc", "--uts", "--ipc", "--cgroup"]);
        command.args(["sh", "node.sh", &name, &host.ip(), &setup.kubeconfig]).args(&setup.images);
        command.current_dir(&folder).env_clear().env("PATH", setup.programs.path()?).env("TMPDIR", "/run");
        command.stderr(fs::File::create(setup.logs.join(format!("{name}.log")))?);
        let process = Process::start(&name, &mut command)?;
        Ok(Node { name, host, folder, process, filter: String::new() })
    }

    /// Links the logs of containers into a folder, because the kubelet deletes them with their pods.
    pub(super) fn keep_logs(&self, logs: &Path) {
        let children = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
        for pod in children(&self.folder.join("log/pods")) {
            for log in children(&pod.path()).flat_map(|container| children(&container.path())) {
                let name = format!("{}.{}", pod.file_name().display(), log.file_name().display());
                // Mostly the link exists already.
                let _ = fs::hard_link(log.path(), logs.join(name));
            }
        }
    }
}

/// With `ptp`, each packet of a pod passes the node's packet filter.
fn pod_network(range: &str) -> Value {
    let addresses = json!({ "type": "host-local", "subnet": range, "routes": [{ "dst": "0.0.0.0/0" }] });
    json!({ "cniVersion": "0.4.0", "name": "pods", "plugins": [{ "type": "ptp", "ipam": addresses }] })
}

/// The plugin `opt` would create a folder on the machine, and others would load modules into its kernel.
fn containerd(plugins: &Path) -> String {
    let sandbox = crate::chart::images::CURL;
    format!(
        r#"version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{sandbox}"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = {plugins:?}
conf_dir = "/var/lib/networks"
"#
    )
}

fn kubelet() -> Value {
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
        "authorization": { "mode": "AlwaysAllow" },
        "clusterDNS": [CLIENTS.ip()],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        // The state of the machine evicts no pod and no image.
        "evictionHard": { "memory.available": "0%" },
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": false,
        "failSwapOn": false,
        // The kubelet changes nothing on the machine.
        "cgroupsPerQOS": false,
        "enforceNodeAllocatable": [],
        "protectKernelDefaults": true,
        "makeIPTablesUtilChains": false,
        "oomScoreAdj": 0,
        "volumePluginDir": "/var/lib/volume-plugins",
    })
}
