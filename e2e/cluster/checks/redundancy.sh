# shellcheck shell=bash disable=SC2016
# A client in a pod goes on working while the cluster loses a webhook's pod and an API server.
# It follows several-nodes.sh, which has started the pod web2 and the second control plane, node3.
# kube-apiserver can fail here, because it calls a webhook's dead pod for as long as that pod is ready.

# Ten processes in the pod web2 each create a Secret. Prints the webhook pods that were called.
pod_writes() {
    kubectl exec web2 -- sh -ec 'for _ in $(seq 10); do
        kubectl create secret generic "s-$(cat /proc/sys/kernel/random/uuid)" --namespace=hooked
    done' >written 2>warnings || { cat warnings >&2 && return 1; }
    sed -n 's/^Warning: //p' warnings | sort --unique | paste --serial --delimiters=' '
}
export -f pod_writes

servers_are() {
    comes_to_print "$1" field endpointslice/kubernetes '.endpoints[*].addresses[*]'
}

check_calls_are_spread_over_two_webhook_pods() {
    local name
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=hook -addext subjectAltName=DNS:hook.default.svc -keyout hook.key -out hook.crt
    image --entrypoint webhook local/hook:1 "webhook=$WEBHOOK" /tls.crt=hook.crt /tls.key=hook.key
    for name in hook1 hook2; do
        kubectl run "$name" --image=local/hook:1 --labels=app=hook
    done
    kubectl create service clusterip hook --tcp=443:8443
    kubectl create namespace hooked
    kubectl create rolebinding writer --namespace=hooked --clusterrole=admin --serviceaccount=default:default
    kubectl create --filename=- <<YAML
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: hook}
webhooks:
  - name: hook.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: hooked}}
    rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [secrets]}]
    clientConfig: {service: {namespace: default, name: hook}, caBundle: $(base64 --wrap=0 hook.crt)}
YAML
    servers_are "192.168.77.1 192.168.79.1"
    comes_to_print "hook1 hook2" pod_writes
}

check_no_write_fails_when_a_ready_webhook_pod_is_dead() {
    kubectl exec hook1 -- kill -USR1 1
    eventually bash -c 'kubectl logs hook1 | grep "Server closed"'
    prints hook2 pod_writes
    prints "true true" field endpointslices '.items[*].endpoints[*].conditions.ready' --selector=kubernetes.io/service-name=hook
}

check_a_pod_goes_on_writing_when_a_server_is_dead() {
    local pids
    pids=$(server-pids node3)
    # Frozen first, so that it cannot remove itself from the endpoints.
    kill -STOP "${pids% *}"
    on-node node3 mv /etc/kubernetes/manifests/kube-apiserver.yaml /etc/kubernetes
    kill -KILL "${pids% *}"
    servers_are 192.168.77.1
    # kube-proxy follows a moment later. While it has the dead server, half of all connections fail.
    comes_to_print hook2 pod_writes

    on-node node3 mv /etc/kubernetes/kube-apiserver.yaml /etc/kubernetes/manifests
    servers_are "192.168.77.1 192.168.79.1"
    comes_to_print hook2 pod_writes
}
