# shellcheck shell=bash disable=SC2016
# What people do with pods that really run. All of it holds on kube-apiserver too.
proxied=/api/v1/namespaces/default

# Runs a function with kubectl's WebSockets, and again with SPDY.
with_both_protocols() {
    local websockets
    for websockets in true false; do
        echo "WebSockets: $websockets"
        KUBECTL_REMOTE_COMMAND_WEBSOCKETS=$websockets KUBECTL_PORT_FORWARD_WEBSOCKETS=$websockets "$@"
    done
}

check_a_pod_runs() {
    image local/client:1 "kubectl=$K8S_BIN/kubectl"
    start_web web node
}

check_logs() {
    comes_to_print $'1\n2\n3' kubectl logs web
    prints 3 kubectl logs web --tail=1
    prints 1 kubectl logs web --limit-bytes=2
}

check_followed_logs() {
    kubectl run talker --image=local/busybox:1 --restart=Never -- \
        sh -c 'echo one; until [ -e /tmp/go ]; do sleep 0.2; done; echo two; until [ -e /tmp/end ]; do sleep 0.2; done'
    wait_for_pod talker
    kubectl logs --follow talker >followed &
    comes_to_print one cat followed
    kubectl exec talker -- touch /tmp/go
    comes_to_print $'one\ntwo' cat followed
    # The container may end before this exec does.
    kubectl exec talker -- touch /tmp/end || true
    wait $!
}

executes() {
    local code=0
    prints web kubectl exec web -- hostname
    kubectl exec web -- sh -c 'echo out; echo error >&2; exit 7' >out 2>error || code=$?
    prints "7 out error" echo "$code" "$(cat out)" "$(head -n 1 error)"
    head -c 3000000 /dev/zero | prints 3000000 kubectl exec --stdin web -- wc -c
}

check_exec() {
    with_both_protocols executes
}

check_exec_needs_no_fallback_from_websockets() {
    kubectl exec --v=6 web -- true 2>requests
    prints 1 grep -c pods/web/exec requests
    grep 'GET.*pods/web/exec.*101 Switching Protocols' requests
}

check_exec_needs_the_right() {
    if kubectl --as=nobody get --raw="$proxied/pods/web/exec?command=true&stdout=true" 2>refusal; then
        return 1
    fi
    grep 'User "nobody" cannot .* resource "pods/exec"' refusal
}

check_attach() {
    kubectl run listener --image=local/busybox:1 --restart=Never \
        --overrides='[{"op": "add", "path": "/spec/containers/0/stdin", "value": true}]' --override-type=json -- \
        sh -c 'while read -r word && [ "$word" != end ]; do echo "got $word"; done'
    wait_for_pod listener
    : >attached
    # The runtime connects the output after the input, so a first reply can be lost.
    # shellcheck disable=SC2094
    {
        until grep -qx 'got it' attached; do
            echo it
            sleep 0.5
        done
        echo end
    } | kubectl attach --stdin --quiet listener >attached
}

check_cp() {
    head -c 200000 /dev/urandom >sent
    kubectl cp sent web:/tmp/copy
    kubectl cp web:/tmp/copy received
    cmp sent received
}

check_port_forward() {
    with_both_protocols prints web forwarded pod/web 8080
    prints web forwarded service/web http
}

check_a_service() {
    comes_to_print web kubectl exec web -- timeout 10 wget -qO- "http://$(field service/web .spec.clusterIP)/name"
}

check_dns() {
    comes_to_print web kubectl exec web -- timeout 10 wget -qO- http://web.default.svc.cluster.local/name
}

check_proxy() {
    prints web kubectl get --raw="$proxied/pods/web:8080/proxy/name"
    comes_to_print web kubectl get --raw="$proxied/services/web:http/proxy/name"
    prints ok kubectl get --raw=/api/v1/nodes/node/proxy/healthz/ping
}

check_a_pod_calls_the_server() {
    prints system:serviceaccount:default:default \
        kubectl exec web -- kubectl auth whoami --output='jsonpath={.status.userInfo.username}'
}

check_a_restart_of_the_server() {
    local before
    kubectl create configmap kept --from-literal=a=b
    before=$(kubectl get configmap kept --output=json)
    kill_and_wait server
    prints "$before" kubectl get configmap kept --output=json
    prints web kubectl exec web -- hostname
    # The pod's token is still good, and the kubelet watches again.
    comes_to_print system:serviceaccount:default:default \
        kubectl exec web -- kubectl auth whoami --output='jsonpath={.status.userInfo.username}'
    kubectl run later --image=local/busybox:1 --overrides='{"spec": {"nodeName": "node"}}'
    wait_for_pod later
}
