# shellcheck shell=bash disable=SC2016
# What happens to a cluster over its life. It follows one-node.sh, with etcd as a static pod. All of it holds on kube-apiserver too.

check_etcd_is_a_static_pod_with_tls() {
    local pids
    pids=$(server-pids)
    "/proc/${pids#* }/exe" --version | grep '^etcd Version: 3\.6\.'
    eventually field pod/etcd-node '.spec.containers[0].command' --namespace=kube-system | grep -e --client-cert-auth=true
    grep -e --etcd-servers=https://127.0.0.1:2379 /etc/kubernetes/manifests/kube-apiserver.yaml
    prints ok kubectl get --raw=/readyz/etcd
}

# requests_of USER: the conditions of that user's issued CertificateSigningRequests.
requests_of() {
    kubectl get csr --output="go-template={{range .items}}{{if and (eq .spec.username \"$1\") .status.certificate}}\
{{range .status.conditions}}{{.reason}}{{end}}{{end}}{{end}}"
}
export -f requests_of

check_a_node_joins_by_token() {
    prints node2 join-node
    kubectl get csr --output='jsonpath={.items[*].spec.username}' | grep system:bootstrap:
    start_web web2 node2
    comes_to_print 3 kubectl logs web2 --tail=1
    prints web2 kubectl exec web2 -- hostname
    prints web2 forwarded pod/web2 8080
    comes_to_print web2 kubectl exec web -- timeout 10 wget -qO- http://web2/name
}

check_a_node_reads_only_what_its_pods_need() {
    local as_node=(on-node node2 kubectl --kubeconfig=/etc/kubernetes/kubelet.conf)
    "${as_node[@]}" get configmap kube-root-ca.crt
    if "${as_node[@]}" get configmap kept 2>refusal; then
        return 1
    fi
    grep "no relationship found between node 'node2' and this object" refusal
}

# A kubelet renews its certificate after 70 to 90 % of its life, so it gets one that is 99 % through.
check_a_kubelet_renews_its_certificate() {
    local current=/var/lib/kubelet/pki/kubelet-client-current.pem renewed
    prints "" requests_of system:node:node2
    : >index
    printf '%s\n' '[ca]' default_ca=ca database=index new_certs_dir=. rand_serial=yes serial=serial default_md=sha256 \
        policy=policy x509_extensions=client '[policy]' organizationName=supplied commonName=supplied \
        '[client]' extendedKeyUsage=clientAuth >ca.conf
    openssl req -new -newkey rsa:2048 -nodes -subj /O=system:nodes/CN=system:node:node2 -keyout old.key -out old.csr
    openssl ca -batch -notext -config ca.conf -cert /etc/kubernetes/pki/ca.crt -keyfile /etc/kubernetes/pki/ca.key \
        -startdate "$(date -u -d '99 days ago' +%Y%m%d%H%M%SZ)" -days 1 -in old.csr -out old.crt
    cat old.crt old.key >old.pem
    on-node node2 systemctl stop kubelet
    on-node node2 ln -sf "$PWD/old.pem" "$current"
    on-node node2 systemctl start kubelet

    comes_to_print AutoApproved requests_of system:node:node2
    eventually on-node node2 openssl x509 -in "$current" -noout -checkend $((300 * 86400))
    prints system:node:node2 on-node node2 kubectl --kubeconfig=/etc/kubernetes/kubelet.conf auth whoami \
        --output='jsonpath={.status.userInfo.username}'
    renewed=$(field lease/node2 .spec.renewTime --namespace=kube-node-lease)
    eventually bash -ec 'now=$(field lease/node2 .spec.renewTime --namespace=kube-node-lease); [[ $now > $0 ]]' "$renewed"
}

written='{.metadata.name} {.metadata.uid} {.metadata.resourceVersion}{"\n"}'

# Creates ConfigMaps until there is a file `stop`, and prints those that the server has acknowledged.
keep_writing() {
    until [ -e stop ]; do
        for _ in {1..20}; do
            echo '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "w-", "labels": {"written": ""}}}'
        done | kubectl create --filename=- --validate=false --request-timeout=20s --output="jsonpath=$written" 2>>errors || true
        sleep 0.5
    done
}

wait_for_writes() {
    eventually awk -v least=$(($(wc -l <acknowledged) + 20)) 'END {exit NR < least}' acknowledged
}

# rollout_survives VERSION COMMAND...: runs COMMAND in the middle of a rollout and of writes.
# The pods of a version stay unready until a file on the nodes lets them, so the rollout cannot end before COMMAND.
rollout_survives() {
    local writer
    rm -f stop
    : >acknowledged
    keep_writing >>acknowledged &
    writer=$!
    eventually kubectl set env deployment/rolled "VERSION=$1"
    comes_to_print 2 field deployment/rolled .status.updatedReplicas
    wait_for_writes
    "${@:2}"
    touch "ready/$1"
    wait_for_writes
    eventually kubectl rollout status deployment/rolled --timeout=30s
    comes_to_print "$1 $1 $1 $1" field pods '.items[*].spec.containers[0].env[0].value' --selector=app=rolled
    touch stop
    wait "$writer"

    kubectl get configmaps --selector=written --output="jsonpath={range .items[*]}$written{end}" | sort >stored
    prints "" comm -23 <(sort acknowledged) stored
    echo "$(wc -l <acknowledged) acknowledged, $(wc -l <errors) errors so far"
}

check_a_deployment_rolls_out() {
    mkdir ready
    touch ready/1
    kubectl create --filename=- <<YAML
apiVersion: apps/v1
kind: Deployment
metadata: {name: rolled}
spec:
  replicas: 4
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 1}}
  selector: {matchLabels: {app: rolled}}
  template:
    metadata: {labels: {app: rolled}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: ready, hostPath: {path: "$PWD/ready"}}]
      containers:
        - name: app
          image: local/busybox:1
          command: [sh, -c, 'until [ -e /ready/\$VERSION ]; do sleep 1; done; exec httpd -f -p 8080']
          env: [{name: VERSION, value: "1"}]
          volumeMounts: [{name: ready, mountPath: /ready}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
YAML
    eventually kubectl rollout status deployment/rolled --timeout=30s
}

check_a_kill_of_the_server_during_a_rollout() {
    rollout_survives 2 kill_and_wait server
}

check_a_kill_of_etcd_during_a_rollout() {
    rollout_survives 3 kill_and_wait etcd
}

check_a_second_control_plane_joins() {
    local second
    prints node3 join-node --control-plane
    second=--server=$(server_of node3)
    eventually kubectl "$second" get --raw=/readyz
    kubectl "$second" create configmap shared --from-literal=by=second
    prints second field configmap/shared .data.by
    kubectl patch configmap shared --patch='{"data": {"by": "first"}}'
    prints first field configmap/shared .data.by "$second"
    prints web2 kubectl "$second" exec web2 -- hostname
}

# With two members, etcd has no quorum meanwhile.
check_a_kill_of_the_second_etcd_during_a_rollout() {
    rollout_survives 4 kill_and_wait etcd node3
}

check_the_second_server_goes_on_without_the_first() {
    local second
    second=--server=$(server_of node3)
    mv /etc/kubernetes/manifests/kube-apiserver.yaml /etc/kubernetes
    comes_to_print 192.168.79.1 field endpointslice/kubernetes '.endpoints[*].addresses[*]' "$second"
    kubectl "$second" delete configmap shared
    prints web2 kubectl "$second" exec web2 -- hostname
    mv /etc/kubernetes/kube-apiserver.yaml /etc/kubernetes/manifests
    comes_to_print "" kubectl get configmap shared --ignore-not-found
}
