# shellcheck shell=bash
# Sourced by run and install: where the tools are, and how to say that this machine cannot run a cluster.

# cannot REASON: only for what the machine lacks. Callers take this exit code for a skip.
cannot() {
    echo "no real cluster on this machine: $1" >&2
    exit 77
}

need_programs() {
    local name
    for name; do
        command -v "$name" >/dev/null || cannot "there is no $name"
    done
}

[ "$(uname -sm)" = "Linux x86_64" ] || cannot "it is not Linux on x86_64"

harness=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
tools=$(realpath -m "$harness/../../target/tools/cluster")
K8S_BIN=$(realpath -m "${K8S_BIN:-$tools/kubernetes/bin}")
NODE_ROOT=$(realpath -m "${NODE_ROOT:-$tools/node}")
ETCD_BIN=$(realpath -m "${ETCD_BIN:-$tools/etcd}")
export K8S_BIN NODE_ROOT ETCD_BIN
