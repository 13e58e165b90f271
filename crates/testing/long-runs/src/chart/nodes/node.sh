#!/bin/sh
# The first process of a node, in new namespaces and in the node's folder. Arguments: name, address, kubeconfig and archives of images.
set -eu
name=$1
address=$2
kubeconfig=$3
shift 3

# A new mount of a hierarchy shows only the control group of the run.
hierarchies=$(grep ' /sys/fs/cgroup' /proc/self/mounts)
umount --no-mtab --lazy /sys/fs/cgroup
echo "$hierarchies" | while read -r source folder kind options _; do
    mkdir -p "$folder"
    mount --no-mtab --types "$kind" --options "$options,rw" "$source" "$folder"
done

mount --no-mtab --types tmpfs run /run
mount --bind lib /var/lib
mount --bind log /var/log

# The kubelet demands these settings, which belong to the whole machine. It gets files instead.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp --tmpdir=/run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /

containerd --config containerd.toml &
for archive; do
    ctr --connect-timeout 3m --namespace k8s.io images import "$archive"
done
# No `exec`: the shell collects the orphans.
kubelet --config kubelet.json --kubeconfig "$kubeconfig" --hostname-override "$name" --node-ip "$address"
