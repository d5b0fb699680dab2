# shellcheck shell=bash
# What the checks share. Each runs in a shell of its own, which ends at the first command that fails.
trap 'echo "failed in ${FUNCNAME[0]:-}: $BASH_COMMAND" >&2' ERR

# prints TEXT COMMAND...
prints() {
    local output
    output=$("${@:2}") || return
    [ "$output" = "$1" ] || { echo "${*:2} printed '$output', not '$1'" >&2 && return 1; }
}
export -f prints

# comes_to_print TEXT COMMAND...
comes_to_print() {
    eventually bash -c 'prints "$@"' prints "$@"
}

# field OBJECT PATH [FLAG...]
field() {
    kubectl get "$1" --output="jsonpath={$2}" "${@:3}"
}
export -f field

wait_for_pod() {
    eventually kubectl wait --for=condition=Ready "pod/$1"
}

# start_web NAME NODE: a pod that has logged three lines and serves its name, and a Service for it.
start_web() {
    kubectl create --filename=- <<YAML
apiVersion: v1
kind: Pod
metadata: {name: $1, labels: {app: $1}}
spec:
  nodeSelector: {kubernetes.io/hostname: $2}
  terminationGracePeriodSeconds: 1
  containers:
    - name: web
      image: local/client:1
      command: [sh, -c, 'seq 3; hostname >/tmp/name; exec httpd -f -p 8080 -h /tmp']
      readinessProbe: {httpGet: {path: /name, port: 8080}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: $1}
spec:
  selector: {app: $1}
  ports: [{name: http, port: 80, targetPort: 8080}]
YAML
    wait_for_pod "$1"
}

# forwarded TARGET PORT: prints /name, fetched through kubectl port-forward.
forwarded() {
    local output port forwarder
    output=$(mktemp -p .)
    kubectl port-forward --address=127.0.0.1 "$1" ":$2" >"$output" &
    forwarder=$!
    port=$(eventually grep -oPm1 '127.0.0.1:\K[0-9]+' "$output")
    {
        printf 'GET /name HTTP/1.0\r\n\r\n' >&3
        sed '1,/^\r$/d' <&3
    } 3<>"/dev/tcp/127.0.0.1/$port"
    kill "$forwarder"
}

# kill_and_wait server|etcd [NODE]: kills that process, and waits until the kubelet has started another and the server is ready.
kill_and_wait() {
    local node=${2:-node} pids pid
    pids=$(eventually server-pids "$node")
    case $1 in
    server) pid=${pids% *} ;;
    etcd) pid=${pids#* } ;;
    esac
    kill -KILL "$pid"
    eventually test ! -e "/proc/$pid"
    eventually server-pids "$node"
    eventually kubectl --server="$(server_of "$node")" --request-timeout=20s get --raw=/readyz
}

server_of() {
    echo "https://$(on-node "$1" ip -oneline -4 address show cni0 | grep -oP 'inet \K[0-9.]+'):6443"
}
